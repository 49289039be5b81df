import { tmpdir } from 'node:os';
import { expect, it, jest } from '@jest/globals';
import { hashPassword, MqttError } from '@robustmq/mqtt-broker';
import { runAsPlugin } from '@robustmq/mqtt-broker/internal';
import { withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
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
    unreachableNodes: [],
    items: [{ clientId: odd, sessionNodeId: 1 }, { clientId: 'hub', sessionNodeId: 2 }, { clientId: 'logger' }],
  });
  const first = (await api.ask('/clients?limit=1')).body;
  expect(first).toMatchObject({ total: 3, items: [{ clientId: odd }] });
  const behind = await api.ask(`/clients?${new URLSearchParams({ limit: '1', cursor: first.nextCursor })}`);
  expect(behind.body.items).toMatchObject([{ clientId: 'hub' }]);
  expect((await api.ask('/clients?deliveryState=offline')).body.items).toMatchObject([
    { clientId: 'logger', connected: false },
  ]);
  expect((await api.ask('/clients?deliveryState=asleep&limit=0')).body.errors).toHaveLength(2);

  const one = await api.ask('/clients/hub');
  expect(one.body).toMatchObject({
    sessionNodeId: 2,
    sessionExpirySeconds: 3600,
    subscriptions: [{ topicFilter: 'garden/#', qos: 1 }],
  });
  expect(one.body.recentEvents).toMatchObject([
    { type: 'connected', message: expect.stringMatching(/^hub connected from /) },
  ]);

  const remove = (path: string) => api.ask(path, { method: 'DELETE' });
  expect((await remove('/clients/hub')).body.message).toBe('hub is disconnected. It can reconnect after 3 seconds.');
  await there?.idle();
  expect((await api.ask('/clients/hub')).body.deliveryState).toBe('offline');
  expect((await remove('/sessions/hub')).body.message).toMatch(
    /^hub was offline\. Its session and queued messages are deleted/,
  );
  await there?.idle();
  expect(await api.ask('/clients/hub')).toMatchObject({ status: 404, body: { code: 'CLIENT_NOT_FOUND' } });
  expect((await remove('/clients/hub')).status).toBe(404);
  expect((await remove('/sessions')).status).toBe(400);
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
  const { items } = (await api.ask('/events?type=refused')).body;
  expect(items.map(({ message }: { message: string }) => message).sort()).toEqual([
    'c0 may not publish to x/y: an access rule denies x/#.',
    'c1 may not publish to x/y: an access rule denies x/#.',
  ]);
  expect((await api.ask('/events?clientId=c1')).body.items).toHaveLength(2);
  expect((await api.ask('/events?type=lost')).status).toBe(400);
  for await (const [name, data] of api.live('include=events')) {
    expect([name, data.items.length]).toEqual(['events', 4]);
    break;
  }
});

it('the diagnosis names a plug-in that refuses, and its error', async () => {
  await using api = await DashboardFixture.start({ nodes: 1 });
  await api.logIn();
  const [node] = api.brokers;
  const { aedes } = Object(node).broker;
  runAsPlugin('./json.mjs', () => {
    aedes.authorizePublish = (_client: unknown, { topic }: { topic: string }, done: (error?: Error) => void) =>
      done(topic === 'bad' ? new Error('not JSON') : undefined);
    aedes.authorizeForward = () => null;
  });
  const why = (action: string, topic: string) => api.why({ clientId: 'esp', action, topic });
  const client = await node?.connect({ clientId: 'esp' });
  await client?.subscribe('good');
  await api.ask('/topic-tree'); // starts counting messages
  for (const topicName of ['bad', 'good']) client?.publish({ topicName, payload: '' });
  await node?.idle();
  expect(await why('publish', 'bad')).toMatchObject({
    message: 'A message from esp to bad was refused by plug-in ./json.mjs: authorizePublish refused it: not JSON.',
    checks: [{ result: 'passed' }, { result: 'failed', name: 'Plug-ins' }],
  });
  expect((await why('publish', 'good')).message).toBe('esp may publish to good, unless plug-in ./json.mjs refuses it.');
  expect((await why('receive', 'good')).message).toMatch(
    /^A message to good was withheld from esp by plug-in \.\/json\.mjs/,
  );
});

it('the diagnosis names the reason and a remedy', async () => {
  await using api = await DashboardFixture.start({
    nodes: 2,
    broker: { auth: { acl: { rules: ['deny publish x/#', 'deny subscribe secret/#', 'allow all #'] } } },
  });
  await api.logIn();
  const [here, there] = api.brokers;
  const hub = await there?.connect({ clientId: 'hub', ...KEPT });
  await hub?.subscribe('garden/valve', { qos: 1 });
  const sensor = await here?.connect({ clientId: 'sensor' });
  await api.ask('/topic-tree');
  sensor?.publish({ topicName: 'garden/valve', payload: 'open' });
  await here?.idle();

  expect((await api.why({ clientId: 'hub', action: 'receive', topic: 'garden/valve' })).message).toBe(
    'hub receives the messages published to garden/valve.',
  );
  expect(await api.why({ clientId: 'hub', action: 'receive', topic: 'secret/door' })).toMatchObject({
    message: 'hub has no subscription to secret/door, and is not allowed to subscribe.',
    checks: [{ name: 'Subscriptions' }, { result: 'failed', name: 'Access rules' }],
  });
  const misspelt = await api.why({ clientId: 'hub', action: 'receive', topic: 'garden/valv' });
  expect(misspelt.message).toBe('hub has no subscription to garden/valv; it has garden/valve.');
  expect((await api.why({ action: 'receive', topic: 'garden/valv' })).message).toBe(
    'No client is subscribed to garden/valv; 1 client has garden/valve.',
  );
  hub?.disconnect();
  await there?.idle();
  const away = await api.why({ clientId: 'hub', action: 'receive', topic: 'garden/valve' });
  expect(away).toMatchObject({
    message: 'hub is offline, and nothing is queued for it.',
    checks: [{ result: 'passed' }, { result: 'pending' }, { name: 'Queue' }],
  });
  expect(away.recentEvents[0]).toMatchObject({ type: 'disconnected' });

  const denied = await api.why({ clientId: 'sensor', action: 'publish', topic: 'x/y' });
  expect(denied).toMatchObject({
    message: 'sensor may not publish to x/y.',
    checks: [
      {
        result: 'failed',
        name: 'Access rules',
        message: 'An access rule denies x/#. Decided by rule 1 of mqtt.acl.rules.',
      },
    ],
  });
  expect(denied.recommendations).toEqual([{ message: expect.stringMatching(/^Change rule 1 of mqtt\.acl\.rules/) }]);
  expect((await api.why({ clientId: 'sensor', action: 'subscribe', topic: 'x/y' })).message).toBe(
    'sensor may subscribe to x/y.',
  );
  expect((await api.why({ clientId: 'sensor', action: 'connect' })).message).toBe('sensor is connected.');
  expect((await api.why({ clientId: 'ghost', action: 'connect' })).message).toMatch(
    /^The events show no rejection of ghost/,
  );
  expect((await api.why({ clientId: 'ghost', action: 'receive', topic: 'a' })).message).toMatch(
    /^ghost is not connected/,
  );
  expect((await api.why({ action: 'receive' })).errors).toEqual([{ field: 'topic', message: 'Specify a topic.' }]);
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

it('"why" does not call a queue with an unacknowledged message empty', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const door = await api.broker.connect({ clientId: 'door', ...KEPT });
  await door.subscribe('command', { qos: 1 });
  await api.ask('/publish', { body: { topic: 'command', payload: 'open', qos: 1 } });
  await door.receive('publish');
  door.disconnect();
  await api.broker.idle();
  expect((await api.why({ action: 'receive', clientId: 'door', topic: 'command' })).message).toBe(
    'Delivery to door is delayed: it is offline, and 1 message is queued for it.',
  );
});

it('"why" does not deny that messages wait in the share group of an offline client', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const door = await api.broker.connect({ clientId: 'door', ...KEPT });
  for (const filter of ['command', '$share/doors/jobs']) await door.subscribe(filter, { qos: 1 });
  door.disconnect();
  await api.broker.idle();
  await api.ask('/publish', { body: { topic: 'jobs', payload: 'open', qos: 1 } });
  expect((await api.why({ action: 'receive', clientId: 'door', topic: 'command' })).message).toBe(
    'door is offline, and nothing is queued for it outside its share groups.',
  );
});

it('"why" calls the delivery to an offline member delayed only if its share group has a message', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const door = await api.broker.connect({ clientId: 'door', ...KEPT });
  await door.subscribe('$share/doors/jobs', { qos: 1 });
  door.disconnect();
  await api.broker.idle();
  const why = async () => (await api.why({ action: 'receive', clientId: 'door', topic: 'jobs' })).message;
  expect(await why()).toBe('door is offline, and nothing is queued for it in $share/doors/jobs.');
  await api.ask('/publish', { body: { topic: 'jobs', payload: 'open', qos: 1 } });
  expect(await why()).toBe('Delivery to door is delayed: it is offline.');
});

it('the preview of a rule counts the unacknowledged messages of a filter that the client has left', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const door = await api.broker.connect({ clientId: 'door', ...KEPT });
  await door.subscribe('command', { qos: 1 });
  await api.ask('/publish', { body: { topic: 'command', payload: 'open', qos: 1 } });
  await door.receive('publish');
  await door.unsubscribe('command');
  door.disconnect();
  await api.broker.idle();
  const preview = async (rule: string) =>
    (await api.ask('/authorization/rules/main?dryRun=true', { method: 'PUT', body: { rules: [rule] } })).body;
  expect(await preview('allow all other')).toHaveProperty('wouldDelete', { queuedMessages: 1 });
  expect(await preview('allow all command')).toHaveProperty('wouldDelete', {});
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
  expect((await why('garden/lamp')).message).toBe('reader is offline, and nothing is queued for it.');
  expect(await why('garden/valve')).toMatchObject({
    message: expect.stringMatching(/may not read garden\/valve.*before it reconnects/),
    recommendations: [{ command: 'robust-server acls list' }, { command: expect.stringContaining('acls add') }],
  });
});

it('the diagnosis reports a topic without publishers only after the nodes have counted for a while', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const hub = await api.broker.connect({ clientId: 'hub' });
  await hub.subscribe('garden/#');
  const sensor = await api.broker.connect({ clientId: 'sensor' });
  const why = async (topic: string) => (await api.why({ clientId: 'hub', action: 'receive', topic })).message;
  const timer = api.broker.clock.setTimer(1_000, () => sensor.publish({ topicName: 'garden/valve', payload: 'open' }));
  expect(await api.whileTimePasses(why('garden/valve'))).toBe('hub receives the messages published to garden/valve.');
  timer.cancel();
  // The nodes have counted for long enough, so the response arrives without advancing the clock.
  expect(await why('garden/pump')).toBe(
    'hub would receive messages, but none were published to garden/pump in the last 3 seconds.',
  );
});

it('a client that loses messages is a problem on the overview, and the diagnosis names the reason', async () => {
  await using api = await DashboardFixture.start({ nodes: 2, set: [`data_path=${tmpdir()}`] });
  await api.logIn();
  const there = api.brokers[1];
  const narrow = await there?.connect({ clientId: 'narrow', properties: { maximumPacketSize: 20 } });
  await narrow?.subscribe('garden/#');
  const sensor = await there?.connect({ clientId: 'sensor' });
  for (let i = 0; i < 3; i++) sensor?.publish({ topicName: 'garden/valve', payload: 'larger than that' });
  await there?.idle();
  const { body } = await api.ask('/overview');
  expect(body.alarms).toMatchObject([
    { clientId: 'narrow', severity: 'warning', message: 'Messages for narrow are being dropped' },
  ]);
  expect(body.nodes[0].fullestDiskUsageRatio).toBeGreaterThan(0);
  const why = await api.whileTimePasses(api.why({ clientId: 'narrow', action: 'receive', topic: 'garden/#' }));
  expect(why.recentEvents).toMatchObject([{ type: 'dropped', occurrences: 3, topic: 'garden/valve' }]);
  sensor?.publish({ topicName: 'garden/valve', payload: 'larger than that' });
  await there?.idle();
  const now = await api.why({ clientId: 'narrow', action: 'receive', topic: 'garden/valve' });
  expect(now.message).toBe('narrow does not receive garden/valve: the message exceeds its maximum packet size.');
  expect((await api.ask('/message-flow')).body.subscribers).toMatchObject([
    { clientId: 'narrow', deliveryState: 'droppingMessages' },
  ]);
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

it.each([
  ['was not published', (error: MqttError) => error],
  ['may have been published', withUnknownOutcome<MqttError>],
])('a publish to a node that is stopping says that the message %s', async (outcome, failureOf) => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const failure = failureOf(new MqttError('ENGINE_CLOSED', 'publish() to valve after close()'));
  jest.spyOn(api.broker.running, 'publishAndReport').mockRejectedValue(failure);
  expect(await api.ask('/publish', { body: { topic: 'valve', payload: 'open', qos: 1 } })).toMatchObject({
    status: 503,
    body: { detail: `This node is stopping, and the message ${outcome}.` },
  });
});
