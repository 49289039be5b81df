import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

it('retained messages are listed by topic, and removed once their count is confirmed', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { broker } = api;
  const sensor = await broker.connect({ clientId: 'sensor' });
  for (const name of ['valve', 'soil', 'light'])
    sensor.publish({ topicName: `garden/${name}`, payload: name, retain: true, qos: 1 });
  sensor.publish({ topicName: 'plant', payload: Buffer.from([0xff]), retain: true, qos: 1 });
  await broker.idle();

  const first = await api.ask('/retained?filter=garden/%23&limit=2');
  expect(first.body).toMatchObject({
    total: 3,
    next: 'garden/soil',
    items: [{ topic: 'garden/light', publisher: 'sensor', payload: { text: 'light' } }, { topic: 'garden/soil' }],
  });
  const rest = await api.ask(`/retained?filter=garden/%23&limit=2&after=${first.body.next}`);
  expect(rest.body.items).toMatchObject([{ topic: 'garden/valve' }]);

  const remove = (query: string) => api.ask(`/retained?${query}`, { method: 'DELETE' });
  expect(await remove('filter=garden/%23&confirm=2')).toMatchObject({ status: 400, body: { code: 'WRONG_INPUT' } });
  expect((await remove('confirm=4')).status).toBe(400);
  expect((await remove('filter=garden/%23&confirm=3')).body.say).toBe('3 retained messages are removed.');
  expect((await api.ask('/retained')).body.items).toMatchObject([{ topic: 'plant', payload: { hex: 'ff' } }]);
  const late = await broker.connect({ clientId: 'late' });
  await late.subscribe('#');
  expect((await late.receive('publish')).topicName).toBe('plant');
});

it('the history of a value comes from the stream that stores its topic', async () => {
  await using api = await DashboardFixture.start({ broker: { engine: { streams: ['boilers plant/#'] } } });
  await api.logIn();
  const { broker } = api;
  const sensor = await broker.connect({ clientId: 'sensor' });
  const sinceMs = broker.clock.wallTime();
  for (let i = 0; i < 1000; i++) {
    sensor.publish({ topicName: 'plant/boiler', payload: JSON.stringify({ 'a.b': { heat: i } }) });
    await broker.advance('1s');
  }
  const query = `topic=plant/boiler&since=${sinceMs}`;
  const { body } = await api.ask(`/history?${query}&field=a.b&field=heat`);
  expect(body.messages).toBe(1000);
  expect(body.points).toHaveLength(500);
  expect(body.points[0]).toEqual({ atMs: sinceMs, value: 0.5, least: 0, most: 1 });
  expect((await api.ask(`/history?${query}`)).body).toEqual({ points: [], messages: 0 });
  expect((await api.ask(`/history?topic=plant/boiler&since=9999999999999`)).status).toBe(400);
  expect((await api.ask(`/history?topic=plant/%23&since=0`)).status).toBe(400);
});

it('without a stream, all nodes record a value from the first query on', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const [here, there] = api.brokers;
  const sensors = [await here?.connect({ clientId: 'near' }), await there?.connect({ clientId: 'far' })];
  const publish = async (...soils: number[]) => {
    for (const [index, soil] of soils.entries()) {
      sensors[index]?.publish({ topicName: 'garden/soil', payload: JSON.stringify({ soil }), qos: 1 });
      await sensors[index]?.receive('puback');
    }
  };
  const ask = async () => (await api.ask('/history?topic=garden/soil&field=soil&since=0')).body;
  await publish(1, 1);
  const { sinceMs, ...empty } = await ask();
  expect(empty).toEqual({ points: [], messages: 0 });
  await publish(10, 30);
  expect((await ask()).points).toMatchObject([{ value: 20, least: 10, most: 30 }]);
  for (const { clock } of api.brokers) await clock.advanceAndSettle('10m'); // the live tree has no more viewers
  await publish(50);
  expect(await ask()).toMatchObject({ sinceMs, messages: 3, points: [{ value: 20 }, { value: 50 }] });
});

it('an empty retained message is reported as a deletion', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const publish = async (text: string) =>
    (await api.ask('/publish', { body: { topic: 'door', text, retain: true } })).body.say;
  await publish('open');
  expect(await publish('')).toBe('The retained message of door was deleted.');
  expect(await publish('')).toBe('door had no retained message to delete.');
});
