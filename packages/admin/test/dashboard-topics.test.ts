import { expect, it, jest } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

it('the topics of all nodes form one tree, with each message counted once', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  expect((await api.ask('/topic-tree')).body).toEqual({
    items: [],
    unreachableNodes: [],
    sampling: { publishedPerSecond: 0, sampleRatio: 1, untrackedTopicCount: 0 },
  });
  for (const [index, broker] of api.brokers.entries()) {
    const sensor = await broker.connect({ clientId: `sensor-${index}` });
    sensor.publish({ topicName: 'garden/valve', payload: `${index}` });
    sensor.publish({ topicName: `garden/only ${index}/é`, payload: Buffer.from([0xff]) });
    await broker.idle();
    broker.clock.advance(10); // the second one is later
  }
  expect((await api.ask('/topic-tree')).body.items).toMatchObject([{ topic: 'garden', estimatedSubtreeTopicCount: 3 }]);
  const { items } = (await api.ask('/topic-tree?parent=garden')).body;
  expect(items.map(({ topic }: { topic: string }) => topic)).toEqual([
    'garden/only 0',
    'garden/only 1',
    'garden/valve',
  ]);
  const found = await api.ask(`/topics?${new URLSearchParams({ search: '+/+/é' })}`);
  expect(found.body.items).toMatchObject([
    { lastPayload: { sizeBytes: 1, encoding: 'base64', data: '/w==' } },
    { topic: 'garden/only 1/é' },
  ]);

  const first = (await api.ask('/topic-tree?parent=garden&limit=1')).body;
  expect(first).toMatchObject({ items: [{ topic: 'garden/only 0' }] });
  const rest = await api.ask(`/topic-tree?parent=garden&limit=9&cursor=${first.nextCursor}`);
  expect(rest.body.items).toHaveLength(2);

  for (const [index, broker] of api.brokers.entries()) {
    const gateway = await broker.connect({ clientId: `gateway-${index}` });
    for (let i = 100 * index; i < 300 + 100 * index; i++)
      gateway.publish({ topicName: `plant/${i}/state`, payload: 'on' });
    await broker.idle();
  }
  const plant = (await api.ask('/topic-tree')).body.items[1]; // 200 topics are published at both nodes, and 200 at one
  expect(plant.estimatedSubtreeTopicCount).toBeGreaterThan(360);
  expect(plant.estimatedSubtreeTopicCount).toBeLessThan(440);

  api.silence(2);
  expect((await api.ask('/topic-tree')).body.unreachableNodes).toEqual([{ nodeId: 2, reason: 'no answer' }]);
});

it('a topic shows its last message and its retained message', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const name = 'a//<script>..%2F\u202e';
  const path = `/topics/${encodeURIComponent(name)}`;
  expect((await api.ask(path)).body).toEqual({ topic: name, messagesPerSecond: 0, unreachableNodes: [] });
  const client = await api.broker.connect({ clientId: '..' });
  const payload = `${'ä'.repeat(700)}`;
  const properties = { contentType: 'text/plain', userProperties: [['unit', '°']] as [string, string][] };
  client.publish({ topicName: name, payload, qos: 1, retain: true, properties });
  await api.broker.idle();
  const message = {
    qos: 1,
    retain: true,
    publisherClientId: '..',
    payload: { sizeBytes: 1400, data: payload, truncated: false },
  };
  expect((await api.ask(path)).body).toMatchObject({
    lastMessage: { ...message, properties: { contentType: 'text/plain', unit: '°' } },
    retainedMessage: message,
  });
  const [row] = (await api.ask(`/topics?search=script`)).body.items;
  expect(row.lastPayload).toEqual({ sizeBytes: 1400, encoding: 'utf8', data: 'ä'.repeat(512), truncated: true });
});

it('a publish reports which clients received the message, will receive it, or did not', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const [here, there] = api.brokers;
  const hub = await here?.connect({ clientId: 'hub' });
  await hub?.subscribe('garden/#', { qos: 1 });
  const logger = await there?.connect({ clientId: 'logger', properties: { sessionExpiryInterval: 3600 } });
  await logger?.subscribe('garden/+', { qos: 1 });
  logger?.disconnect();
  const narrow = await there?.connect({ clientId: 'narrow', properties: { maximumPacketSize: 20 } });
  await narrow?.subscribe('garden/valve');
  await there?.idle();
  const topic = 'garden/valve';
  const published = await api.ask('/publish', { body: { topic, payload: 'as long as this' } });
  expect(published.body).toEqual({
    message: 'Delivered to 1 client, queued for 1, dropped for 1.',
    delivered: 1,
    queued: 1,
    dropped: 1,
    unreachableNodes: [],
    subscribers: [
      { clientId: 'narrow', nodeId: 2, outcome: 'dropped', details: 'the message exceeds its maximum packet size' },
      { clientId: 'logger', nodeId: 2, outcome: 'queued', details: 'it is offline' },
      { clientId: 'hub', nodeId: 1, outcome: 'delivered' },
    ],
  });
  await here?.idle();
  expect((await hub?.receive('publish'))?.payload.toString()).toBe('as long as this');

  const say = async (body: object) => (await api.ask('/publish', { body })).body.message;
  expect(await say({ topic: 'x' })).toMatch(
    /^Not delivered: no client is subscribed to x\. The message was not retained/,
  );
  expect(await say({ topic: 'x', payload: 'y', retain: true })).toMatch(
    /The message is retained for future subscribers\.$/,
  );
  const wrong = await api.ask('/publish', { body: { topic: 'a/#', qos: 3, colour: 'red' } });
  expect(wrong.status).toBe(400);
  expect(wrong.body.errors.map(({ field }: { field: string }) => field).sort()).toEqual(['colour', 'qos', 'topic']);
  expect(await api.ask('/publish', { body: { topic: 'a/'.repeat(300) } })).toMatchObject({ status: 400 });
});

it('a message that only a viewer receives is reported as neither delivered nor discarded', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const say = async (topic: string) => (await api.ask('/publish', { body: { topic, payload: 'hi' } })).body.message;
  const [here] = api.brokers;
  here?.running.admin.messages('hello/#', undefined);
  expect(await say('hello/world')).toBe(
    'No MQTT client is subscribed to hello/world. The message is only shown by the subscribe command or the dashboard.',
  );
  here?.running.admin.topic('other');
  expect(await say('other')).toMatch(/^Not delivered/);
  await here?.advance(4_000);
  expect(await say('hello/world')).toMatch(/^Not delivered/);
});

it('the flow connects publishers with subscribers', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  await api.ask('/topic-tree');
  const [here, there] = api.brokers;
  const hub = await there?.connect({ clientId: 'hub' });
  await hub?.subscribe('garden/#');
  for (let client = 0; client < 10; client++) {
    const sensor = await here?.connect({ clientId: `sensor-${client}` });
    for (let i = 0; i <= client; i++) {
      sensor?.publish({ topicName: `garden/${client}`, payload: 'x' });
      here?.clock.advance(1);
    }
  }
  await here?.idle();
  here?.clock.advance('1s');
  const { body } = await api.ask('/message-flow');
  expect(body.publishers).toHaveLength(8);
  expect(body).toMatchObject({
    topicFilter: '#',
    otherPublishers: { clientCount: 2 },
    publishers: expect.arrayContaining([expect.objectContaining({ clientId: 'sensor-9' })]),
    topics: [{ topic: 'garden' }],
    subscribers: [{ clientId: 'hub', deliveryState: 'caughtUp' }],
    deliveryEdges: [{ topic: 'garden', clientId: 'hub' }],
  });
  expect((await api.ask('/message-flow?topicFilter=garden/9')).body).toMatchObject({
    publishers: [{ clientId: 'sensor-9' }],
    topics: [{ topic: 'garden/9' }],
  });
});

it('counts node-local topics separately, and topics that all nodes know once', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  for (const broker of api.brokers) {
    const valve = await broker.connect();
    valve.publish({ topicName: 'garden/valve', payload: 'open', retain: true }); // as on all nodes of a cluster
    await broker.idle();
  }
  await api.ask('/topic-tree');
  for (const [i, broker] of api.brokers.entries()) {
    const sensor = await broker.connect();
    for (const name of ['soil', 'light']) sensor.publish({ topicName: `garden/${i}/${name}`, payload: '1' });
    await broker.idle();
  }
  expect((await api.ask('/topic-tree')).body.items).toMatchObject([{ topic: 'garden', estimatedSubtreeTopicCount: 5 }]);
});

it('the history preserves a peak among fast messages, starts at the first query, and reports skipped messages', async () => {
  await using api = await DashboardFixture.start();
  await api.broker.advance('2s');
  await api.logIn();
  const [firstQueryAt, since] = [0, 3_600_000].map((ms) => new Date(api.broker.clock.wallTime() - ms).toISOString());
  const history = async () => (await api.ask(`/topics/level/history?since=${since}`)).body;
  await history();
  const sensor = await api.broker.connect();
  const publish = async (values: readonly number[]) => {
    for (const value of values) sensor.publish({ topicName: 'level', payload: `${value}` });
    await api.broker.idle();
  };
  await publish([1, 1, 100, 1]);
  expect(await history()).toMatchObject({
    points: [{ time: firstQueryAt, mean: 25.75, min: 1, max: 100 }],
    messageCount: 4,
    recordedSince: firstQueryAt,
    sampled: false,
  });
  await publish(Array.from({ length: 300 }, () => 1));
  expect((await history()).sampled).toBe(true);
});

it('a publish does not count the subscribers that it has not inspected as delivered', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  jest.spyOn(api.broker.running.admin, 'receivers').mockReturnValue({ receivers: [], more: 100 });
  const { body } = await api.ask('/publish', { body: { topic: 'a' } });
  expect(body).toMatchObject({ delivered: 0, message: 'The outcome for 100 subscriptions was not inspected.' });
});
