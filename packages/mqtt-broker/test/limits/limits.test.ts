// Tests every row of docs/reference/limits.md: the response in both versions, the counter, and the log line.

import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import type { LimitOptions } from '../../src/api/options/options.js';
import { ReasonCode } from '../../src/index.js';
import { LIMIT_SETTINGS, type LimitName } from '../../src/limits/limit-violation-reporter.js';
import { TokenBucket } from '../../src/limits/token-bucket.js';
import { PINGREQ } from '../../src/protocol/encode.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

const VERSIONS = [4, 5] as const;
const from = (address: string) => ({ peer: { address, port: 1, scope: 'loopback' } as const });

/** Starts a broker and records its log lines about limits. */
async function start(options: Partial<TestBrokerOptions> = {}) {
  const lines: { readonly limit: LimitName; readonly times: number }[] = [];
  const warn = (fields: { limit?: LimitName; times: number }): void => {
    if (fields.limit !== undefined) lines.push({ limit: fields.limit, times: fields.times });
  };
  const logger = { ...nullLogger, warn, child: () => logger };
  const broker = await TestBroker.start({ meta: createMemoryMeta(), logger: logger as never, ...options });
  const expectReached = (limit: LimitName, times: number) => {
    expect(broker.running.limits.countOf(limit)).toBe(times);
    expect(lines.filter((line) => line.limit === limit)[0]).toEqual({ limit, times: 1 });
  };
  return { broker, lines, expectReached, [Symbol.asyncDispose]: () => broker.close() };
}

const withLimits = (limits: LimitOptions) => start({ limits });

describe('docs/reference/limits.md', () => {
  it('has a row for every limit, and no others', async () => {
    const text = await readFile(new URL('../../../../docs/reference/limits.md', import.meta.url), 'utf8');
    const [limits = ''] = text.split('\n## '); // the checks have their own table
    const rows = [...limits.matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name);
    expect(rows.slice(1).toSorted()).toEqual(Object.keys(LIMIT_SETTINGS).toSorted());
  });
});

describe('A limit on', () => {
  it('connections refuses the next client, and admits one after another has left', async () => {
    await using at = await withLimits({ connectionsMax: 1 });
    const first = await at.broker.connect();
    const connacks = [];
    for (const version of VERSIONS) connacks.push((await at.broker.open({ version }).connect()).reasonCode);
    expect(connacks).toEqual([ReasonCode.serverUnavailable, ReasonCode.quotaExceeded]);
    at.expectReached('connections', 2);
    expect(at.broker.broker.connectionCount).toBe(1);
    first.link.cut();
    await at.broker.idle();
    await at.broker.connect();
  });

  it('connections reads the CONNECT of 64 excess clients at a time, for two seconds, and closes the others', async () => {
    await using at = await withLimits({ connectionsMax: 1 });
    await at.broker.connect();
    const turnedAway = Array.from({ length: 65 }, () => at.broker.open());
    await at.broker.idle();
    expect(turnedAway.filter(({ isOpen }) => isOpen)).toHaveLength(64);
    await at.broker.advance('3s');
    await at.broker.advance('3s');
    expect(turnedAway.filter(({ isOpen }) => isOpen)).toHaveLength(0);
    at.expectReached('connections', 65);
  });

  it('the connections of a listener does not affect another listener', async () => {
    const listeners = [
      { kind: 'tcp', host: '127.0.0.1', port: 0, connectionsMax: 1 },
      { kind: 'tcp', host: '127.0.0.1', port: 0 },
    ] as const;
    await using at = await start({ listeners });
    const [narrow, wide] = at.broker.broker.addresses;
    const open = async (port = 0, version = 5) => {
      const socket = connect(port, '127.0.0.1');
      const properties = version === 5 ? '00' : '';
      const rest = `00044d5154540${version}020000${properties}000163`;
      socket.write(Buffer.from(`10${(rest.length / 2).toString(16).padStart(2, '0')}${rest}`, 'hex'));
      const answer = await new Promise<Buffer>((resolve) => socket.once('data', resolve));
      return { socket, reason: answer[3] };
    };
    const clients = [
      await open(narrow?.port),
      await open(narrow?.port, 4),
      await open(narrow?.port),
      await open(wide?.port),
    ];
    expect(clients.map(({ reason }) => reason)).toEqual([0, 3, ReasonCode.quotaExceeded, 0]);
    at.expectReached('listener_connections', 2);
    for (const { socket } of clients) socket.destroy();
  });

  // [attack 29]
  it('the connection rate of a node refuses excess connections', async () => {
    await using at = await withLimits({ connectsPerSecond: 2 });
    const connect = async (version: 4 | 5) =>
      (await at.broker.open({ version, ...from('192.0.2.1') }).connect()).reasonCode;
    expect([await connect(5), await connect(5), await connect(5), await connect(4)]).toEqual([
      0,
      0,
      ReasonCode.connectionRateExceeded,
      ReasonCode.serverUnavailable,
    ]);
    at.expectReached('connect_rate', 2);
    await at.broker.advance('1s');
    expect(await connect(5)).toBe(0);
  });

  it('the connection rate of an address does not affect another address', async () => {
    await using at = await withLimits({ connectsPerSecondPerAddress: 1 });
    const connect = async (address: string, version: 4 | 5 = 5) =>
      (await at.broker.open({ version, ...from(address) }).connect()).reasonCode;
    expect(await connect('192.0.2.1')).toBe(0);
    expect(await connect('192.0.2.1')).toBe(ReasonCode.connectionRateExceeded);
    expect(await connect('192.0.2.1', 4)).toBe(ReasonCode.serverUnavailable);
    expect(await connect('192.0.2.2')).toBe(0);
    at.expectReached('address_connect_rate', 2);
    await at.broker.advance('1s');
    expect(await connect('192.0.2.1')).toBe(0);
  });

  it.each(VERSIONS)('the message rate throttles a client of version %i without loss', async (version) => {
    await using at = await withLimits({ messagesPerSecond: 10 });
    const reader = await at.broker.connect();
    await reader.subscribe('t');
    const writer = await at.broker.connect({ version, keepAlive: 1 });
    for (let i = 0; i < 25; i++) writer.publish({ topicName: 't', payload: String(i) });
    await at.broker.idle();
    const count = () => reader.pending.length;
    expect(count()).toBe(11); // one second's worth, plus the one that exceeded it
    writer.ping();
    await at.broker.idle();
    expect(writer.pending).toEqual([]); // after the unread data
    await at.broker.advance('500ms');
    expect(count()).toBeLessThanOrEqual(17);
    for (let i = 0; i < 10; i++) await at.broker.advance('500ms');
    expect(reader.pending.map((packet) => packet.type === 'publish' && packet.payload.toString())).toEqual(
      Array.from({ length: 25 }, (_, i) => String(i)),
    );
    await writer.receive('pingresp');
    expect(at.broker.running.limits.countOf('message_rate')).toBeGreaterThan(0);
    expect(at.lines[0]).toEqual({ limit: 'message_rate', times: 1 });
  });

  it('the byte rate pauses reading, regardless of the packet type', async () => {
    await using at = await withLimits({ bytesPerSecond: 1024 });
    const client = await at.broker.connect();
    for (let i = 0; i < 4; i++) client.send(Buffer.concat(Array(512).fill(PINGREQ))); // 1,024 bytes in each
    await at.broker.idle();
    const answered = client.pending.length;
    expect(answered).toBeLessThanOrEqual(1024);
    for (let i = 0; i < 8; i++) await at.broker.advance('1s');
    expect(client.pending).toHaveLength(2048);
    expect(at.broker.running.limits.countOf('byte_rate')).toBeGreaterThanOrEqual(3);
  });

  it.each(['slow', 'disconnect'] as const)('the byte rate lets a client disconnect: %s', async (rateExceeded) => {
    await using at = await withLimits({ bytesPerSecond: 1024, rateExceeded });
    const client = await at.broker.connect();
    client.send(Buffer.concat([...Array(2000).fill(PINGREQ), Buffer.from([0xe0, 0])]));
    await client.closed;
    expect(at.broker.running.limits.countOf('byte_rate')).toBe(0);
  });

  it.each(['messagesPerSecond', 'bytesPerSecond'] as const)(
    '%s closes the connection if so configured',
    async (name) => {
      await using at = await withLimits({ [name]: 1024, rateExceeded: 'disconnect' });
      for (const version of VERSIONS) {
        const client = await at.broker.connect({ version });
        for (let i = 0; i < 1030; i++) client.publish({ topicName: 'topic' });
        if (version === 5) expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.messageRateTooHigh);
        await client.closed;
      }
      at.expectReached(name === 'messagesPerSecond' ? 'message_rate' : 'byte_rate', 2);
    },
  );

  it('the packet size closes the connection, and is announced in CONNACK', async () => {
    await using at = await withLimits({ packetBytesMax: 1024 });
    for (const version of VERSIONS) {
      const client = await at.broker.connect({ version });
      if (version === 5) expect(client.connack.properties?.maximumPacketSize).toBe(1024);
      client.publish({ topicName: 't', payload: Buffer.alloc(1024) });
      if (version === 5) expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.packetTooLarge);
      await client.closed;
    }
    at.expectReached('packet_bytes', 2);
  });

  it.each([
    ['100 KB', 2],
    ['2 MB', 40],
  ])('the size of CONNECT is separate, and can be raised: %s', async (_, count) => {
    const pair = ['token', 'x'.repeat(50_000)] as const;
    const large = { properties: { userProperties: Array.from({ length: count }, () => pair) } };
    await using at = await withLimits({});
    await expect(at.broker.connect(large)).rejects.toThrow();
    at.expectReached('packet_bytes', 1);
    await using other = await withLimits({ connectPacketBytesMax: 4_000_000 });
    await other.broker.connect(large);
  });

  it.each([
    ['levels', { topicLevelsMax: 3 }, 'a/b/c/d', 'the topic name has more than 3 levels'],
    ['bytes', { topicBytesMax: 6 }, 'aüüü', 'the topic name is longer than 6 bytes'],
  ])('the %s of a topic rejects names and filters', async (_, engine, topicName, why) => {
    await using at = await start({ engine });
    const client = await at.broker.connect();
    expect((await client.subscribe(topicName)).reasonCodes).toEqual([ReasonCode.topicFilterInvalid]);
    client.publish({ topicName, qos: 1 });
    expect(await client.receive('puback')).toMatchObject({
      reasonCode: ReasonCode.topicNameInvalid,
      properties: { reasonString: why },
    });
    client.publish({ topicName, qos: 2 });
    expect((await client.receive('pubrec')).reasonCode).toBe(ReasonCode.topicNameInvalid);
    client.publish({ topicName });
    const { reasonCode, properties } = await client.receive('disconnect');
    expect([reasonCode, properties?.reasonString]).toEqual([ReasonCode.topicNameInvalid, why]);
    const old = await at.broker.connect({ version: 4 });
    expect((await old.subscribe(topicName)).reasonCodes).toEqual([0x80]);
    old.publish({ topicName, qos: 1 });
    await old.closed;
    at.expectReached('topic', 6);
    await (await at.broker.connect()).subscribe('a/#/b'); // ill-formed input is not a limit violation
    at.expectReached('topic', 6);
  });

  it('subscriptions rejects the next filter', async () => {
    await using at = await start({ engine: { subscriptionsMax: 2 } });
    for (const version of VERSIONS) {
      const client = await at.broker.connect({ version });
      const codes = (await client.subscribe(['a', 'b', 'c'])).reasonCodes;
      expect(codes).toEqual([0, 0, version === 5 ? ReasonCode.quotaExceeded : 0x80]);
      expect((await client.subscribe(['a'])).reasonCodes).toEqual([0]); // it already has that one
    }
    at.expectReached('subscriptions', 2);
  });

  it.each([
    ['messages', { queuedMessagesMax: 2 }],
    ['bytes', { queuedBytesMax: 22 }],
  ])('the %s queued for one client drops messages only for that client', async (_, engine) => {
    await using at = await start({ engine });
    const slow = await at.broker.connect({ properties: { receiveMaximum: 1 } });
    const quick = await at.broker.connect();
    for (const client of [slow, quick]) await client.subscribe('t', { qos: 1 });
    const writer = await at.broker.connect();
    for (let i = 0; i < 5; i++) {
      writer.publish({ topicName: 't', qos: 1, payload: Buffer.alloc(10) });
      await at.broker.advance('1s'); // the writer waits for the slow one, once
      expect((await writer.receive('puback')).reasonCode).toBe(0);
    }
    await at.broker.idle();
    expect(quick.pending).toHaveLength(5);
    const got = [];
    for (let i = 0; i < 3; i++) {
      const { packetId } = await slow.receive('publish');
      got.push(packetId);
      slow.puback(packetId);
    }
    await at.broker.idle();
    expect([got.length, slow.pending.length]).toEqual([3, 0]); // one in flight, two queued
    at.expectReached('queue', 2);
  });

  it('the bytes queued for a client that does not read disconnects it', async () => {
    await using at = await withLimits({ outboxHighWaterBytes: 1024, outboxBytesMax: 2048 });
    const client = await at.broker.connect();
    client.link.freeze();
    for (let i = 0; i < 2000; i++) client.ping();
    client.publish({ topicName: 't', qos: 1 });
    await client.subscribe(Array.from({ length: 900 }, (_, i) => `${i}`)).catch(() => {});
    await at.broker.idle();
    expect(client.isOpen).toBe(false);
    at.expectReached('unread', 1);
  });

  it('the age of messages reports what a session has lost', async () => {
    await using at = await start({ engine: { messageShards: 1 } });
    const durable = { clientId: 'd', cleanStart: false, properties: { sessionExpiryInterval: 100 } };
    const first = await at.broker.connect(durable);
    await first.subscribe('t', { qos: 1 });
    first.link.cut();
    const writer = await at.broker.connect();
    for (let i = 0; i < 5; i++) writer.publish({ topicName: 't', qos: 1, payload: `${i}` });
    await at.broker.idle();
    const { storage } = at.broker;
    await storage.trim(parseShardId('mqtt/default/messages/0'), 3 as Offset); // as retention does
    const second = await at.broker.connect(durable);
    await at.broker.idle();
    expect(second.pending).toMatchObject([{ payload: Buffer.from('3') }, { payload: Buffer.from('4') }]);
    at.expectReached('retention', 1);
  });

  it.each([
    ['count', { retainedMessagesMax: 1 }],
    ['bytes', { retainedBytesMax: 80 }],
  ])('the %s of retained messages stores no further ones', async (_, engine) => {
    await using at = await start({ engine });
    const client = await at.broker.connect();
    const old = await at.broker.connect({ version: 4 });
    const retain = { retain: true, qos: 1, payload: Buffer.alloc(10) } as const;
    client.publish({ topicName: 'a', ...retain });
    expect((await client.receive('puback')).reasonCode).toBe(0);
    const more = { ...retain, payload: Buffer.alloc(60) };
    client.publish({ topicName: 'b', ...more });
    expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.quotaExceeded);
    old.publish({ topicName: 'b', ...more });
    await old.closed;
    expect(old.pending).toEqual([]);
    await client.subscribe('#');
    expect((await client.receive('publish')).topicName).toBe('a');
    await at.broker.idle();
    expect(client.pending).toEqual([]);
    at.expectReached('retained', 2);
  });

  async function retainedIn(broker: TestBroker): Promise<string[]> {
    const late = await broker.connect();
    await late.subscribe('#');
    await broker.idle();
    return late.take().map((packet) => (packet.type === 'publish' ? `${packet.payload}`.trim() : packet.type));
  }

  it.each([0, 1, 2] as const)(
    'retained messages erases no value, and lets a small update pass, at QoS %i',
    async (qos) => {
      await using at = await start({ engine: { retainedBytesMax: 80 } });
      const retain = async (payload: string) => {
        const client = await at.broker.connect({ version: 4 });
        client.publish({ topicName: 'a', payload, retain: true, qos });
        await at.broker.idle();
        return [client.isOpen, ...(await retainedIn(at.broker))];
      };
      expect(await retain('first'.padEnd(40))).toEqual([true, 'first']);
      expect(await retain('grown'.padEnd(296))).toEqual([true, 'grown']);
      expect(await retain('too large'.padEnd(1000))).toEqual([qos === 0, 'grown']);
      at.expectReached('retained', 1);
    },
  );

  it('retained messages closes an MQTT 3 connection after the earlier acknowledgements, and stores nothing later', async () => {
    await using at = await start({ engine: { retainedMessagesMax: 1 } });
    await at.broker.broker.publish({ topicName: 'a', payload: 'old', qos: 1, retain: true });
    const client = await at.broker.connect({ version: 4 });
    const release = at.broker.holdAppends();
    const messages = [
      ['a', 'earlier'],
      ['b', 'refused'],
      ['a', 'later'],
    ] as const;
    for (const [topicName, payload] of messages) client.publish({ topicName, payload, retain: true, qos: 1 });
    await at.broker.idle();
    release();
    await client.closed;
    expect(client.pending).toMatchObject([{ type: 'puback', packetId: 1 }]);
    expect(await retainedIn(at.broker)).toEqual(['earlier']);
  });

  it('retained messages closes 50 MQTT 3 connections a second, because each returns at once', async () => {
    await using at = await start({ engine: { retainedMessagesMax: 0 } });
    const devices = await Promise.all(Array.from({ length: 20 }, () => at.broker.connect({ version: 4 })));
    for (const device of devices) device.publish({ topicName: 'a', payload: 'x', retain: true, qos: 1 });
    const closedAfter = async (ms: number) => {
      await at.broker.idle();
      await at.broker.advance(ms);
      return devices.filter(({ isOpen }) => !isOpen).length;
    };
    expect([await closedAfter(0), await closedAfter(100), await closedAfter(300)]).toEqual([1, 6, 20]);
  });

  it("retained messages refuses an application's message, and records a will, which is only delivered", async () => {
    await using at = await start({ engine: { retainedBytesMax: 80 } });
    const { broker } = at.broker;
    const message = { topicName: 'a', payload: Buffer.from('large'.padEnd(1000)), qos: 1, retain: true } as const;
    await broker.publish({ ...message, payload: 'old' });
    await expect(broker.publish(message)).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
    const monitor = await at.broker.connect();
    await monitor.subscribe('a', { retainHandling: 2 });
    (await at.broker.connect({ will: { ...message, properties: undefined } })).link.cut();
    expect((await monitor.receive('publish')).payload).toEqual(message.payload);
    expect([await retainedIn(at.broker), broker.stats.messagesDiscarded.queueFull]).toEqual([['old'], 1]);
  });

  // [attack 52]
  it('any resource logs one line in ten seconds, with a count', async () => {
    await using at = await start({ engine: { subscriptionsMax: 1 } });
    const client = await at.broker.connect();
    await client.subscribe(['a', 'b', 'c', 'd']);
    await at.broker.advance('11s');
    await client.subscribe('e');
    expect(at.lines.map(({ times }) => times)).toEqual([1, 3]);
  });

  it('a rate is rejected if it is not a number', async () => {
    for (const limits of [{ messagesPerSecond: -1 }, { bytesPerSecond: 10 }, { connectsPerSecond: 0.5 }]) {
      await expect(withLimits(limits)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    }
  });
});

describe('A token bucket', () => {
  it('holds one second of tokens, refills over time, and pays off a debt by waiting', () => {
    const clock = new ManualClock();
    const bucket = new TokenBucket(10, clock.now());
    for (let i = 0; i < 10; i++) expect(bucket.take(clock.now())).toBe('taken');
    expect(bucket.take(clock.now())).toBe('empty');
    clock.advance(100);
    expect([bucket.take(clock.now()), bucket.take(clock.now())]).toEqual(['taken', 'empty']);
    expect(bucket.charge(5, clock.now())).toBe(500);
    clock.advance(500);
    expect([bucket.charge(0, clock.now()), bucket.isFull(clock.now())]).toEqual([0, false]);
    clock.advance(60_000);
    expect([bucket.isFull(clock.now()), bucket.charge(11, clock.now())]).toEqual([true, 100]);
  });
});
