// The origin of a message: who adds it, who passes it on, and what a sink makes of it. site-history.ts adds faults.

import { describe, expect, it } from '@jest/globals';
import type { PublishPacket, UserProperty } from '@robustmq/mqtt-broker/client/internal';
import type { TestBrokerOptions } from '@robustmq/mqtt-broker/testing';
import { formatOrigin, OriginTrust, parseOrigin } from '../src/contract/message-origin.js';
import { type BridgeSettings, type Sink, type SinkMessage, TopicRoutes } from '../src/index.js';
import { TwoBrokers, taken } from './two-brokers.js';

const FAR = formatOrigin('far', '1-7', 5000);
const origin = (text = FAR): UserProperty => ['bridge-origin', text];
const originsOf = ({ properties }: PublishPacket) =>
  (properties?.userProperties ?? []).flatMap(([name, value]) => (name === 'bridge-origin' ? value : []));

describe('the property', () => {
  it.each([0, 1, 36 ** 5, 36 ** 5 + 1, Date.UTC(2027, 0, 10), Date.UTC(2200, 0, 1)])('keeps the time %i', (atMs) => {
    expect(parseOrigin(formatOrigin('a', '0-0', atMs))).toMatchObject({ atMs, isUnique: true });
    expect(parseOrigin(formatOrigin('a', undefined, atMs))).toMatchObject({ atMs, isUnique: false });
  });

  it('has the same format in every release', () => {
    expect(formatOrigin('d6dcbf56', '37-60466177', Date.UTC(2027, 0, 1))).toBe(
      `d6dcbf56-11.100001-${Date.UTC(2027, 0, 1).toString(36)}`,
    );
  });

  it('adds at most 50 bytes, after a million messages a second for a year', () => {
    const text = formatOrigin('d6dcbf56', `1000-${1e6 * 366 * 86_400}`, Date.UTC(2058, 0, 1));
    const [identifier, lengths, longerPacketLengths] = [1, 4, 2];
    expect(identifier + lengths + longerPacketLengths + origin(text).join('').length).toBeLessThanOrEqual(50);
  });

  it.each(['', 'a', 'a-1.2', 'a-1-2', 'a-1.2-', 'a-1.2-zzzzzzzzzz', 'a-1.2--5', 'a-1.2-5\n'])('%j is none', (text) => {
    expect(parseOrigin(text)).toBe(undefined);
  });
});

describe('an MQTT bridge', () => {
  it('sends its own origin in place of any other, unless it trusts the topic', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: [`t/# -> there/\${1}`], trust_origin: ['-t/far/notes', 't/far/#'], path: false });
    const [reader, device] = [await two.cloud.connect(), await two.edge.connect()];
    await reader.subscribe('there/#');
    for (const [topicName, userProperties] of [
      ['t/own', []],
      ['t/own', [origin(), origin()]],
      ['t/far/notes', [origin()]],
      ['t/far/x', [origin('invalid')]],
      ['t/far/x', [origin()]],
    ] as const)
      device.publish({ topicName, payload: '1', qos: 1, properties: { userProperties } });
    await two.idle();
    const sent = taken(reader).map(originsOf);
    const own = [expect.stringMatching(`^edge-\\w+\\.\\w+-${two.clock.wallTime().toString(36)}$`)];
    expect(sent).toEqual([own, own, own, own, [FAR]]);
    expect(new Set(sent.flat()).size).toBe(5);
    expect(two.bridge.originHint).toContain('set trust_origin = ["-t/far/notes", "t/far/#", "t/#"]');
  });

  it('makes no message too large for a subscriber, also when it is resent', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: ['t/#'], path: false });
    const properties = { maximumPacketSize: 100, sessionExpiryInterval: 60 };
    const connect = () => two.cloud.connect({ clientId: 'small', cleanStart: false, properties });
    const reader = await connect();
    await reader.subscribe('t/#', { qos: 1 });
    for (const bytes of [10, 90, 100])
      await two.edge.broker.publish({ topicName: 't/a', payload: 'x'.repeat(bytes), qos: 1 });
    const receivedBy = async (client: typeof reader) => {
      await two.idle();
      return client
        .take()
        .flatMap((one) => (one.type === 'publish' ? [[one.payload.length, originsOf(one).length]] : []));
    };
    const expected = [
      [10, 1],
      [90, 0],
    ];
    expect(await receivedBy(reader)).toEqual(expected);
    expect(await receivedBy(await connect())).toEqual(expected);
  });

  it('gives QoS 0 outside a stream, and a synchronized retained value, only a time', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect();
    await reader.subscribe('t/#');
    await two.edge.broker.publish({ topicName: 't/state', payload: 'on', qos: 0, retain: true });
    const atMs = two.clock.wallTime();
    await two.advance(5000);
    await two.startBridge({ out: ['t/#'] });
    await two.advance(5000);
    await two.edge.broker.publish({ topicName: 't/x', payload: '1', qos: 0 });
    await two.idle();
    const last = new Map(taken(reader).map((packet) => [packet.topicName, originsOf(packet)]));
    expect([...last.values()]).toEqual([atMs, atMs + 10_000].map((ms) => [`edge--${ms.toString(36)}`]));
  });

  it('takes an origin from the remote broker only for a trusted local topic, and adds none', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ in: [`t/# -> here/\${1}`], trust_origin: ['here/far', 't/#'] });
    const [reader, device] = [await two.edge.connect(), await two.cloud.connect()];
    await reader.subscribe('here/#');
    for (const topicName of ['t/far', 't/other'])
      device.publish({ topicName, payload: '1', qos: 1, properties: { userProperties: [origin()] } });
    device.publish({ topicName: 't/far', payload: '1', qos: 1 });
    await two.idle();
    expect(taken(reader).map(originsOf)).toEqual([[FAR], [], []]);
    expect(two.bridge.originHint).toContain('"here/#"]');
  });

  it('resends a dead letter with the origin that it first had', async () => {
    const seen: string[] = [];
    let answer: 'deny' | 'allow' = 'deny';
    const authorizer = {
      mayPublish: (_: unknown, __: string, packet?: Pick<PublishPacket, 'properties'>) => {
        seen.push(...originsOf(packet as PublishPacket));
        return answer;
      },
      maySubscribe: () => 'allow' as const,
    };
    await using two = await TwoBrokers.start({
      edge: { engine: { streams: ['refused $refused/#'] } },
      cloud: { hooks: { authorizer } },
    });
    await two.startBridge({ out: ['t/#'] });
    await two.edge.broker.publish({ topicName: 't/x', payload: '1', qos: 1 });
    await two.advance(5000);
    answer = 'allow';
    await two.bridge.resendDeadLetters();
    await two.advance(5000);
    expect([seen.length, new Set(seen).size, two.bridge.stats.sent]).toEqual([2, 1, 1]);
  });

  it('is not hindered by a hook that replaces the properties', async () => {
    const onPublish = () => ({ properties: { userProperties: [origin()] } });
    await using two = await TwoBrokers.start({ cloud: { hooks: { onPublish } } });
    await two.startBridge({ out: ['t/#'], path: false });
    const reader = await two.cloud.connect();
    await reader.subscribe('t/#');
    await two.edge.broker.publish({ topicName: 't/x', payload: '1', qos: 1 });
    await two.idle();
    expect(taken(reader).map(originsOf)).toEqual([[expect.stringMatching(/^edge-/)]]);
  });
});

describe('a sink', () => {
  type Published = readonly [topicName: string, payload: string, ...userProperties: UserProperty[]];

  /** Returns, for each message, the index of the first one with its id, and the time of its origin. */
  async function deliver(all: readonly Published[], settings: Partial<BridgeSettings>, edge: TestBrokerOptions = {}) {
    await using two = await TwoBrokers.start({ edge });
    const got: SinkMessage[] = [];
    const sink: Sink = { batchMax: 1, write: async (batch) => void got.push(...batch), close: async () => {} };
    await two.startBridge({ url: ['http://target'], out: ['# -> all'], ...settings }, { createSink: () => sink });
    const device = await two.edge.connect();
    for (const [topicName, payload, ...userProperties] of all)
      device.publish({ topicName, payload, qos: 1, properties: { userProperties } });
    await two.advance(1000);
    const ids = got.map(({ id }) => id);
    return {
      firsts: ids.map((id) => ids.indexOf(id)),
      times: got.map(({ originAtMs }) => originAtMs),
      hint: two.bridge.originHint,
      logged: two.logged.filter((line) => line.includes('trust_origin')),
    };
  }

  it('gives one id only to messages with the same origin, topic and payload', async () => {
    const timeOnly = origin(formatOrigin('far', undefined, 6000));
    const all: Published[] = [
      ['far/a', '1', origin()],
      ['far/a', '1', origin()],
      ['far/b', '1', origin()],
      ['far/a', '2', origin()],
      ['far/a', '1', origin(formatOrigin('far', '1-8', 5000))],
      ['far/a', '1', origin(formatOrigin('far', '1-7', 6000))],
      ['far/a', '1', origin(formatOrigin('new', '1-7', 5000))],
      ['far/a', '1', timeOnly],
      ['far/a', '1', timeOnly],
    ];
    expect(await deliver(all, { trust_origin: ['far/#'], max_age: '1m' })).toEqual({
      firsts: [0, 0, 2, 3, 4, 5, 6, 7, 8],
      times: [5000, 5000, 5000, 5000, 5000, 6000, 5000, 6000, 6000],
      hint: undefined,
      logged: [],
    });
  });

  it("prefers a producer's idempotency key", async () => {
    const key: UserProperty = ['robustmq-idempotency-key', 'k'];
    const all: Published[] = [
      ['far/a', '1', key, origin()],
      ['far/a', '1', key, origin(formatOrigin('far', '1-8', 6000))],
    ];
    expect(await deliver(all, { trust_origin: ['far/#'] })).toMatchObject({ firsts: [0, 0], times: [5000, 6000] });
  });

  it('ignores an origin on other topics, and names the line that would trust it', async () => {
    const all: Published[] = [
      ['plant 1/a', '1', origin()],
      ['plant 1/a', '1', origin()],
      ['uns/plant2/a', '1', origin()],
      ['local/a', '1'],
      ['notes/a', '1', origin()],
    ];
    const out = ['uns/plant2/# -> all', '+/a -> all'];
    const { hint = '', ...result } = await deliver(all, { out, trust_origin: ['-notes/#'] });
    expect(result).toEqual({ firsts: [0, 1, 2, 3, 4], times: all.map(() => undefined), logged: [expect.any(String)] });
    const trust_origin = JSON.parse(hint.split('set trust_origin = ')[1] ?? '');
    expect(trust_origin).toEqual(['-notes/#', expect.stringContaining('plant 1/a'), 'uns/plant2/#']);
    expect(await deliver(all, { out, trust_origin })).toMatchObject({ firsts: [0, 0, 2, 3, 4], hint: undefined });
  });
});

it('publishers cannot make a hint grow without a limit', () => {
  const trust = new OriginTrust();
  for (const topic of ['x'.repeat(60_000), '$refused/a/b', ...Array.from({ length: 100 }, (_, n) => `t${n}/a`)])
    trust.onIgnored(topic, { userProperties: [origin()] });
  expect(trust.hint).toMatch(/= \["t0\/#", .*"t7\/#"\]$/);
});

it.each(['a/# -> b', '$share/group/a/#', 'a/#/b'])('trust_origin refuses %s', (line) => {
  expect(() => new OriginTrust([line])).toThrow();
});

it('a route cannot read a user property', () => {
  expect(() => TopicRoutes.of([`a/# -> b/\${property.unit}`])).toThrow('property.unit');
});
