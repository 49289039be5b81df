import { tmpdir } from 'node:os';
import { expect, it } from '@jest/globals';
import { hashPassword } from '@robustmq/mqtt-broker';
import { runAsPlugin } from '@robustmq/mqtt-broker/internal';
import { formatDiagnosis } from '../src/cli/diagnostic-commands.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { DashboardFixture } from './dashboard-fixture.js';

const KEPT = { properties: { sessionExpiryInterval: 3600 }, cleanStart: false } as const;

it('the clients of all nodes form one list with their states, and any node can disconnect a client', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const [here, there] = api.brokers;
  const odd = '../%2F<script>\u202e';
  await here?.connect({ clientId: odd });
  const hub = await there?.connect({ clientId: 'hub', ...KEPT });
  await hub?.subscribe('garden/#', { qos: 1 });
  const logger = await there?.connect({ clientId: 'logger', ...KEPT });
  logger?.disconnect();
  await there?.idle();

  const { body } = await api.ask('/clients');
  expect(body).toMatchObject({
    total: 3,
    missing: [],
    items: [{ id: odd, node: 1 }, { id: 'hub', node: 2 }, { id: 'logger' }],
  });
  expect((await api.ask('/clients?limit=1')).body).toMatchObject({ total: 3, next: odd, items: [{ id: odd }] });
  const behind = await api.ask(`/clients?${new URLSearchParams({ limit: '1', after: odd })}`);
  expect(behind.body.items).toMatchObject([{ id: 'hub' }]);
  expect((await api.ask('/clients?state=away')).body.items).toMatchObject([{ id: 'logger', say: 'offline' }]);
  expect((await api.ask('/clients?state=asleep&limit=0')).body.fields).toHaveLength(2);

  const one = await api.ask('/client?id=hub');
  expect(one.body).toMatchObject({ node: 2, sessionEndsS: 3600, subscriptions: [{ filter: 'garden/#', qos: 1 }] });
  expect(one.body.events).toMatchObject([{ kind: 'connected', say: expect.stringMatching(/^hub connected from /) }]);

  const remove = (query: string) => api.ask(`/client?${query}`, { method: 'DELETE' });
  expect((await remove('id=hub')).body.say).toBe('hub is disconnected. It can reconnect after 3 seconds.');
  await there?.idle();
  expect((await api.ask('/client?id=hub')).body.state).toBe('away');
  expect((await remove('id=hub&session=true')).body.say).toMatch(
    /^hub was offline\. Its session and queued messages are deleted/,
  );
  await there?.idle();
  expect(await api.ask('/client?id=hub')).toMatchObject({ status: 404, body: { code: 'NO_CLIENT' } });
  expect((await remove('id=hub')).status).toBe(404);
  expect((await remove('session=true')).status).toBe(400);
});

it('the events of all nodes are listed, newest first', async () => {
  await using api = await DashboardFixture.start({
    nodes: 2,
    broker: { auth: { acl: { rules: ['deny publish x/#', 'allow all #'] } } },
  });
  await api.logIn();
  for (const [index, broker] of api.brokers.entries()) {
    const client = await broker.connect({ clientId: `c${index}` });
    client.publish({ topicName: 'x/y', payload: '' });
    await broker.idle();
  }
  const { items } = (await api.ask('/events?kind=refused')).body;
  expect(items.map(({ say }: { say: string }) => say).sort()).toEqual([
    'c0 may not publish to x/y: an access rule denies x/#.',
    'c1 may not publish to x/y: an access rule denies x/#.',
  ]);
  expect((await api.ask('/events?client=c1')).body.items).toHaveLength(2);
  expect((await api.ask('/events?kind=lost')).status).toBe(400);
  for await (const [name, data] of api.live('of=events')) {
    expect([name, data.items.length]).toEqual(['events', 4]);
    break;
  }
});

it('the "why" route names a plug-in that refuses, and its error', async () => {
  await using api = await DashboardFixture.start({ nodes: 1 });
  await api.logIn();
  const [node] = api.brokers;
  const { aedes } = Object(node).broker;
  runAsPlugin('./json.mjs', () => {
    aedes.authorizePublish = (_client: unknown, { topic }: { topic: string }, done: (error?: Error) => void) =>
      done(topic === 'bad' ? new Error('not JSON') : undefined);
    aedes.authorizeForward = () => null;
  });
  const why = async (does: string, topic: string) =>
    (await api.ask('/why', { body: { client: 'esp', does, topic } })).body;
  const client = await node?.connect({ clientId: 'esp' });
  await client?.subscribe('good');
  await api.ask('/topics'); // starts counting messages
  for (const topicName of ['bad', 'good']) client?.publish({ topicName, payload: '' });
  await node?.idle();
  expect(await why('publish', 'bad')).toMatchObject({
    say: 'A message from esp to bad was refused by plug-in ./json.mjs: authorizePublish refused it: not JSON.',
    steps: [{ outcome: 'yes' }, { outcome: 'no', what: 'Plug-ins' }],
  });
  expect((await why('publish', 'good')).say).toBe('esp may publish to good, unless plug-in ./json.mjs refuses it.');
  expect((await why('get', 'good')).say).toMatch(/^A message to good was withheld from esp by plug-in \.\/json\.mjs/);
});

it('the "why" route names the reason and a remedy', async () => {
  await using api = await DashboardFixture.start({
    nodes: 2,
    broker: { auth: { acl: { rules: ['deny publish x/#', 'deny subscribe secret/#', 'allow all #'] } } },
  });
  await api.logIn();
  const [here, there] = api.brokers;
  const why = async (body: object) => (await api.ask('/why', { body })).body;
  const hub = await there?.connect({ clientId: 'hub', ...KEPT });
  await hub?.subscribe('garden/valve', { qos: 1 });
  const sensor = await here?.connect({ clientId: 'sensor' });
  await api.ask('/topics');
  sensor?.publish({ topicName: 'garden/valve', payload: 'open' });
  await here?.idle();

  expect((await why({ client: 'hub', does: 'get', topic: 'garden/valve' })).say).toBe(
    'hub receives the messages published to garden/valve.',
  );
  expect(await why({ client: 'hub', does: 'get', topic: 'secret/door' })).toMatchObject({
    say: 'hub has no subscription to secret/door, and is not allowed to subscribe.',
    steps: [{ what: 'Subscriptions' }, { outcome: 'no', what: 'Access rules' }],
  });
  const misspelt = await why({ client: 'hub', does: 'get', topic: 'garden/valv' });
  expect(misspelt.say).toBe('hub has no subscription to garden/valv; it has garden/valve.');
  expect((await why({ does: 'get', topic: 'garden/valv' })).say).toBe(
    'No client is subscribed to garden/valv; 1 client has garden/valve.',
  );
  hub?.disconnect();
  await there?.idle();
  const away = await why({ client: 'hub', does: 'get', topic: 'garden/valve' });
  expect(away).toMatchObject({
    say: 'Delivery to hub is delayed: it is offline.',
    steps: [{ outcome: 'yes' }, { outcome: 'waits' }],
  });
  expect(away.happened[0]).toMatchObject({ kind: 'left' });

  const denied = await why({ client: 'sensor', does: 'publish', topic: 'x/y' });
  expect(denied).toMatchObject({
    say: 'sensor may not publish to x/y.',
    steps: [
      { outcome: 'no', what: 'Access rules', say: 'An access rule denies x/#. Decided by rule 1 of mqtt.acl.rules.' },
    ],
  });
  expect(denied.todo).toEqual([{ say: expect.stringMatching(/^Change rule 1 of mqtt\.acl\.rules/) }]);
  expect((await why({ client: 'sensor', does: 'subscribe', topic: 'x/y' })).say).toBe('sensor may subscribe to x/y.');
  expect((await why({ client: 'sensor', does: 'connect' })).say).toBe('sensor is connected.');
  expect((await why({ client: 'ghost', does: 'connect' })).say).toMatch(/^The events show no rejection of ghost/);
  expect((await why({ client: 'ghost', does: 'get', topic: 'a' })).say).toMatch(/^ghost is not connected/);
  expect((await api.ask('/why', { body: { does: 'get' } })).body.fields).toEqual([
    { field: 'topic', say: 'the topic is required' },
  ]);
  const { body: diagnosis } = await api.call(getDiagnosis, { action: 'publish', clientId: 'sensor', topic: 'x/y' });
  expect(formatDiagnosis(diagnosis).slice(0, 4)).toEqual([
    'sensor may not publish to x/y.',
    '',
    'Current checks',
    '  - Access rules: An access rule denies x/#. Decided by rule 1 of mqtt.acl.rules.',
  ]);
});

it('"why" judges a client that has left as its last user, and suggests a rule for that user alone', async () => {
  const auth = { users: { ann: await hashPassword('secret') }, acl: { rules: ['allow all user=ann plant/#'] } };
  await using api = await DashboardFixture.start({ broker: { auth } });
  await api.logIn();
  const pump = await api.broker.connect({ clientId: 'pump', username: 'ann', password: Buffer.from('secret') });
  pump.disconnect();
  await api.broker.idle();
  const why = async (clientId: string, topic: string) =>
    (await api.call(getDiagnosis, { action: 'publish', clientId, topic })).body;
  expect((await why('pump', 'plant/1')).message).toBe('pump may publish to plant/1.');
  expect((await why('pump', 'x')).recommendations.at(-1)?.command).toContain('allow publish user=ann client=pump x');
  expect((await why('ghost', 'plant/1')).checks.at(-1)?.message).toContain('checked as anonymous');
});

it('"why" reports the expired messages of an offline client, which are not recorded yet', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { broker: test } = api;
  const freezer = await test.connect({ clientId: 'freezer', ...KEPT });
  await freezer.subscribe('commands/#', { qos: 1 });
  freezer.disconnect();
  await test.idle();
  const why = async () =>
    (await api.call(getDiagnosis, { action: 'receive', clientId: 'freezer', topic: 'commands/1' })).body;
  const controller = await test.connect();
  const publish = async (payload: string, properties = {}) => {
    controller.publish({ topicName: 'commands/1', payload: Buffer.from(payload), qos: 1, properties });
    await controller.receive('puback');
  };
  await publish('defrost', { messageExpiryInterval: 1 });
  await test.advance('2s');
  expect(await why()).toMatchObject({
    message: '1 message for freezer has expired and will not be delivered. Further delivery is delayed: it is offline.',
    recommendations: [{ message: expect.stringContaining('Message Expiry Interval') }],
  });
  await publish('cool');
  expect(await why()).toMatchObject({
    message: expect.stringMatching(/^1 message for freezer has expired.*and 1 message is queued for it\.$/),
    recommendations: [{}, { message: expect.stringContaining('Reconnect') }],
  });
});

it('"why" warns that new rules will delete the queue of an offline client', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { broker: test } = api;
  const reader = await test.connect({ clientId: 'reader', ...KEPT });
  await reader.subscribe('garden/#', { qos: 1 });
  reader.disconnect();
  await test.idle();
  const why = async (topic: string) =>
    (await api.call(getDiagnosis, { action: 'receive', clientId: 'reader', topic })).body;
  await test.broker.reconfigure({ rules: ['allow all garden/lamp'], limits: {} });
  expect((await why('garden/lamp')).message).toBe('Delivery to reader is delayed: it is offline.');
  expect(await why('garden/valve')).toMatchObject({
    message: expect.stringMatching(/may not read garden\/valve.*before it reconnects/),
    recommendations: [{ command: 'robust-server acls list' }, { command: expect.stringContaining('acls add') }],
  });
});

it('the "why" route reports a topic without publishers only after the nodes have counted for a while', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const hub = await api.broker.connect({ clientId: 'hub' });
  await hub.subscribe('garden/#');
  const sensor = await api.broker.connect({ clientId: 'sensor' });
  const why = async (topic: string) =>
    (await api.ask('/why', { body: { client: 'hub', does: 'get', topic } })).body.say;
  const timer = api.broker.clock.setTimer(1_000, () => sensor.publish({ topicName: 'garden/valve', payload: 'open' }));
  expect(await api.whileTimePasses(why('garden/valve'))).toBe('hub receives the messages published to garden/valve.');
  timer.cancel();
  // The nodes have counted for long enough, so the response arrives without advancing the clock.
  expect(await why('garden/pump')).toBe(
    'hub would receive messages, but none were published to garden/pump in the last 3 seconds.',
  );
});

it('a client that loses messages is a problem on the overview, and the "why" route names the reason', async () => {
  await using api = await DashboardFixture.start({ nodes: 2, set: [`data_path=${tmpdir()}`] });
  await api.logIn();
  const there = api.brokers[1];
  const narrow = await there?.connect({ clientId: 'narrow', properties: { maximumPacketSize: 20 } });
  await narrow?.subscribe('garden/#');
  const sensor = await there?.connect({ clientId: 'sensor' });
  for (let i = 0; i < 3; i++) sensor?.publish({ topicName: 'garden/valve', payload: 'larger than that' });
  await there?.idle();
  const { body } = await api.ask('/overview');
  expect(body.problems).toMatchObject([
    { client: 'narrow', grave: false, say: 'Messages for narrow are being dropped' },
  ]);
  expect(body.nodes[0].diskUsed).toBeGreaterThan(0);
  const why = await api.whileTimePasses(
    api.ask('/why', { body: { client: 'narrow', does: 'get', topic: 'garden/#' } }),
  );
  expect(why.body.happened).toMatchObject([{ kind: 'dropped', count: 3, topic: 'garden/valve' }]);
  sensor?.publish({ topicName: 'garden/valve', payload: 'larger than that' });
  await there?.idle();
  const now = (await api.ask('/why', { body: { client: 'narrow', does: 'get', topic: 'garden/valve' } })).body;
  expect(now.say).toBe('narrow does not receive garden/valve: the message exceeds its maximum packet size.');
  expect((await api.ask('/flow')).body.receivers).toMatchObject([{ client: 'narrow', state: 'losing' }]);
});

it('why names the limit that refused the last attempt of a client', async () => {
  await using api = await DashboardFixture.start({
    broker: { engine: { sessionsMax: 1 }, limits: { connectionsMax: 2 } },
  });
  await api.logIn();
  const advice = async () => {
    await api.broker.advance('1s');
    const client = api.broker.open();
    expect((await client.connect({ clientId: 'pump', ...KEPT })).reasonCode).toBe(0x97);
    await api.broker.idle();
    return (await api.call(getDiagnosis, { action: 'connect', clientId: 'pump' })).body.recommendations;
  };
  await api.broker.connect({ clientId: 'first', ...KEPT });
  expect(await advice()).toEqual([{ message: expect.stringContaining('mqtt.limits.max_sessions') }]);
  await api.broker.connect({ clientId: 'second' });
  expect(await advice()).toEqual([{ message: expect.stringContaining('mqtt.limits.max_connections') }]);
});
