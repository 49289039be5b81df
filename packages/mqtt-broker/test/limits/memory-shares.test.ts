// The limits that follow from the node's memory: each refuses the careless clients, and leaves room for the others.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { LiveTopicCounters } from '../../src/diagnostics/live-topic-counters.js';
import { topicsBelow } from '../../src/diagnostics/topic-tree-node.js';
import { ReasonCode } from '../../src/index.js';
import { memorySharesOf } from '../../src/limits/memory-shares.js';
import { PacketType } from '../../src/protocol/packets.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const persistent = (clientId: string) => ({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 600 } });
const numbered = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));

/** Returns a function that starts brokers on the same data. */
function installation() {
  const clock = new ManualClock();
  const stores = { meta: createMemoryMeta({ clock }), storage: new MemoryShardStorage({ clock }) };
  return (memoryLimitBytes: number, engine = {}) => TestBroker.start({ clock, ...stores, memoryLimitBytes, engine });
}

it('gives the shares that the manual states', () => {
  expect(memorySharesOf(512 * MiB)).toMatchObject({ retainedBytes: 128 * MiB, unreleasedPackets: 262_144 });
  expect(memorySharesOf(2560 * MiB)).toMatchObject({ subscriptionBytes: 512 * MiB, offlineIndexBytes: 64 * MiB });
});

describe('Retained messages', () => {
  const picture = (name: string, kib: number) => Buffer.from(name.padEnd(kib * KiB, '.'));
  async function retain(client: TestClient, topicName: string, payload: Buffer) {
    client.publish({ topicName, payload, qos: 1, retain: true });
    return (await client.receive('puback')).reasonCode === 0;
  }

  it('count their overhead against the share, unless a size is set', async () => {
    const accepted = async (engine: object) => {
      await using broker = await installation()(MiB, engine); // a share of 128 KiB
      const client = await broker.connect();
      let count = 0;
      while (count < 400 && (await retain(client, `t${count}`, Buffer.from('1')))) count++;
      return count;
    };
    expect(await accepted({})).toBeLessThan(200);
    expect(await accepted({ retainedBytesMax: MiB })).toBe(400);
  });

  it('above the share open whole, and can be replaced by larger ones and deleted', async () => {
    const start = installation();
    const names = numbered(5, (i) => `camera/${i}`);
    {
      await using large = await start(4096 * MiB);
      const camera = await large.connect();
      for (const name of names) expect(await retain(camera, name, picture(name, 100))).toBe(true);
    }
    await using small = await start(MiB);
    const [camera, viewer] = [await small.connect(), await small.connect()];
    expect(await retain(camera, 'camera/0', picture('newer', 120))).toBe(true);
    expect(await retain(camera, 'other', picture('other', 1))).toBe(false);
    await viewer.subscribe('#');
    const received = [];
    for (const _ of names) received.push((await viewer.receive('publish')).payload.toString());
    const expected = [picture('newer', 120), ...names.slice(1).map((name) => picture(name, 100))];
    expect(received.toSorted()).toEqual(expected.map(String).toSorted());
    for (const name of names) await retain(camera, name, Buffer.alloc(0));
    expect(await retain(camera, 'other', picture('other', 1))).toBe(true);
  });

  it('cannot outgrow the share by replacing small ones', async () => {
    await using broker = await installation()(8 * MiB); // a share of 1 MiB
    const camera = await broker.connect();
    const names = numbered(30, (i) => `camera/${i}`);
    for (const name of names) await retain(camera, name, Buffer.from('online'));
    let accepted = 0;
    for (const name of names) if (await retain(camera, name, picture(name, 100))) accepted++;
    expect(accepted).toBe(16);
    expect(await retain(camera, 'camera/0', picture('newer', 150))).toBe(true);
    expect(await retain(camera, 'camera/29', Buffer.from('offline'))).toBe(true);
  });

  it.each([0, 1] as const)('at the limit deliver and record a will at QoS %d', async (qos) => {
    await using broker = await installation()(MiB);
    const client = await broker.connect();
    await retain(client, 'full', picture('full', 200));
    await client.subscribe('status');
    const will = { topicName: 'status', payload: Buffer.from('gone'), qos, retain: true, properties: undefined };
    (await broker.connect({ will })).link.cut();
    expect((await client.receive('publish')).payload).toEqual(will.payload);
    expect(broker.broker.stats.messagesDiscarded.queueFull).toBe(1);
  });
});

describe('Subscriptions', () => {
  const ordinary = (name: string, count: number) => numbered(count, (i) => `${name}/${i}/state`);
  const granted = async (client: TestClient, filters: string[]) =>
    (await client.subscribe(filters)).reasonCodes.filter((code) => code !== ReasonCode.quotaExceeded).length;

  it('count their levels, leave room for smaller clients, and free what they took', async () => {
    await using broker = await installation()(40 * MiB); // a share of 8 MiB
    const deep = numbered(900, (i) => `${i}${'/a'.repeat(248)}/#`);
    const careless = await broker.connect();
    const held = await granted(careless, deep);
    expect(held).toBeLessThan(200);
    expect(await granted(await broker.connect(), ordinary('home', 2000))).toBe(2000);
    expect(await granted(await broker.connect(), ordinary('second', 2000))).toBeLessThan(2000);
    expect(await granted(await broker.connect(), ordinary('device', 20))).toBe(20);
    await careless.unsubscribe(deep);
    expect(await granted(await broker.connect(), ordinary('third', 1000))).toBe(1000);
    expect(broker.running.limits.countOf('node_subscriptions')).toBeGreaterThan(0);
  });

  it('fit at 100,000 for each 512 MiB, if a backend has one without wildcards for each device', async () => {
    await using broker = await installation()((512 * MiB) / 20);
    const filters = numbered(5000, (i) => `tenant/acme/devices/dev-${90_000 + i}/telemetry`);
    expect(await granted(await broker.connect(), filters)).toBe(filters.length);
  });

  it('above the share are restored and renewed, and a set limit replaces the share', async () => {
    const start = installation();
    const filters = ordinary('gateway', 500);
    {
      await using large = await start(MiB, { subscriptionsNodeMax: 10 });
      expect(await granted(await large.connect(persistent('gateway')), filters)).toBe(500);
    }
    await using small = await start(MiB);
    const gateway = await small.connect(persistent('gateway'));
    await small.broker.publish({ topicName: 'gateway/499/state', payload: 'last', qos: 0 });
    expect((await gateway.receive('publish')).payload.toString()).toBe('last');
    expect([await granted(gateway, filters), await granted(gateway, ['more'])]).toEqual([500, 0]);
  });
});

describe('QoS 2 packets without PUBREL', () => {
  /** Returns how many got a PUBREC before the connection was closed. */
  async function publishUnreleased(broker: TestBroker, client: TestClient, count: number) {
    for (let sent = 0; sent < count && client.isOpen; sent += 10) {
      for (let i = 0; i < 10; i++) client.publish({ topicName: 'meter', payload: `${sent + i}`, qos: 2 });
      await broker.idle();
    }
    return client.take().filter(({ type }) => type === 'pubrec').length;
  }

  it.each([
    ['persistent', false],
    ['clean', true],
  ])('of a %s MQTT 3 client are limited, and free their memory with the session', async (_, cleanStart) => {
    await using broker = await installation()(10 * MiB); // 5,120 packets
    const connect = (fresh: boolean) => broker.connect({ clientId: 'meter', version: 4, cleanStart: fresh });
    const meter = await connect(cleanStart);
    const accepted = await publishUnreleased(broker, meter, 4000);
    expect([accepted > 1280, accepted < 2400, meter.isOpen]).toEqual([true, true, false]);
    expect(broker.running.limits.countOf('unreleased')).toBe(1);
    expect(await publishUnreleased(broker, await connect(true), 1200)).toBe(1200);
  });

  it('of a fleet are limited, also across restarts, while a client that releases its packets is served', async () => {
    await using broker = await installation()(10 * MiB);
    await (await broker.connect(persistent('archive'))).subscribe('meter', { qos: 2 });
    let total = 0;
    for (let device = 0; device < 8; device++) {
      if (device % 2 === 1) await broker.kill();
      total += await publishUnreleased(broker, await broker.connect(persistent(`meter-${device}`)), 1000);
    }
    expect(total).toBeGreaterThan(3840);
    expect(total).toBeLessThan(5120);
    const healthy = await broker.connect();
    for (let round = 0; round < 5; round++) {
      const ids = numbered(20, (i) => healthy.publish({ topicName: 'other', payload: `${round}/${i}`, qos: 2 }));
      for (const id of ids) expect(await healthy.receive('pubrec')).toMatchObject({ packetId: id, reasonCode: 0x10 });
      for (const id of ids) healthy.ack(PacketType.pubrel, id);
      for (const _ of ids) await healthy.receive('pubcomp');
    }
  });
});

describe('The live topic tree', () => {
  function treeAfter(messages: { topicName: string; publisherId?: string; properties?: object }[]) {
    const tree = new LiveTopicCounters(new ManualClock(), MiB);
    tree.view();
    const plain = {
      payload: Buffer.from('1'),
      qos: 0,
      retain: false,
      publishedAtMs: 0,
      expiresAtMs: undefined,
    } as const;
    for (const one of messages) tree.count({ ...plain, publisherId: 'p', properties: undefined, ...one }, {});
    const topics = [...topicsBelow(tree.view().counting.root)].flatMap((node) => node.own ?? []);
    tree.close();
    return topics;
  }

  it('counts the levels of its topics', () => {
    expect(treeAfter(numbered(200, (i) => ({ topicName: `${i}${'/'.repeat(100)}` }))).length).toBeLessThan(25);
  });

  it('counts user properties, and keeps those that fit', () => {
    const properties = { userProperties: numbered(20, (i) => [`name${i}`, 'value']) };
    const topics = treeAfter(numbered(900, (i) => ({ topicName: `t/${i}`, properties })));
    const kept = topics.flatMap(({ last }) => last?.properties ?? []);
    expect(kept[0]).toEqual(properties);
    expect(kept.length).toBeLessThan(350);
  });

  it('counts publishers', () => {
    const messages = numbered(16_000, (i) => ({ topicName: `t/${i % 1000}`, publisherId: `device-${i}` }));
    expect(treeAfter(messages).flatMap(({ publishers }) => publishers).length).toBeLessThan(6000);
  });
});

it('forgets large topic aliases beyond their share, until a connection that has some ends', async () => {
  await using broker = await installation()(2 * MiB); // a share of 128 KiB
  const bind = async (characters: number) => {
    const client = await broker.connect();
    for (const topicName of ['x'.repeat(characters), ''])
      client.publish({ topicName, payload: '', properties: { topicAlias: 1 } });
    await broker.idle();
    return client;
  };
  const [first, refused, ordinary] = [await bind(60_000), await bind(60_000), await bind(100)];
  expect([first.isOpen, ordinary.isOpen]).toEqual([true, true]);
  expect(refused.take()).toMatchObject([{ type: 'disconnect', reasonCode: ReasonCode.quotaExceeded }]);
  first.disconnect();
  await broker.idle();
  expect((await bind(60_000)).isOpen).toBe(true);
});
