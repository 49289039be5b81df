// The work for a message, a filter or an acknowledgement does not depend on the size of the session. These tests count
// visits, and benches/large-clients.bench.ts measures time.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { until } from '@robustmq/stdx/internal/waits';
import { AccessStore } from '../../src/access/access-store.js';
import { FilterAnnouncer } from '../../src/cluster/filter-announcer.js';
import type { Discard } from '../../src/index.js';
import { ReplayCursor } from '../../src/publishing/streams/replay-cursor.js';
import { Session } from '../../src/sessions/state/session.js';
import { GroupQueue } from '../../src/share-groups/dispatch/group-queue.js';
import { CachedPageReader } from '../../src/storage/log/cached-page-reader.js';
import { REQUESTS_MAX } from '../../src/storage/metadata/client-request-queue.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

const COUNT = 400;
const GATEWAY = { clientId: 'gateway', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;
const STREAM = { engine: { streams: ['plant plant/#'] } };

const topics = (length = COUNT, prefix = '') => Array.from({ length }, (_, i) => `${prefix}plant/${i}`);
const turn = () => new Promise((resolve) => setImmediate(resolve));
const messagesOf = (client: TestClient) => client.take().filter((packet) => packet.type === 'publish');

async function publish({ broker }: TestBroker, names: readonly string[], retain = false): Promise<void> {
  await Promise.all(names.map((topicName) => broker.publish({ topicName, payload: 'x', qos: 1, retain })));
}

/** Counts the reads of subscriptions. A scan reads each of them. */
function countVisits() {
  const visits = { count: 0 };
  const { hold } = Session.prototype;
  jest.spyOn(Session.prototype, 'hold').mockImplementation(function (this: Session, subscription) {
    const get = (held: typeof subscription, field: keyof typeof subscription) => {
      visits.count++;
      return held[field];
    };
    hold.call(this, new Proxy(subscription, { get }));
  });
  return visits;
}

afterEach(() => void jest.restoreAllMocks());

describe('A large session [alone: counts work]', () => {
  it('An UNSUBSCRIBE with a backlog visits only the subscriptions that overlap, and counts what is lost', async () => {
    const visits = countVisits();
    const discards: Discard[] = [];
    await using test = await TestBroker.start({ hooks: { onDiscard: (one) => void discards.push(one) } });
    const gateway = await test.connect({ ...GATEWAY, properties: { ...GATEWAY.properties, receiveMaximum: 1 } });
    await gateway.subscribe([...topics(), '+/7', 'other/+'], { qos: 1 });
    await publish(test, [...topics(), 'other/1']);
    await gateway.receive('publish');
    await gateway.subscribe('+/8', { qos: 1 }); // inherits
    await gateway.unsubscribe('plant/5'); // builds the index
    visits.count = 0;
    for (const filter of ['plant/6', 'plant/7', 'plant/8', 'other/+']) await gateway.unsubscribe(filter);
    await test.advance('5s');
    expect(visits.count).toBeLessThan(COUNT / 2);
    expect(discards.reduce((sum, { messages }) => sum + messages, 0)).toBe(3);
  });

  it('A revoked subscription visits the others a few times, not for each queued message', async () => {
    const visits = countVisits();
    const meta = createMemoryMeta();
    await using test = await TestBroker.start({ meta });
    const gateway = await test.connect({ properties: { receiveMaximum: 1 } });
    await gateway.subscribe([...topics(), 'alarms/#'], { qos: 1 });
    await publish(test, topics(100, 'alarms/'));
    visits.count = 0;
    await new AccessStore(meta).setRules('10', ['deny subscribe alarms/#', 'allow all #']);
    await test.idle();
    expect(test.broker.stats.subscriptions).toBe(COUNT + 1); // it is suspended
    expect(visits.count).toBeLessThan(10 * COUNT);
  });

  it.each([
    ['shared subscriptions', '$share/g/', [1]],
    ['subscriptions that were lowered to QoS 0', '', [1, 0]],
  ] as const)('A message from a peer visits only the matching %s', async (_, prefix, levels) => {
    const visits = countVisits();
    const [cluster, a, b] = await threeBrokers();
    const gateway = await cluster.connect(b, durable('gateway'));
    const publisher = await cluster.connect(a, { clientId: 'p' });
    for (const qos of levels) {
      for (const filter of topics(60, prefix)) gateway.subscribe(filter, { qos });
      await cluster.pass(100);
    }
    for (const payload of ['builds the index', 'counted']) {
      visits.count = 0;
      publisher.publish('plant/59', payload);
      await cluster.pass(50);
    }
    expect(gateway.payloads).toEqual(['builds the index', 'counted']);
    expect(visits.count).toBeLessThan(10);
    await cluster.close();
  });

  it('A member on a peer that leaves a group does not visit its other groups', async () => {
    const [cluster, , b] = await threeBrokers();
    const gateway = await cluster.connect(b, durable('gateway'));
    const topicFilters = topics(40, '$share/g/');
    for (const filter of topicFilters) gateway.subscribe(filter);
    await cluster.pass(100);
    const visits = jest.spyOn(GroupQueue.prototype, 'onMembersChanged');
    gateway.link.onUnsubscribe({ packetId: 1, topicFilters, properties: undefined });
    await cluster.pass(100);
    expect(visits.mock.calls.length).toBe(40);
    await cluster.close();
  });

  it('A stream message and its acknowledgement visit only the matching replays', async () => {
    await using test = await TestBroker.start(STREAM);
    const gateway = await test.connect(GATEWAY);
    await gateway.subscribe(topics(COUNT, '$replay/latest/'), { qos: 1 });
    await publish(test, ['plant/0']);
    await gateway.receive('publish');
    await test.idle();
    const visits = jest.spyOn(ReplayCursor.prototype, 'position', 'get');
    await publish(test, ['plant/7']);
    gateway.puback((await gateway.receive('publish')).packetId);
    await test.idle();
    expect(visits.mock.calls.length).toBeLessThan(COUNT / 10);
  });

  it('The replays of a client that was offline read only their own messages, each once and in order', async () => {
    await using test = await TestBroker.start(STREAM);
    const first = await test.connect(GATEWAY);
    await first.subscribe(topics(100, '$replay/latest/'), { qos: 1 });
    await first.disconnect();
    await test.idle();
    const names = [...topics(100), ...topics(600, 'plant/unread/'), ...topics(100)];
    for (const [n, topicName] of names.entries()) await test.broker.publish({ topicName, payload: `${n}`, qos: 1 });
    const reads = jest.spyOn(CachedPageReader.prototype, 'read');
    const gateway = await test.connect(GATEWAY);
    await test.idle();
    const seen = messagesOf(gateway);
    const payloadsOf = (name: string) => seen.flatMap((one) => (one.topicName === name ? Number(one.payload) : []));
    expect(topics(100).map(payloadsOf)).toEqual(topics(100).map((_, n) => [n, 700 + n]));
    expect(reads.mock.calls.reduce((sum, [, { maxRecords }]) => sum + maxRecords, 0)).toBe(200);
  });

  it('Many replays read a history together, while messages arrive and the client reconnects', async () => {
    await using test = await TestBroker.start(STREAM);
    const say = (n: number) => test.broker.publish({ topicName: `plant/${n % 100}`, payload: `${n}`, qos: 1 });
    await Promise.all(Array.from({ length: 600 }, (_, n) => say(n)));
    const matches = jest.spyOn(ReplayCursor.prototype, 'wants');
    const slow = { ...GATEWAY, properties: { ...GATEWAY.properties, receiveMaximum: 40 } };
    let gateway = await test.connect(slow);
    await gateway.subscribe([...topics(100, '$replay/earliest/'), '$replay/earliest/plant/+'], { qos: 1 });
    const seen: number[][] = topics(100).map(() => []);
    for (let received = 0; received < 1400; received++) {
      if (received === 300) {
        await gateway.disconnect();
        gateway = await test.connect(slow);
      }
      if (received % 14 === 0) await say(600 + received / 14);
      const { packetId, payload } = await gateway.receive('publish');
      seen[Number(payload) % 100]?.push(Number(payload));
      gateway.puback(packetId);
    }
    await test.idle();
    expect(gateway.pending).toEqual([]);
    for (const [first, numbers] of seen.entries()) {
      const expected = Array.from({ length: 7 }, (_, n) => first + 100 * n);
      expect([...new Set(numbers)]).toEqual(expected);
      expect(numbers.toSorted((a, b) => a - b)).toEqual(expected.flatMap((n) => [n, n]));
    }
    expect(matches.mock.calls.length).toBeLessThan(10_000); // 70,000 if each replay read all
  });

  it.each(['$replay/earliest/', '$share/g/'])(
    'A slow client gets the backlog of all its %s filters',
    async (prefix) => {
      await using test = await TestBroker.start(STREAM);
      const gateway = await test.connect({ ...GATEWAY, properties: { ...GATEWAY.properties, receiveMaximum: 3 } });
      await gateway.subscribe(topics(100, prefix), { qos: 1 });
      await publish(test, topics(100));
      const seen: string[] = [];
      while (seen.length < 100) {
        const { packetId, topicName } = await gateway.receive('publish');
        seen.push(topicName);
        gateway.puback(packetId);
      }
      expect(seen.sort()).toEqual(topics(100).sort());
    },
  );

  it('Many share groups leave room in the metadata client', async () => {
    const prefix = '$share/g/';
    const meta = createMemoryMeta();
    const pending = { now: 0, most: 0 };
    for (const method of ['put', 'get', 'delete'] as const) {
      const call = (meta[method] as (...args: unknown[]) => Promise<never>).bind(meta);
      jest.spyOn(meta, method).mockImplementation(async (...args: unknown[]) => {
        pending.most = Math.max(pending.most, ++pending.now);
        await turn();
        return await call(...args).finally(() => pending.now--);
      });
    }
    await using test = await TestBroker.start({ meta });
    const gateway = await test.connect(GATEWAY);
    const { reasonCodes } = await gateway.subscribe(topics(COUNT, prefix), { qos: 1 });
    expect(new Set(reasonCodes)).toEqual(new Set([1]));
    await gateway.unsubscribe(topics(COUNT, prefix));
    await test.idle();
    expect(pending.most).toBeGreaterThanOrEqual(REQUESTS_MAX.client);
    expect(pending.most).toBeLessThan(REQUESTS_MAX.client + 10);
  });

  it('Expensive filters are authorized in time slices: at SUBSCRIBE, after a rule change and at CONNECT', async () => {
    let asked = 0;
    const maySubscribe = () => {
      asked++;
      test.clock.advance(3);
      return 'allow' as const;
    };
    const meta = createMemoryMeta();
    await using test = await TestBroker.start({
      meta,
      hooks: { authorizer: { mayPublish: () => 'allow', maySubscribe } },
    });
    async function mostPerTurn(work: Promise<unknown>): Promise<number> {
      let most = 0;
      for (let [turns, before] = [0, 0]; asked < 100 && turns < 10_000; turns++, before = asked) {
        await turn();
        most = Math.max(most, asked - before);
      }
      await work;
      await test.idle();
      expect(asked).toBeGreaterThanOrEqual(100);
      asked = 0;
      return most;
    }
    const gateway = await test.connect(GATEWAY);
    const subscribed = gateway.subscribe(topics(100), { qos: 1 });
    gateway.publish({ topicName: 'plant/99' });
    expect(await mostPerTurn(subscribed)).toBeLessThan(10);
    expect(messagesOf(gateway)).toHaveLength(1); // the PUBLISH has waited
    expect(await mostPerTurn(new AccessStore(meta).setRules('10', ['allow all #']))).toBeLessThan(10);
    await gateway.disconnect();
    expect(await mostPerTurn(test.connect(GATEWAY))).toBeLessThan(10);
  });

  it('A large SUBSCRIBE takes effect in time slices, before the next packet, and under the current rules', async () => {
    const meta = createMemoryMeta();
    await using test = await TestBroker.start({ meta });
    const gateway = await test.connect();
    const { hold } = Session.prototype;
    const immediates: (() => void)[] = [];
    jest.spyOn(Session.prototype, 'hold').mockImplementation(function (this: Session, subscription) {
      hold.call(this, subscription);
      if (this.subscriptionCount !== 512) return;
      jest.spyOn(test.clock, 'setImmediate').mockImplementationOnce((run) => void immediates.push(run));
    });
    const subscribed = gateway.subscribe(topics(1100));
    gateway.publish({ topicName: 'plant/1098', qos: 1 });
    await test.idle();
    expect(test.broker.stats.subscriptions).toBe(512);
    await new AccessStore(meta).setRules('10', ['deny subscribe plant/1099', 'allow all #']);
    await test.idle();
    immediates.pop()?.();
    await test.idle();
    expect((await subscribed).reasonCodes).toEqual([...Array(1099).fill(0), 0x87]);
    expect(messagesOf(gateway)).toMatchObject([{ topicName: 'plant/1098' }]);
  });

  it('A large SUBSCRIBE or UNSUBSCRIBE takes its whole effect although its client closes at once', async () => {
    await using test = await TestBroker.start();
    const countAfter = async (send: (gateway: TestClient) => Promise<unknown>) => {
      const gateway = await test.connect(GATEWAY);
      send(gateway).catch(() => {}); // no response arrives
      gateway.link.end();
      await until(() => test.broker.connectionCount === 0);
      await test.idle();
      return test.broker.stats.subscriptions;
    };
    expect(await countAfter((gateway) => gateway.subscribe(topics(3000), { qos: 1 }))).toBe(3000);
    expect(await countAfter((gateway) => gateway.unsubscribe(topics(2999)))).toBe(1);
  });

  it('A large UNSUBSCRIBE takes effect in parts, before the next packet, and is stored', async () => {
    await using test = await TestBroker.start();
    const gateway = await test.connect(GATEWAY);
    await gateway.subscribe(topics(1100), { qos: 1 });
    const unsubscribed = gateway.unsubscribe([...topics(1100).slice(1), 'unknown']);
    gateway.publish({ topicName: 'plant/1099' });
    const counts = new Set<number>();
    for (let turns = 0; turns < 50; turns++, await turn()) counts.add(test.broker.stats.subscriptions);
    expect([...counts]).toEqual([1100, 588, 76, 1]);
    expect((await unsubscribed).reasonCodes).toEqual([...Array(1099).fill(0), 0x11]);
    expect(gateway.pending).toEqual([]);
    await test.kill();
    expect(test.broker.stats.subscriptions).toBe(1);
  });

  it('A large session moves to another broker with its subscriptions, whose filters end with it', async () => {
    const [cluster, a, b, c] = await threeBrokers();
    const first = await cluster.connect(a, durable('gateway'));
    const options = { qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    const subscriptions = topics(1001).map((topicFilter) => ({ topicFilter, ...options }));
    first.link.onSubscribe({ packetId: 1, subscriptions, properties: undefined });
    await cluster.pass(100);
    const [holds, releases] = [
      jest.spyOn(FilterAnnouncer.prototype, 'hold'),
      jest.spyOn(FilterAnnouncer.prototype, 'release'),
    ];
    const gateway = await cluster.connect(b, durable('gateway'));
    (await cluster.connect(c, { clientId: 'p' })).publish('plant/1000', 'one');
    await cluster.pass(100);
    expect(gateway.payloads).toEqual(['one']);
    await cluster.connect(b, { clientId: 'gateway' });
    await cluster.pass(100);
    expect(releases.mock.calls.length).toBe(holds.mock.calls.length + 1001);
    await cluster.close();
  });

  it('Many subscriptions each get their retained message once, unless they end first', async () => {
    await using test = await TestBroker.start();
    await publish(test, topics(), true);
    const gateway = await test.connect({ ...GATEWAY, properties: { ...GATEWAY.properties, receiveMaximum: 50 } });
    await gateway.subscribe(topics(), { qos: 1 });
    await test.idle();
    const seen = messagesOf(gateway);
    await gateway.unsubscribe(topics().slice(50, 100));
    for (const { packetId } of seen) gateway.puback(packetId);
    while (seen.length < COUNT - 50) {
      const message = await gateway.receive('publish');
      seen.push(message);
      gateway.puback(message.packetId);
    }
    expect(seen.map(({ topicName }) => topicName)).toEqual(topics().toSpliced(50, 50));
  });

  it('The client list estimates the queues for which its time budget is too short', async () => {
    await using test = await TestBroker.start();
    for (const clientId of ['a', 'b']) {
      const client = await test.connect({ ...GATEWAY, clientId });
      await client.subscribe(topics(20), { qos: 1 });
      await client.disconnect();
    }
    await test.idle();
    await publish(test, topics(20));
    const now = test.clock.now.bind(test.clock);
    let reads = 0;
    test.clock.now = () => now() + 10 * reads++;
    const { clients } = await test.broker.admin.clients({ countMs: 5 });
    test.clock.now = now;
    expect(clients).toMatchObject(Array(2).fill({ waiting: 20, isWaitingExact: false }));
  });
});
