// Streams store every message of their topics, for replay over MQTT and in-process.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import { startBroker } from '../../src/composition-root/start-broker.js';
import { resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import { PacketType, type QoS } from '../../src/protocol/packets.js';
import type { StreamMessage } from '../../src/publishing/streams/in-process-consumers.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';
import { TroubledStorage } from '../support/troubled-storage.js';

const STREAMS = ['sensors keep=1d sensors/#', 'logs logs/+'];

const start = (options: Partial<Parameters<typeof TestBroker.start>[0]> = {}) =>
  TestBroker.start({ meta: createMemoryMeta(), engine: { streams: STREAMS }, ...options });

const seenBy = (client: TestClient) =>
  client.pending.map((packet) => (packet.type === 'publish' ? `${packet.topicName} ${packet.payload}` : packet.type));

/** Consumes all received packets, and describes them. */
async function drained(client: TestClient): Promise<string[]> {
  const seen = seenBy(client);
  for (const { type } of [...client.pending]) await client.receive(type);
  return seen;
}

const say = (broker: TestBroker, topicName: string, payload: string, qos: QoS = 1) =>
  broker.broker.publish({ topicName, payload: Buffer.from(payload), qos, retain: false });

const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, n) => String(from + n));

describe('A stream policy', () => {
  it.each([
    [['a x/#', 'b x/+'], /overlap/],
    [['a x', 'a y'], /two streams are named a/],
    [['a/b x'], /a name must be/],
    [['a x#'], /does not fill a level/],
    [['a keep=1x x'], /fill a level|cannot be read|keep/],
    [['a store=t/pe x'], /the name of a storage/],
    [['a'], /cannot be read/],
    [['a $share/g/x'], /must not have \$share/],
    [[{ name: 'a', topicFilter: 'x', retentionMs: -1 }], /non-negative integer/],
  ])('%j is rejected', (streams, why) => {
    expect(() => resolveEngineOptions({ streams })).toThrow(why);
  });

  it('can be configured in one line', () => {
    const streams = ['s keep=30d bytes=2GiB a/#', 'm store=memory b/#'];
    expect(resolveEngineOptions({ streams }).streams).toEqual([
      { name: 's', topicFilter: 'a/#', retentionMs: 30 * 86_400_000, retentionBytes: 2 * 2 ** 30, store: 'strict' },
      { name: 'm', topicFilter: 'b/#', retentionMs: 7 * 86_400_000, retentionBytes: 0, store: 'memory' },
    ]);
  });
});

describe('A replay', () => {
  it('reads history and continues with live messages, each once and in order', async () => {
    await using broker = await start();
    const device = await broker.connect();
    for (const n of numbers(0, 300)) device.publish({ topicName: `sensors/${Number(n) % 7}`, payload: n, qos: 0 });
    device.publish({ topicName: 'elsewhere', payload: 'x' });
    await broker.idle();
    const reader = await broker.connect();
    const asked = reader.subscribe('$replay/earliest/sensors/#');
    for (const n of numbers(300, 600)) device.publish({ topicName: `sensors/${Number(n) % 7}`, payload: n, qos: 0 });
    expect((await asked).reasonCodes).toEqual([0]);
    await broker.idle();
    for (const n of numbers(600, 700)) device.publish({ topicName: `sensors/${Number(n) % 7}`, payload: n, qos: 0 });
    await broker.idle();
    expect(reader.pending.map((packet) => (packet.type === 'publish' ? packet.payload.toString() : ''))).toEqual(
      numbers(0, 700),
    );
    expect(broker.broker.stats).toMatchObject({ replays: 1, messagesReplayed: 700 });
  });

  it('neither skips nor repeats messages that are stored while it reads', async () => {
    await using broker = await start();
    await Promise.all(numbers(0, 6000).map((n) => say(broker, 'sensors/1', n, 0))); // read over several iterations
    const reader = await broker.connect();
    const asked = reader.subscribe('$replay/earliest/sensors/#');
    let total = 6000;
    // Publish one every iteration or two, during the whole read and after it.
    while (total < 6060) await say(broker, 'sensors/1', String(total++), 0);
    await asked;
    await broker.idle();
    const payloads = reader.pending.map((packet) => (packet.type === 'publish' ? packet.payload.toString() : ''));
    expect(payloads).toEqual(numbers(0, total));
  });

  it('keeps QoS 1 and 2 within the Receive Maximum, and advances with every acknowledgement', async () => {
    await using broker = await start();
    for (const n of numbers(0, 20)) await say(broker, 'sensors/1', n, Number(n) % 2 === 0 ? 1 : 2);
    const reader = await broker.connect({ properties: { receiveMaximum: 3 } });
    await reader.subscribe('$replay/earliest/sensors/+', { qos: 2 });
    await broker.idle();
    expect(reader.pending).toHaveLength(3);
    for (const n of numbers(20, 30)) await say(broker, 'sensors/1', n);
    const seen: string[] = [];
    for (let unacknowledged = 0; seen.length < 30 || unacknowledged > 0; ) {
      const [next] = reader.pending;
      if (next?.type === 'pubrel') {
        const { packetId } = await reader.receive('pubrel');
        reader.ack(PacketType.pubcomp, packetId);
        unacknowledged--;
      } else {
        const { packetId, qos, payload } = await reader.receive('publish');
        seen.push(payload.toString());
        unacknowledged++;
        expect(unacknowledged).toBeLessThanOrEqual(3);
        if (qos === 1) {
          reader.puback(packetId);
          unacknowledged--;
        } else reader.ack(PacketType.pubrec, packetId);
      }
      await broker.idle();
    }
    expect(seen).toEqual(numbers(0, 30));
    expect(reader.pending).toHaveLength(0);
  });

  it('starts at a time, at an offset that it reported, or at the log end [alone: hours pass]', async () => {
    await using broker = await start();
    await say(broker, 'sensors/1', 'old');
    await broker.advance('1h');
    const noon = broker.clock.wallTime();
    await say(broker, 'sensors/1', 'noon');
    await say(broker, 'sensors/1', 'after');
    const all = await broker.connect();
    await all.subscribe('$replay/earliest/sensors/1');
    await broker.idle();
    const offsets = all.pending.map((packet) => packet.type === 'publish' && packet.properties?.userProperties);
    expect(offsets).toEqual([0, 1, 2].map((n) => [['stream-offset', String(n)]]));
    for (const from of [String(noon), new Date(noon).toISOString(), 'offset-1']) {
      const reader = await broker.connect({ version: 4 });
      await reader.subscribe(`$replay/${from}/sensors/1`);
      await broker.idle();
      expect([from, seenBy(reader)]).toEqual([from, ['sensors/1 noon', 'sensors/1 after']]);
    }
    const later = await broker.connect();
    await later.subscribe(['$replay/offset-99/sensors/1', `$replay/${noon + 1e9}/logs/+`]);
    await later.subscribe('$replay/earliest/sensors/+', { retainHandling: 2 });
    await say(broker, 'sensors/1', 'new');
    await broker.idle();
    expect(seenBy(later)).toEqual(['sensors/1 new', 'sensors/1 new']);
  });

  it('is available only if one stream covers the whole filter: 0x83 and a reason, 0x80 for MQTT 3', async () => {
    await using broker = await start();
    const reader = await broker.connect();
    const suback = await reader.subscribe([
      '$replay/earliest/elsewhere',
      '$replay/earliest/#',
      '$replay/earliest/logs/1',
    ]);
    expect(suback.reasonCodes).toEqual([0x83, 0x83, 0]);
    expect(suback.properties?.reasonString).toContain('no single stream covers');
    const old = await broker.connect({ version: 4 });
    expect((await old.subscribe('$replay/earliest/elsewhere')).reasonCodes).toEqual([0x80]);
    const wrong = [
      '$replay/',
      '$replay/earliest',
      '$replay/newest/logs/1',
      '$replay/-1/logs/1',
      '$replay/2026-13-40T00:00:00Z/logs/1',
    ];
    const inSeconds = await reader.subscribe('$replay/1764000000/logs/1');
    expect(inSeconds).toMatchObject({
      reasonCodes: [0x8f],
      properties: { reasonString: expect.stringContaining('1764000000000') },
    });
    const nested = ['$share/g/$replay/earliest/logs/1', '$replay/earliest/$share/g/logs/1'];
    expect((await reader.subscribe(wrong)).reasonCodes.every((code) => code === 0x8f || code === 0x87)).toBe(true);
    expect((await reader.subscribe(nested)).reasonCodes.every((code) => code === 0x8f || code === 0x87)).toBe(true);
    await using none = await start({ engine: {} });
    const client = await none.connect();
    expect((await client.subscribe('$replay/earliest/logs/1')).reasonCodes).toEqual([0x83]);
  });

  it('needs permission for its filter', async () => {
    await using broker = await start({ auth: { acl: { rules: ['allow subscribe sensors/1', 'allow publish #'] } } });
    await say(broker, 'sensors/2', 'secret');
    const reader = await broker.connect();
    const codes = (
      await reader.subscribe(['$replay/earliest/sensors/1', '$replay/earliest/sensors/2', '$replay/earliest/sensors/#'])
    ).reasonCodes;
    expect(codes).toEqual([0, 0x87, 0]);
    await say(broker, 'sensors/1', 'open');
    await broker.idle();
    expect(reader.take().map((packet) => packet.type === 'publish' && packet.topicName)).toEqual([
      'sensors/1',
      'sensors/1',
    ]); // nothing else from the last filter
  });

  it("skips expired messages, and its client's own messages with No Local", async () => {
    await using broker = await start();
    const device = await broker.connect();
    device.publish({ topicName: 'sensors/1', payload: 'short', properties: { messageExpiryInterval: 5 } });
    device.publish({ topicName: 'sensors/1', payload: 'long', properties: { messageExpiryInterval: 50 } });
    await broker.idle();
    await say(broker, 'sensors/1', 'other');
    await broker.advance('10s');
    const reader = await broker.connect();
    await reader.subscribe('$replay/earliest/sensors/#');
    await device.subscribe('$replay/earliest/sensors/#', { noLocal: true });
    await broker.idle();
    expect(seenBy(reader)).toEqual(['sensors/1 long', 'sensors/1 other']);
    expect(reader.pending[0]).toMatchObject({ properties: { messageExpiryInterval: 40 } });
    expect(seenBy(device)).toEqual(['sensors/1 other']);
  });

  it('waits in the log for a client that does not read: QoS 0 is not dropped, and no other client is slowed', async () => {
    await using broker = await start({ limits: { outboxHighWaterBytes: 16_384 } });
    for (const n of numbers(0, 1000)) await say(broker, 'sensors/1', n.padEnd(1000), 0);
    const reader = await broker.connect();
    reader.link.freeze();
    void reader.subscribe('$replay/earliest/sensors/#').catch(() => {});
    await broker.idle();
    expect(broker.broker.stats.messagesReplayed).toBeLessThan(600); // a page or two
    const other = await broker.connect();
    await other.subscribe('sensors/#');
    await say(broker, 'sensors/1', 'live', 0);
    await broker.idle();
    expect(seenBy(other)).toEqual(['sensors/1 live']);
    reader.link.thaw();
    await broker.idle();
    expect(broker.broker.stats.messagesReplayed).toBe(1001);
    expect(broker.broker.stats.messagesDropped.congested).toBe(0);
  });

  it('restarts with a SUBSCRIBE, continues with Retain Handling 1, and ends with UNSUBSCRIBE', async () => {
    await using broker = await start();
    await say(broker, 'sensors/1', '1');
    const reader = await broker.connect();
    const filter = '$replay/earliest/sensors/#';
    await reader.subscribe(filter);
    await broker.idle();
    expect(await drained(reader)).toEqual(['sensors/1 1']);
    await reader.subscribe(filter, { retainHandling: 1 });
    await broker.idle();
    expect(reader.pending).toHaveLength(0);
    await reader.subscribe(filter);
    await broker.idle();
    expect(await drained(reader)).toEqual(['sensors/1 1']);
    expect((await reader.unsubscribe(filter)).reasonCodes).toEqual([0]);
    await say(broker, 'sensors/1', '2');
    await broker.idle();
    expect(reader.pending).toHaveLength(0);
    expect(broker.broker.stats.replays).toBe(0);
  });

  it.each([
    ['latest', ['2', '3']],
    ['1m', ['2', '3']],
    ['earliest', ['1', '2', '3']],
    ['2001-09-09', ['1', '2', '3']],
  ])('from %s skips no queued message if its client subscribes again [MQTT-3.8.4-4]', async (from, expected) => {
    await using broker = await start();
    const login = {
      clientId: 'reader',
      cleanStart: false,
      properties: { sessionExpiryInterval: 3600, receiveMaximum: 1 },
    };
    const reader = await broker.connect(login);
    const filter = `$replay/${from}/sensors/#`;
    await reader.subscribe(filter, { qos: 1 });
    for (const payload of ['1', '2', '3']) await say(broker, 'sensors/1', payload);
    const first = await reader.receive('publish');
    await broker.advance('2m');
    await reader.subscribe(filter, { qos: 1 });
    reader.puback(first.packetId);
    for (const payload of expected) {
      const next = await reader.receive('publish');
      expect(String(next.payload)).toBe(payload);
      reader.puback(next.packetId);
    }
  });

  it('goes no further back than its retention [alone: hours pass]', async () => {
    await using broker = await start();
    await say(broker, 'sensors/1', 'gone');
    await broker.advance('20h');
    await say(broker, 'sensors/1', 'kept');
    await broker.advance('20h');
    await say(broker, 'sensors/1', 'new');
    await broker.advance('2m');
    const reader = await broker.connect();
    await reader.subscribe('$replay/earliest/sensors/#');
    await broker.idle();
    expect(seenBy(reader)).toEqual(['sensors/1 kept', 'sensors/1 new']);
  });
});

describe('A stream and sessions', () => {
  const fixture = useEngine();
  const options = { ...ENGINE_OPTIONS, streams: STREAMS };

  it('append a message once, and deliver it to persistent sessions across kill -9', async () => {
    await fixture.killAndRestart(options);
    const one = await fixture.connect(durable('one'));
    one.subscribe('sensors/#');
    const publisher = await fixture.connect({ clientId: 'p' });
    publisher.publish('sensors/1', 'a');
    await settle();
    one.breakOff();
    publisher.publish('sensors/1', 'b');
    await settle();
    await fixture.killAndRestart(options);
    const back = await fixture.connect(durable('one'));
    expect(back.payloads).toContain('b');
    expect(fixture.engine.stats.messagesStored).toBe(0);
    const ids = await fixture.disk.listShards('mqtt/default/');
    const ends = await Promise.all(ids.map(async (id) => [id, (await fixture.disk.describeShard(id)).end] as const));
    expect(ends.filter(([id, end]) => end > 0 && /messages|streams/.test(id))).toEqual([
      ['mqtt/default/streams/0-sensors', 2],
    ]);
  });

  it('persist the cursor of a replay: it resends with the same packet id after a disconnect, and resumes after kill -9', async () => {
    await fixture.killAndRestart(options);
    const publisher = await fixture.connect({ clientId: 'p' });
    for (const n of numbers(0, 6)) publisher.publish('sensors/1', n, { qos: 1 });
    await settle();
    const limited = durable('r', { acks: 'manual', receiveMaximum: 2 });
    const reader = await fixture.connect(limited);
    reader.subscribe('$replay/earliest/sensors/#');
    await settle();
    expect(reader.payloads).toEqual(['0', '1']);
    const [first, second] = reader.received;
    reader.link.onPuback(first?.packetId ?? 0, 0);
    await settle();
    expect(reader.payloads).toEqual(['0', '1', '2']);
    await reader.drop();
    const again = await fixture.connect(limited);
    expect(again.received.map(({ payload, dup, packetId }) => [payload, dup, packetId === second?.packetId])).toEqual([
      ['1', true, true],
      ['2', true, false],
    ]);
    again.link.onPuback(again.received[0]?.packetId ?? 0, 0);
    await settle();
    await fixture.clock.advanceAndSettle(1000); // the cursor is committed
    again.breakOff();
    await fixture.killAndRestart(options);
    const third = await fixture.connect(durable('r', { receiveMaximum: 2 }));
    expect(third.payloads).toEqual(['2', '3', '4', '5']);
    await third.disconnect();
    await settle();
    await fixture.killAndRestart(options);
    publisher.breakOff();
    const more = await fixture.connect({ clientId: 'p2' });
    more.publish('sensors/1', '6');
    await settle();
    const fourth = await fixture.connect(durable('r'));
    expect(fourth.payloads).toEqual(['6']);
  });

  it('deliver QoS 0 messages at QoS 1 if the replay requests acknowledgements, so none is lost to a disconnect or a crash', async () => {
    await fixture.killAndRestart(options);
    const limited = durable('r', { acks: 'manual', receiveMaximum: 2 });
    const reader = await fixture.connect(limited);
    reader.subscribe('$replay/latest,acknowledged/sensors/#');
    await settle();
    const publisher = await fixture.connect({ clientId: 'p' });
    for (const n of numbers(0, 5)) publisher.publish('sensors/1', n);
    await settle();
    expect(reader.received.map(({ payload, qos }) => [payload, qos])).toEqual([
      ['0', 1],
      ['1', 1],
    ]);
    reader.breakOff();
    await fixture.killAndRestart(options);
    const again = await fixture.connect(durable('r', { receiveMaximum: 2 }));
    expect(again.payloads).toEqual(['0', '1', '2', '3', '4']);
    await again.disconnect();
  });

  it('resend QoS 2 messages that were in flight when the broker was killed, each once', async () => {
    await fixture.killAndRestart(options);
    const publisher = await fixture.connect({ clientId: 'p' });
    const manual = durable('r', { acks: 'manual', receiveMaximum: 3 });
    const reader = await fixture.connect(manual);
    reader.subscribe('$replay/earliest/sensors/#', { qos: 2 });
    await fixture.clock.advanceAndSettle(1000);
    fixture.storage.commitOffsets = () => new Promise(() => {}); // its cursor stays at the start
    for (const n of numbers(0, 5)) publisher.publish('sensors/1', n, { qos: 2 });
    await settle();
    expect(reader.payloads).toEqual(['0', '1', '2']);
    reader.link.onPubrec(reader.received[0]?.packetId ?? 0, 0);
    await settle();
    reader.breakOff();
    await fixture.killAndRestart(options);
    const back = await fixture.connect(durable('r'));
    await settle();
    expect(back.payloads).toEqual(['1', '2', '3', '4']);
  });

  it('grant no persistent replay whose cursor cannot be stored', async () => {
    await fixture.killAndRestart(options);
    const publisher = await fixture.connect({ clientId: 'p' });
    const reader = await fixture.connect(durable('r'));
    const { commitOffsets, describeShard } = fixture.storage;
    const fail = () => Promise.reject(new StorageError('UNAVAILABLE', 'failure injected by a test'));
    fixture.storage.commitOffsets = fail;
    reader.subscribe('$replay/earliest/sensors/#');
    await settle();
    expect([reader.log, fixture.engine.stats.replays]).toEqual([['suback 1 0x80'], 0]);
    fixture.storage.commitOffsets = commitOffsets;
    reader.subscribe('$replay/earliest/sensors/#');
    await settle();
    publisher.publish('sensors/1', 'a');
    await settle();
    expect(reader.payloads).toEqual(['a']);

    fixture.storage.describeShard = fail; // looks up the new start offset
    reader.subscribe('$replay/earliest/sensors/#');
    await settle();
    fixture.storage.describeShard = describeShard;
    publisher.publish('sensors/1', 'b');
    await fixture.clock.advanceAndSettle(1000);
    expect(reader.log).toContain('suback 3 0x80');
    expect(reader.payloads.at(-1)).toBe('b');
  });

  it('let a replay that cannot restart continue from its cursor, however often its client tries', async () => {
    await fixture.killAndRestart(options);
    const publisher = await fixture.connect({ clientId: 'p' });
    const reader = await fixture.connect(durable('r', { acks: 'manual' }));
    const subscribe = (terms = {}) => reader.subscribe('$replay/earliest/sensors/#', terms);
    subscribe();
    await settle();
    for (const n of numbers(0, 3)) publisher.publish('sensors/1', n);
    await settle();
    for (const { packetId } of reader.received.slice(0, 2)) reader.link.onPuback(packetId, 0);
    await fixture.clock.advanceAndSettle(1000);
    const refuse = () => Promise.reject(new StorageError('UNAVAILABLE', 'failure injected by a test'));
    const { commitOffsets, describeShard } = fixture.storage;
    for (const refused of [{ commitOffsets: refuse }, { describeShard: refuse }]) {
      Object.assign(fixture.storage, refused);
      subscribe();
      publisher.publish('sensors/1', Object.keys(refused).join());
      await settle();
      subscribe();
      await settle();
      Object.assign(fixture.storage, { commitOffsets, describeShard });
    }
    fixture.metaClient.answers = 'refused'; // its cursor is written, but its subscription is not
    subscribe({ identifier: 9 });
    reader.link.onPuback(reader.received[3]?.packetId ?? 0, 0); // its client has capacity meanwhile
    await settle();
    fixture.metaClient.answers = 'given';
    await fixture.clock.advanceAndSettle(1000);
    expect(reader.log.filter((line) => line.endsWith('0x80'))).toHaveLength(5);
    expect(reader.payloads).toEqual(['0', '1', '2', 'commitOffsets', 'describeShard']);
    reader.breakOff();
    await fixture.killAndRestart(options);
    const back = await fixture.connect(durable('r'));
    await settle();
    expect(back.payloads).toEqual(['2', 'commitOffsets', 'describeShard']);
    back.subscribe('$replay/earliest/sensors/#');
    await settle();
    expect(back.payloads.slice(3)).toEqual(['0', '1', '2', 'commitOffsets', 'describeShard']);
  });

  it('keep their slots when streams are added and removed, so that session cursors stay valid', async () => {
    await fixture.killAndRestart(options);
    const one = await fixture.connect(durable('one'));
    one.subscribe('#');
    await settle();
    await one.disconnect();
    const publisher = await fixture.connect({ clientId: 'p' });
    publisher.publish('sensors/1', 'sensor');
    publisher.publish('logs/1', 'log');
    await settle();
    publisher.breakOff();
    await fixture.killAndRestart({ ...ENGINE_OPTIONS, streams: ['other other/#', 'logs logs/+'] });
    const next = await fixture.connect({ clientId: 'p' });
    next.publish('sensors/1', 'sensor again');
    next.publish('other/1', 'other');
    next.publish('logs/1', 'log again');
    await settle();
    const back = await fixture.connect(durable('one'));
    expect([...back.payloads].sort()).toEqual(['log', 'log again', 'other', 'sensor', 'sensor again']);
    expect(await fixture.disk.listShards('mqtt/default/streams/')).toEqual([
      'mqtt/default/streams/0-sensors',
      'mqtt/default/streams/1-logs',
      'mqtt/default/streams/2-other',
    ]);
    // A replay whose stream is no longer configured is kept, because it may have unread messages.
    back.subscribe('$replay/earliest/logs/+');
    await settle();
    back.breakOff();
    await fixture.killAndRestart(ENGINE_OPTIONS);
    expect(fixture.engine.stats.replays).toBe(1);
    // An earlier release stores no former streams. The replay is then dropped with a log line, not an error.
    await fixture.meta.delete({ key: 'mqtt/default/own-streams' });
    await fixture.meta.delete({ key: 'mqtt/default/streams' });
    await fixture.killAndRestart(ENGINE_OPTIONS);
    expect(fixture.engine.stats.replays).toBe(0);
  });
});

describe('consume()', () => {
  async function take(messages: AsyncIterable<StreamMessage>, count: number): Promise<StreamMessage[]> {
    const taken: StreamMessage[] = [];
    for await (const message of messages) if (taken.push(message) === count) break;
    return taken;
  }

  it('reads history, waits for more, and resumes from a position', async () => {
    await using broker = await start();
    for (const n of numbers(0, 600)) await say(broker, `sensors/${Number(n) % 2}`, n, 0);
    const odd = await take(broker.broker.consume('sensors/1', { from: 'earliest' }), 300);
    expect(odd.map(({ payload }) => Number(payload))).toEqual(Array.from({ length: 300 }, (_, n) => 2 * n + 1));
    const last = odd.at(-1) as StreamMessage; // 300 were accepted
    expect(last).toMatchObject({
      position: 599,
      topicName: 'sensors/1',
      qos: 0,
      publishedAtMs: broker.clock.wallTime(),
    });
    const following = take(broker.broker.consume('sensors/#', { from: { position: last.position + 1 } }), 2);
    const latest = take(broker.broker.consume('sensors/#'), 1);
    await broker.idle();
    await say(broker, 'logs/1', 'elsewhere');
    await say(broker, 'sensors/0', 'a');
    await say(broker, 'sensors/1', 'b');
    expect((await following).map(({ payload }) => payload.toString())).toEqual(['a', 'b']);
    expect((await latest)[0]?.payload.toString()).toBe('a');
    const since = await take(broker.broker.consume('sensors/#', { from: new Date(broker.clock.wallTime()) }), 1);
    expect(since[0]?.position).toBe(0); // the clock has not moved
  });

  it('refuses a position beyond the end', async () => {
    await using broker = await start();
    await say(broker, 'sensors/1', 'a');
    const from = (position: number) =>
      take(broker.broker.consume('sensors/#', { from: { position }, until: 'now' }), 1);
    expect(await from(1)).toEqual([]);
    await expect(from(2)).rejects.toMatchObject({ code: 'POSITION_OUT_OF_RANGE' });
  });

  it('ends with its signal, and with the broker', async () => {
    const broker = await start();
    const controller = new AbortController();
    const aborted = take(broker.broker.consume('sensors/#', { signal: controller.signal }), 1);
    const ended = take(broker.broker.consume('sensors/#'), 1);
    await broker.idle();
    controller.abort(new RangeError('enough'));
    await expect(aborted).rejects.toThrow('enough');
    await expect(take(broker.broker.consume('sensors/#', { signal: controller.signal }), 1)).rejects.toThrow('enough');
    await broker.close();
    expect(await ended).toEqual([]);
  });

  it('reports that no stream stores the requested topics', async () => {
    await using broker = await start();
    await expect(take(broker.broker.consume('#'), 1)).rejects.toMatchObject({ code: 'STREAM_NOT_KEPT' });
    await expect(take(broker.broker.consume('$share/g/sensors/1'), 1)).rejects.toMatchObject({
      code: 'TOPIC_FILTER_INVALID',
    });
  });

  it('keeps its positions across a broker restart', async () => {
    const clock = new ManualClock();
    const storage = new MemoryShardStorage({ clock });
    const meta = createMemoryMeta({ clock });
    const options = { engine: { streams: STREAMS }, sysIntervalMs: 0 };
    const first = await startBroker(options, { storage, meta, clock });
    await first.publish({ topicName: 'sensors/1', payload: Buffer.from('x'), qos: 0, retain: false });
    await settle();
    await first.close();
    const second = await startBroker(options, { storage, meta, clock });
    const [message] = await take(second.consume('sensors/#', { from: { position: 0 } }), 1);
    expect(message).toMatchObject({ position: 0, payload: Buffer.from('x') });
    await second.close();
  });
});

it('A replay that has caught up continues after a lost append', async () => {
  const storage = new TroubledStorage({ clock: new ManualClock() });
  await using broker = await start({ storage });
  const reader = await broker.connect();
  await reader.subscribe('$replay/earliest/logs/+', { qos: 0 });
  await say(broker, 'logs/1', 'first');
  Object.assign(storage, { shards: '/streams/', trouble: 'not stored, answer lost' });
  await expect(say(broker, 'logs/1', 'lost')).rejects.toThrow();
  for (const payload of ['second', 'third']) await say(broker, 'logs/1', payload);
  await broker.idle();
  expect(seenBy(reader)).toEqual(['logs/1 first', 'logs/1 second', 'logs/1 third']);
});
