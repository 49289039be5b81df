// The dead letters of share groups, and what an operator sees of a group.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { type MetricSample, type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import { bridgeAuthorizer } from '../../src/access/authorizer.js';
import { registerShareGroupMetrics } from '../../src/api/metrics/share-group-metrics.js';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { PublishPath } from '../../src/publishing/publish/publish-path.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/test-broker.js';
import type { TestClient } from '../../src/testing/test-client.js';

const GROUP = '$share/g/jobs/#';
const LIMITED = { g: { deliveriesMax: 3 } };

let test: TestBroker;

async function start(options: TestBrokerOptions = {}): Promise<void> {
  test = await TestBroker.start({ engine: { queues: LIMITED }, ...options });
}

afterEach(() => test.close());

async function subscriber(clientId: string, filter = GROUP): Promise<TestClient> {
  const client = await test.connect({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 3600 } });
  if (!client.connack.sessionPresent) await client.subscribe(filter, { qos: 1 });
  return client;
}

/** Acknowledges and returns the messages that arrive within a second. */
async function respond(client: TestClient, reasonCode: ReasonCode = ReasonCode.success) {
  await test.advance('1s');
  const messages = client.take().filter((packet) => packet.type === 'publish');
  for (const { packetId } of messages) client.ack(PacketType.puback, packetId, reasonCode);
  await test.advance('1s');
  return messages;
}

const reject = (client: TestClient) => respond(client, ReasonCode.unspecifiedError);
const topicsOf = (messages: readonly { topicName: string }[]) => messages.map(({ topicName }) => topicName);
const jobs = (count: number) => Array.from({ length: count }, (_, index) => `jobs/${index}`);
const publish = (...topics: string[]) =>
  Promise.all(topics.map((topicName) => test.broker.publish({ topicName, payload: Buffer.from('x'), qos: 1 })));
const resend = async () => (await test.broker.admin.shareGroups.resend(GROUP)).deadLetters;
const status = async () => (await test.broker.admin.shareGroups.list({ group: 'g' }))[0];

async function deadLetters() {
  const letters = [];
  for await (const one of test.broker.consume('$refused/#', { from: 'earliest', until: 'now' })) letters.push(one);
  return letters;
}

describe('A dead letter', () => {
  it('is stored without a subscriber, and is resent once, unchanged, to its subscription only', async () => {
    await start();
    const worker = await subscriber('worker');
    const filters = ['jobs/#', '$share/h/jobs/#', '$share/g/jobs/+'];
    const others = await Promise.all(filters.map((filter, index) => subscriber(`other${index}`, filter)));
    const properties = { contentType: 'text', userProperties: [['subscription', '$share/g/jobs/+'] as const] };
    const acceptedAt = String(test.clock.wallTime());
    (await test.connect({ clientId: 'device' })).publish({ topicName: 'jobs/1', payload: 'bad', qos: 1, properties });
    await test.idle();
    await reject(worker);
    for (const other of others) await respond(other);
    const letters = await deadLetters();
    expect(topicsOf(letters)).toEqual(['$refused/$share/g/jobs/1']);
    expect(letters[0]?.properties?.userProperties?.slice(1)).toEqual([
      ['subscription', GROUP],
      ['publisher', 'device'],
      ['attempts', '1'],
      ['accepted-at', acceptedAt],
      ['reason', expect.stringContaining('0x80')],
    ]);
    expect(await test.broker.admin.shareGroups.resend('$share/g/jobs/+')).toEqual({ deadLetters: 0, isComplete: true });
    expect(await resend()).toBe(1);
    expect(await respond(worker)).toMatchObject([{ topicName: 'jobs/1', payload: Buffer.from('bad'), properties }]);
    expect(await resend()).toBe(0);
    for (const client of [worker, ...others]) expect(await respond(client)).toEqual([]);
  });

  it('is resent across a crash, and waits for the next resend if it fails again', async () => {
    await start();
    let worker = await subscriber('worker');
    await publish(...jobs(100));
    while ((await reject(worker)).length > 0);
    expect(await resend()).toBe(100);
    expect(topicsOf(await respond(worker))).toEqual(jobs(64));
    await test.kill();
    worker = await subscriber('worker');
    expect(topicsOf(await reject(worker))).toEqual(jobs(100).slice(64));
    expect([await respond(worker), (await status())?.isResending, await resend()]).toEqual([[], false, 36]);
  });

  it('stays in the backlog until it is stored', async () => {
    await start();
    const worker = await subscriber('worker');
    await publish('jobs/1');
    test.failAppends('DISK_FULL');
    await reject(worker);
    expect([await deadLetters(), (await status())?.backlog]).toEqual([[], 1]);
    test.failAppends(undefined);
    await test.advance('5s');
    expect([(await deadLetters()).length, (await status())?.backlog]).toEqual([1, 0]);
  });

  it.each(['restart', 'reconnect'])('of a QoS 2 message survives a %s before it is stored', async (event) => {
    await start();
    let worker = await subscriber('worker');
    await worker.subscribe(GROUP, { qos: 2 });
    await test.broker.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 2 });
    const { packetId } = await worker.receive('publish');
    const store = jest.spyOn(PublishPath.prototype, 'publishLocal').mockRejectedValue(new Error('unavailable'));
    worker.ack(PacketType.pubrec, packetId, ReasonCode.unspecifiedError);
    await test.advance('1s');
    if (event === 'restart') await test.restart();
    worker = await subscriber('worker');
    store.mockRestore();
    if (event === 'restart')
      worker.ack(PacketType.pubrec, (await worker.receive('publish')).packetId, ReasonCode.unspecifiedError);
    expect([await respond(worker), (await deadLetters()).length]).toEqual([[], 1]);
    await test.restart();
    expect(await respond(await subscriber('worker'))).toEqual([]);
  });

  it('is not caused by an operator who disconnects the member', async () => {
    await start({ engine: { queues: { g: { deliveriesMax: 1 } } } });
    const worker = await subscriber('worker');
    await publish('jobs/1');
    await worker.receive('publish');
    await test.broker.admin.disconnectClient('worker', 'connection');
    expect([topicsOf(await respond(await subscriber('worker'))), await deadLetters()]).toEqual([['jobs/1'], []]);
  });

  it.each([
    [ReasonCode.normalDisconnection, 0],
    [ReasonCode.unspecifiedError, 1],
    [ReasonCode.receiveMaximumExceeded, 0],
    [ReasonCode.quotaExceeded, 1],
  ])('after DISCONNECT with reason code %i is stored %i times', async (reasonCode, letters) => {
    await start({ engine: { queues: { g: { deliveriesMax: 1 } } } });
    const worker = await subscriber('worker');
    await publish('jobs/1');
    await worker.receive('publish');
    worker.disconnect({ reasonCode, properties: undefined });
    await test.advance('1s');
    expect(await deadLetters()).toHaveLength(letters);
  });

  it('does not cause another when a group rejects it', async () => {
    await start();
    const [worker, inspector] = [await subscriber('worker'), await subscriber('inspector', '$share/g/$refused/#')];
    await publish('jobs/1');
    await reject(worker);
    expect(await reject(inspector)).toHaveLength(1);
    expect([await reject(inspector), (await deadLetters()).length]).toEqual([[], 1]);
  });

  it('is truncated, and recorded as discarded, if its topic would be too long', async () => {
    const onDiscard = jest.fn(() => {});
    await start({ hooks: { onDiscard } });
    const worker = await subscriber('worker');
    await publish('jobs/'.padEnd(65_535, 'x'));
    await reject(worker);
    expect((await deadLetters())[0]?.properties?.userProperties?.at(-1)?.[1]).toContain('truncated');
    expect(await resend()).toBe(0);
    expect(onDiscard.mock.calls).toMatchObject([[{ queue: GROUP, cause: 'tooLarge', messages: 1 }]]);
  });

  it('cannot be published by a client, a bridge or the application', async () => {
    await start();
    const client = await test.connect();
    for (const topicName of ['$refused/$share/g/jobs/1', '$delayed/1/$refused/$share/g/jobs/1']) {
      client.publish({ topicName, qos: 1 });
      expect((await client.receive('puback')).reasonCode).toBeGreaterThanOrEqual(0x80);
      await expect(publish(topicName)).rejects.toMatchObject({ code: 'TOPIC_NAME_INVALID' });
      expect(bridgeAuthorizer.mayPublish({} as never, topicName, {} as never)).toBe('deny');
    }
  });

  it.each(['$refused/#', '$refused/+/+/jobs/+', '$replay/earliest/$refused/$share/g/#'])(
    'reaches a subscriber of %s only if it may read the original topic',
    async (filter) => {
      await start();
      const [worker, early] = [await subscriber('worker'), await subscriber('early', filter)];
      (await subscriber('offline', filter)).disconnect();
      await publish('jobs/secret', 'jobs/open');
      test.failAppends('DISK_FULL'); // the worker may not subscribe under the new rules
      await reject(worker);
      const rules = ['allow subscribe $refused/#', 'allow subscribe jobs/open'];
      await test.broker.reconfigure({ rules, limits: {} });
      const late = await test.connect();
      await late.subscribe(filter, { qos: 1 });
      test.failAppends(undefined);
      await test.advance('5s');
      expect(await deadLetters()).toHaveLength(2);
      for (const client of [early, late, await subscriber('offline')])
        expect(topicsOf(await respond(client))).toEqual(['$refused/$share/g/jobs/open']);
      const denied = ['$refused/$share/g/jobs/secret', '$share/x/$refused/$share/g/jobs/#'];
      expect((await late.subscribe(denied)).reasonCodes).toEqual([0x87, 0x87]);
    },
  );

  it('has a stream while a group has a limit, unless one is configured [alone: peers keep their settings]', async () => {
    await start({ engine: { streams: ['refused old/#'] } });
    const streams = () => test.broker.streams.status.active.map(({ name }) => name);
    const configure = (queues: Partial<typeof LIMITED>) => test.broker.reconfigure({ rules: [], limits: {}, queues });
    await expect(configure(LIMITED)).rejects.toThrow('conflicts with the stream refused (old/#)');
    await expect(resend()).rejects.toMatchObject({ code: 'STREAM_NOT_KEPT' });
    await test.broker.streams.set([]);
    await configure(LIMITED);
    expect(streams()).toEqual(['refused']);
    await test.broker.streams.set(['dead bytes=1GiB $refused/#']);
    expect(streams()).toEqual(['dead']);
    await test.broker.streams.set([]);
    expect(streams()).toEqual(['refused']);
    await configure({});
    expect(streams()).toEqual([]);
  });
});

describe('The status of a group [alone: a peer may have the backlog]', () => {
  it.each([0, 3600])('counts queued and in-flight messages, with a session expiry of %i', async (expiry) => {
    await start();
    const properties = { receiveMaximum: 2, sessionExpiryInterval: expiry };
    const worker = await test.connect({ clientId: 'worker', properties });
    await worker.subscribe(GROUP, { qos: 1 });
    const device = await test.connect();
    for (const topicName of jobs(5)) device.publish({ topicName, qos: 1 });
    await test.idle();
    await test.advance('7s');
    const members = [{ clientId: 'worker', isConnected: true, inflightCount: 2 }];
    expect(await status()).toMatchObject({ name: GROUP, members, backlog: 5, isExact: true, oldestAgeMs: 7000 });
    while ((await respond(worker)).length > 0);
    expect(await status()).toMatchObject({ backlog: 0, oldestAgeMs: 0 });
  });

  it('counts the dead letters that were not resent, also after a restart without members', async () => {
    await start({ engine: {} });
    await test.broker.admin.shareGroups.declare('g filter=jobs/# max_deliveries=3');
    const join = async () => {
      const worker = await test.connect();
      await worker.subscribe(GROUP, { qos: 1 });
      return worker;
    };
    await publish(...jobs(8));
    await reject(await join());
    await test.restart();
    expect(await status()).toMatchObject({ isQueue: true, members: [], deadLetters: 8, ackRate: 0 });
    expect(await resend()).toBe(8);
    await respond(await join());
    expect(await status()).toMatchObject({ deadLetters: 0, ackRate: 2 });
  });

  it('lists a configured group without members', async () => {
    await start();
    expect(await status()).toMatchObject({ topicFilter: '', deliveriesMax: 3 });
    const worker = await subscriber('worker');
    await publish('jobs/1');
    await reject(worker);
    await worker.unsubscribe(GROUP);
    expect(await status()).toMatchObject({ name: GROUP, isQueue: false, members: [], deadLetters: 1 });
  });

  it('has only the open message after two crashes', async () => {
    await start();
    const worker = await subscriber('worker');
    await publish('jobs/open');
    await worker.receive('publish');
    await publish(...jobs(20));
    await respond(worker);
    for (let seconds = 0; seconds < 5; seconds++) await test.advance('1s');
    await test.kill();
    await test.kill();
    await test.advance('1s');
    expect(await status()).toMatchObject({ backlog: 1 });
    expect(topicsOf(await respond(await subscriber('worker')))).toEqual(['jobs/open']);
  });

  it('ages while a clean session sits on an unstored message', async () => {
    await start({ engine: {} });
    await (await test.connect()).subscribe(GROUP, { qos: 1 });
    (await test.connect()).publish({ topicName: 'jobs/1', qos: 1 });
    await test.idle();
    expect(await status()).toMatchObject({ backlog: 1, oldestAgeMs: 0 });
    await test.advance('7s');
    expect(await status()).toMatchObject({ backlog: 1, oldestAgeMs: 7000 });
  });

  it('estimates a large backlog between other messages with a few reads', async () => {
    await start();
    for (const client of [await subscriber('worker'), await subscriber('other', 'logs')]) client.disconnect();
    await publish('logs');
    await test.advance('1s');
    await publish(...jobs(3000).flatMap(() => ['jobs/1', 'logs', 'logs']));
    await test.advance('2s');
    const read = jest.spyOn(test.storage, 'read');
    const found = await status();
    expect(found).toMatchObject({ isExact: false, oldestAgeMs: 2000 });
    expect(Math.abs((found?.backlog ?? 0) - 3000)).toBeLessThan(300);
    expect(read.mock.calls.length).toBeLessThanOrEqual(8);
  });

  it('lists an estimate again for a few seconds, but neither an exact count nor that of a draining backlog', async () => {
    await start();
    const { shareGroups } = test.broker.admin;
    const listed = async () => (await shareGroups.list())[0];
    (await subscriber('worker')).disconnect();
    await test.advance('1s');
    for (const backlog of [1, 2]) {
      await publish('jobs/1');
      expect(await listed()).toMatchObject({ backlog, isExact: true });
    }
    await publish(...jobs(1998));
    expect(await listed()).toMatchObject({ backlog: 2000, isExact: false });
    await publish(...jobs(500));
    await test.advance('3s');
    const read = jest.spyOn(test.storage, 'read');
    expect(await listed()).toMatchObject({ backlog: 2000, isExact: false, oldestAgeMs: 3000 });
    expect(read).not.toHaveBeenCalled();
    await test.advance('4s');
    expect(await listed()).toMatchObject({ backlog: 2500 });
    await publish('jobs/1');
    expect(await status()).toMatchObject({ backlog: 2501 });
    const done = await respond(await subscriber('worker'));
    expect(await listed()).toMatchObject({ backlog: 2501 - done.length });
  });

  it('has metrics whose labels stay bounded while clients invent group names', async () => {
    await start();
    const readers = new Map<string, () => unknown>();
    const register: MetricsRegistry['gauge'] = ({ name }, read) => void readers.set(name, read);
    registerShareGroupMetrics({ ...nullMetrics, gauge: register, counter: register }, test.running.admin.shareGroups);
    const scrape = (name: string) => {
      const samples = readers.get(`mqtt_share_group_${name}`)?.() as MetricSample[];
      return Object.fromEntries(samples.map(({ labels, value }) => [labels['group'], value]));
    };
    const [client, filters] = [await test.connect(), jobs(110).map((_, index) => `$share/n${index}/x`)];
    await client.subscribe(filters);
    expect(scrape('connected_members')).toMatchObject({ g: 0, n99: 1, '+other': 10 });
    await client.unsubscribe(filters.slice(0, 100));
    expect(Object.keys(scrape('connected_members'))).toEqual(['g', ...jobs(10).map((_, index) => `n10${index}`)]);
    const worker = await subscriber('worker');
    await publish('jobs/1');
    await reject(worker);
    await publish('jobs/2');
    for (let rounds = 0; rounds < 3; rounds++) await test.advance('5s');
    expect([scrape('dead_letters_total'), scrape('backlog_messages')]).toMatchObject([{ g: 1 }, { g: 1 }]);
    expect(scrape('oldest_message_age_seconds')['g']).toBeGreaterThan(5);
  });
});

it.each([
  ['round_robin', '$refused/#'],
  ['round_robin', '$refused/+/g/#'],
  ['hash_topic', '$refused/#'],
] as const)('A %s group on %s skips the dead letters that no member may read', async (strategy, filter) => {
  const rules = ['allow all client=worker #', 'allow subscribe $refused/#', 'allow subscribe jobs/open'];
  await start({
    engine: { queues: { ...LIMITED, audit: { strategy } } },
    auth: { acl: { rules: [...rules, 'allow subscribe client=chief jobs/internal'] } },
  });
  const worker = await subscriber('worker');
  const originals = async (client: TestClient) => topicsOf(await respond(client)).map((one) => one.split('/').at(-1));
  const auditor = await subscriber('auditor', `$share/audit/${filter}`);
  await publish('jobs/secret', 'jobs/open');
  await reject(worker);
  expect(await originals(auditor)).toEqual(['open']);
  const chief = await subscriber('chief', `$share/audit/${filter}`);
  await publish('jobs/internal', 'jobs/secret', 'jobs/internal');
  await reject(worker);
  expect([await originals(auditor), await originals(chief)]).toEqual([[], ['internal', 'internal']]);
  expect(await deadLetters()).toHaveLength(5);
});

it('A resend continues behind the dead letters that wait for a retry', async () => {
  await start();
  const worker = await subscriber('worker');
  await publish(...jobs(70));
  while ((await reject(worker)).length > 0);
  await test.running.admin.shareGroups.prepare({ g: { deliveriesMax: 3, retryDelayMs: 600_000 } })();
  await resend();
  const resent = [...(await reject(worker)), ...(await reject(worker)), ...(await reject(worker))];
  expect(topicsOf(resent)).toEqual(jobs(70));
});
