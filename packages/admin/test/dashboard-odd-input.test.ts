import { expect, it } from '@jest/globals';
import { type Answered, DashboardFixture } from './dashboard-fixture.js';

const query = (name: string, value: string): string => `${name}=${encodeURIComponent(value)}`;

it('names with any characters, up to 65,535 bytes, are found unchanged', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const ids = ['a/b', '..', '%2F', '<script>alert(1)</script>', '\u202Eright', '&a=b?c;d', '__proto__'];
  for (const id of ids) {
    const client = await api.broker.connect({ clientId: id });
    await client.subscribe('in');
    expect((await api.ask(`/client?${query('id', id)}`)).body).toMatchObject({ id, subscriptions: [{ filter: 'in' }] });
    const why = await api.ask('/why', { body: { client: id, does: 'subscribe', topic: 'in' } });
    // it cannot reverse the text direction
    expect(why.body.say).toBe(`${id.replace('\u202E', '\\u202e')} may subscribe to in.`);
  }
  expect((await api.ask('/clients')).body.items.map(({ id }: { id: string }) => id).sort()).toEqual([...ids].sort());
  api.broker.clock.advance('1s');
  await api.ask('/topics');
  const deep = Array.from({ length: 256 }, (_, level) => level).join('/');
  for (const topic of [...ids, deep, `é/${'é'.repeat(32_000)}`]) {
    expect((await api.ask('/publish', { body: { topic, text: 'x', retain: true } })).body).toMatchObject({ got: 0 });
    expect((await api.ask(`/topic?${query('name', topic)}`)).body.last.payload.text).toBe('x');
    expect((await api.ask(`/retained?${query('filter', topic)}`)).body.items).toMatchObject([{ topic }]);
  }
});

it('a long name is truncated in a sentence', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { body } = await api.ask('/why', { body: { client: 'x'.repeat(60_000), does: 'get', topic: 'a' } });
  expect(body.say).toMatch(/^x{100}…x{20} is not connected/);
});

it('a large payload is truncated, but never within a character', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/topics');
  const camera = await api.broker.connect({ clientId: 'camera' });
  camera.publish({ topicName: 'large', payload: `x${'é'.repeat(20 * 2 ** 20)}`, retain: true });
  await api.broker.idle();
  const { last, retained } = (await api.ask('/topic?name=large')).body;
  const bytes = 1 + 40 * 2 ** 20;
  expect(last.payload).toEqual({ bytes, isCut: true, text: `x${'é'.repeat(511)}` });
  expect([retained.payload.bytes, retained.payload.text.length]).toEqual([bytes, 2 ** 19]);
});

it('invalid input is rejected, and the response names the field', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const wrong = async (asked: Promise<Answered>) => {
    const { status, body } = await asked;
    return [status, body.fields?.map(({ field }: { field: string }) => field)];
  };
  const filter = query('filter', 'a/#/b');
  for (const path of ['/retained', '/flow'])
    expect(await wrong(api.ask(`${path}?${filter}`))).toEqual([400, ['filter']]);
  expect(await wrong(api.ask('/events?topic=a%2B'))).toEqual([400, ['topic']]);
  for (const topic of ['a/+', '', 'a\nb', '\ud800'])
    expect(await wrong(api.ask('/publish', { body: { topic, text: '' } }))).toEqual([400, ['topic']]);
  const trace = { of: 'topic', value: 'a/#/b' };
  expect(await wrong(api.ask('/traces', { body: trace }))).toEqual([400, ['value']]);
  expect((await api.ask('/traces', { body: { ...trace, of: 'client' } })).status).toBe(200);
  const ban = { kind: 'client', value: 'a' };
  expect(await wrong(api.ask('/bans', { body: { ...ban, forMs: 1e300 } }))).toEqual([400, ['forMs']]);
  expect(await wrong(api.ask('/bans', { body: { ...ban, value: 'a\nb' } }))).toEqual([400, ['value']]);
  expect(await wrong(api.ask('/users', { body: { name: 'a\nb', password: 'x' } }))).toEqual([400, ['name']]);
});
