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
    expect((await api.ask(`/clients/-?${query('clientId', id)}`)).body).toMatchObject({
      clientId: id,
      subscriptions: [{ topicFilter: 'in' }],
    });
    const why = await api.why({ clientId: id, action: 'subscribe', topic: 'in' });
    // it cannot reverse the text direction
    expect(why.message).toBe(`${id.replace('\u202E', '\\u202e')} may subscribe to in.`);
  }
  expect((await api.ask('/clients')).body.items.map(({ clientId }: { clientId: string }) => clientId).sort()).toEqual(
    [...ids].sort(),
  );
  api.broker.clock.advance('1s');
  await api.ask('/topic-tree');
  const deep = Array.from({ length: 256 }, (_, level) => level).join('/');
  for (const topic of [...ids, deep, `é/${'é'.repeat(32_000)}`]) {
    expect((await api.ask('/publish', { body: { topic, payload: 'x', retain: true } })).body).toMatchObject({
      delivered: 0,
    });
    expect((await api.ask(`/topics/-?${query('topic', topic)}`)).body.lastMessage.payload.data).toBe('x');
    expect((await api.ask(`/retained-messages?${query('topicFilter', topic)}`)).body.items).toMatchObject([{ topic }]);
  }
});

it('a long name is truncated in a sentence', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { message } = await api.why({ clientId: 'x'.repeat(60_000), action: 'receive', topic: 'a' });
  expect(message).toMatch(/^x{100}…x{20} is not connected/);
});

it('a large payload is truncated, but never within a character', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/topic-tree');
  const camera = await api.broker.connect({ clientId: 'camera' });
  camera.publish({ topicName: 'large', payload: `x${'é'.repeat(20 * 2 ** 20)}`, retain: true });
  await api.broker.idle();
  const { lastMessage: last, retainedMessage: retained } = (await api.ask('/topics/large')).body;
  const bytes = 1 + 40 * 2 ** 20;
  expect(last.payload).toEqual({ sizeBytes: bytes, truncated: true, encoding: 'utf8', data: `x${'é'.repeat(511)}` });
  expect([retained.payload.sizeBytes, retained.payload.data.length]).toEqual([bytes, 2 ** 19]);
});

it('invalid input is rejected, and the response names the field', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const wrong = async (asked: Promise<Answered>) => {
    const { status, body } = await asked;
    return [status, body.errors?.map(({ field }: { field: string }) => field)];
  };
  const filter = query('topicFilter', 'a/#/b');
  for (const path of ['/retained-messages', '/message-flow'])
    expect(await wrong(api.ask(`${path}?${filter}`))).toEqual([400, ['topicFilter']]);
  expect(await wrong(api.ask('/events?topicFilter=a%2B'))).toEqual([400, ['topicFilter']]);
  for (const topic of ['a/+', '', 'a\nb', '\ud800'])
    expect(await wrong(api.ask('/publish', { body: { topic, payload: '' } }))).toEqual([400, ['topic']]);
  const trace = { type: 'topic', value: 'a/#/b' };
  expect(await wrong(api.ask('/traces', { body: trace }))).toEqual([400, ['value']]);
  expect((await api.ask('/traces', { body: { ...trace, type: 'client' } })).status).toBe(201);
  const ban = { kind: 'client', value: 'a' };
  expect(await wrong(api.ask('/bans', { body: { ...ban, durationSeconds: 1e300 } }))).toEqual([
    400,
    ['durationSeconds'],
  ]);
  expect(await wrong(api.ask('/bans', { body: { ...ban, value: 'a\nb' } }))).toEqual([400, ['value']]);
  expect(await wrong(api.ask('/users', { body: { username: 'a\nb', password: 'x' } }))).toEqual([400, ['username']]);
});
