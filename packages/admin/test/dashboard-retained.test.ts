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

  const first = await api.ask('/retained-messages?topicFilter=garden/%23&limit=2');
  expect(first.body).toMatchObject({
    total: 3,
    items: [
      { topic: 'garden/light', publisherClientId: 'sensor', payload: { data: 'light' } },
      { topic: 'garden/soil' },
    ],
  });
  const rest = await api.ask(`/retained-messages?topicFilter=garden/%23&limit=2&cursor=${first.body.nextCursor}`);
  expect(rest.body.items).toMatchObject([{ topic: 'garden/valve' }]);

  const remove = (query: string) => api.ask(`/retained-messages?${query}`, { method: 'DELETE' });
  expect(await remove('topicFilter=garden/%23&expectedCount=2')).toMatchObject({
    status: 409,
    body: { code: 'CONFLICT' },
  });
  expect((await remove('expectedCount=4')).status).toBe(400);
  expect((await remove('topicFilter=garden/%23&expectedCount=3')).body.message).toBe(
    '3 retained messages are removed.',
  );
  expect((await api.ask('/retained-messages')).body.items).toMatchObject([
    { topic: 'plant', payload: { encoding: 'base64', data: '/w==' } },
  ]);
  const late = await broker.connect({ clientId: 'late' });
  await late.subscribe('#');
  expect((await late.receive('publish')).topicName).toBe('plant');
});

it('the history of a value comes from the stream that stores its topic', async () => {
  await using api = await DashboardFixture.start({ broker: { engine: { streams: ['boilers plant/#'] } } });
  await api.logIn();
  const { broker } = api;
  const sensor = await broker.connect({ clientId: 'sensor' });
  const since = new Date(broker.clock.wallTime()).toISOString();
  for (let i = 0; i < 1000; i++) {
    sensor.publish({ topicName: 'plant/boiler', payload: JSON.stringify({ 'a.b': { heat: i } }) });
    await broker.advance('1s');
  }
  const path = `/topics/plant%2Fboiler/history?since=${since}`;
  const { body } = await api.ask(`${path}&field=a.b&field=heat`);
  expect(body.messageCount).toBe(1000);
  expect(body.points).toHaveLength(500);
  expect(body.points[0]).toEqual({ time: since, mean: 0.5, min: 0, max: 1 });
  expect((await api.ask(path)).body).toMatchObject({ points: [], messageCount: 0 });
  expect((await api.ask('/topics/plant%2Fboiler/history?since=2286-01-01T00:00:00Z')).status).toBe(400);
  expect((await api.ask('/topics/plant%2F%23/history')).status).toBe(400);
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
  const ask = async () => (await api.ask('/topics/garden%2Fsoil/history?field=soil&since=1970-01-01T00:00:00Z')).body;
  await publish(1, 1);
  const { recordedSince, ...empty } = await ask();
  expect(empty).toMatchObject({ points: [], messageCount: 0 });
  await publish(10, 30);
  expect((await ask()).points).toMatchObject([{ mean: 20, min: 10, max: 30 }]);
  for (const { clock } of api.brokers) await clock.advanceAndSettle('10m'); // the live tree has no more viewers
  await publish(50);
  expect(await ask()).toMatchObject({ recordedSince, messageCount: 3, points: [{ mean: 20 }, { mean: 50 }] });
});

it('an empty retained message is reported as a deletion', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const publish = async (text: string) =>
    (await api.ask('/publish', { body: { topic: 'door', payload: text, retain: true } })).body.message;
  await publish('open');
  expect(await publish('')).toBe('The retained message of door was deleted.');
  expect(await publish('')).toBe('door had no retained message to delete.');
});
