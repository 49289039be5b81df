// Delivery when several subscriptions of a client match one topic, or one of them changes.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

let broker: TestBroker;

const start = async (options: Partial<TestBrokerOptions> = {}) => {
  broker = await TestBroker.start({ meta: createMemoryMeta(), ...options });
};
afterEach(() => broker.close());

const DURABLE = { clientId: 'x', cleanStart: false, properties: { sessionExpiryInterval: 100 } };

const identified = (identifier: number) => ({ properties: { subscriptionIdentifiers: [identifier] } });

/** Consumes the received messages, and returns their payload, QoS and identifiers. */
function messages(client: TestClient): unknown[] {
  return client
    .take()
    .flatMap((packet) =>
      packet.type === 'publish'
        ? [[packet.payload.toString(), packet.qos, packet.properties?.subscriptionIdentifiers]]
        : [],
    );
}

async function publish(payload: string, fields = {}): Promise<void> {
  const publisher = await broker.connect();
  publisher.publish({ topicName: 't', payload, qos: 1, ...fields });
  await broker.idle();
}

describe('Subscriptions of one client', () => {
  it.each([
    ['t', '$exclusive/t', ReasonCode.grantedQoS0],
    ['$exclusive/t', 't', ReasonCode.quotaExceeded],
  ])('to %s are not replaced by %s, which is refused', async (first, second, ofRival) => {
    await start();
    const [client, rival] = [await broker.connect(), await broker.connect()];
    await client.subscribe(first, { qos: 1, ...identified(1) });
    const { reasonCodes, properties } = await client.subscribe(second, identified(2));
    expect(reasonCodes).toEqual([ReasonCode.implementationSpecificError]);
    expect(properties?.reasonString).toContain(`unsubscribe from ${first} first`);
    expect((await client.unsubscribe(second)).reasonCodes).toEqual([ReasonCode.noSubscriptionExisted]);
    await publish('a');
    expect(messages(client)).toEqual([['a', 1, [1]]]);
    expect((await rival.subscribe('$exclusive/t')).reasonCodes).toEqual([ofRival]);
  });

  it('carry the same identifier as often as they match, live and from the log', async () => {
    await start();
    const first = await broker.connect(DURABLE);
    for (const filter of ['t/#', 't/+']) await first.subscribe(filter, { qos: 1, ...identified(7) });
    await publish('live', { topicName: 't/1' });
    expect(messages(first)).toEqual([['live', 1, [7, 7]]]);
    first.puback(1);
    await broker.idle();
    first.link.cut();
    await publish('from the log', { topicName: 't/1' });
    const second = await broker.connect(DURABLE);
    await broker.idle();
    expect(messages(second)).toEqual([['from the log', 1, [7, 7]]]);
  });

  it('are unchanged if a change cannot be persisted', async () => {
    const meta = createMemoryMeta();
    await start({ meta });
    const client = await broker.connect(DURABLE);
    await client.subscribe('t', { qos: 1, ...identified(1) });
    const { transact } = meta;
    meta.transact = () => Promise.reject(new Error('failure injected by a test'));
    expect((await client.subscribe('t', { qos: 0 })).reasonCodes).toEqual([ReasonCode.unspecifiedError]);
    meta.transact = transact;
    await publish('a');
    expect(messages(client)).toEqual([['a', 1, [1]]]);
  });

  it('are logged if their creation or removal cannot be persisted', async () => {
    const meta = createMemoryMeta();
    const error = jest.fn();
    await start({ meta, logger: { ...nullLogger, error } });
    const client = await broker.connect(DURABLE);
    meta.transact = () => Promise.reject(new Error('failure injected by a test'));
    await client.subscribe('t');
    await expect(client.unsubscribe('t')).rejects.toThrow();
    const fields = { clientId: 'x', error: 'failure injected by a test' };
    expect(error.mock.calls.slice(0, 2)).toEqual([
      [fields, 'a subscription was not stored'],
      [fields, 'the end of a subscription was not stored'],
    ]);
  });

  it.each([3, 4, 5] as const)(
    'end for a client of version %i only when the removal is persisted; until then it retries',
    async (version) => {
      const meta = createMemoryMeta();
      await start({ meta });
      const stays = { ...(version === 5 ? DURABLE : { clientId: 'x', cleanStart: false }), version };
      let client = await broker.connect(stays);
      await client.subscribe('t', { qos: 1 });
      const { transact } = meta;
      meta.transact = () => Promise.reject(new Error('failure injected by a test'));
      const answer = client.unsubscribe('t');
      // A refusal would be untrue, because the subscription has ended in memory.
      await expect(answer).rejects.toThrow(version === 5 ? 'disconnect' : 'the connection was closed');
      meta.transact = transact;
      client = await broker.connect(stays);
      await client.unsubscribe('t');
      await broker.kill();
      expect(broker.broker.stats).toMatchObject({ sessions: 1, subscriptions: 0 });
    },
  );

  /** Blocks the write of the next change. Returns a function that fails it. */
  function holdNextWrite(meta: MemoryMeta): () => void {
    const { transact } = meta;
    let fail = (_error: Error) => {};
    meta.transact = () => {
      meta.transact = transact;
      return new Promise((_, reject) => (fail = reject));
    };
    return () => fail(new Error('failure injected by a test'));
  }

  it("keep the client's later changes if an earlier change cannot be persisted", async () => {
    const meta = createMemoryMeta();
    await start({ meta });
    const client = await broker.connect(DURABLE);
    let fail = holdNextWrite(meta);
    const asked = [client.subscribe('t', { qos: 1, ...identified(1) })];
    await broker.idle();
    asked.push(client.subscribe('t', { qos: 1, ...identified(2) }));
    await broker.idle();
    fail();
    const codes = (await Promise.all(asked)).map(({ reasonCodes }) => reasonCodes);
    expect(codes).toEqual([[ReasonCode.unspecifiedError], [1]]);
    await publish('a');
    expect(messages(client)).toEqual([['a', 1, [2]]]);

    fail = holdNextWrite(meta);
    const changed = client.subscribe('t', { qos: 0 });
    await broker.idle();
    const ended = client.unsubscribe('t');
    await broker.idle();
    fail();
    expect((await changed).reasonCodes).toEqual([ReasonCode.unspecifiedError]);
    expect((await ended).reasonCodes).toEqual([ReasonCode.success]);
    expect(broker.broker.stats).toMatchObject({ subscriptions: 0 });
  });

  it('keep the cursor of a replay if a change cannot be persisted', async () => {
    const meta = createMemoryMeta();
    await start({ meta, engine: { streams: ['s t'] } });
    const client = await broker.connect(DURABLE);
    await client.subscribe('$replay/earliest/t', { qos: 0 });
    await publish('a');
    expect(messages(client)).toEqual([['a', 0, undefined]]);
    const fail = holdNextWrite(meta);
    const changed = client.subscribe('$replay/earliest/t', { qos: 1, retainHandling: 1 });
    await broker.idle();
    fail();
    expect((await changed).reasonCodes).toEqual([ReasonCode.unspecifiedError]);
    await publish('b');
    expect(messages(client)).toEqual([['b', 0, undefined]]);
  });

  it('are not restored from a change that could not be persisted either', async () => {
    const meta = createMemoryMeta();
    await start({ meta });
    const client = await broker.connect(DURABLE);
    await client.subscribe('t', { qos: 1, ...identified(1) });
    const { transact } = meta;
    let fail = (_error: Error) => {};
    const failed = new Promise<never>((_, reject) => (fail = reject));
    meta.transact = () => failed;
    const asked: Promise<unknown>[] = [];
    for (const identifier of [2, 3]) {
      asked.push(client.subscribe('t', { qos: 1, ...identified(identifier) }));
      await broker.idle();
    }
    fail(new Error('failure injected by a test'));
    await Promise.all(asked);
    meta.transact = transact;
    await publish('a');
    expect(messages(client)).toEqual([['a', 1, [1]]]);
  });

  it('end with the session, even if a change to them fails afterwards', async () => {
    const meta = createMemoryMeta();
    await start({ meta });
    const first = await broker.connect(DURABLE);
    await first.subscribe('t', { qos: 1 });
    const { transact } = meta;
    let fail = (_error: Error) => {};
    meta.transact = () => new Promise((_, reject) => (fail = reject));
    void first.subscribe('t', { qos: 0 }).catch(() => {}); // its client does not wait for the response
    await broker.idle();
    meta.transact = transact;
    const again = broker.connect({ clientId: 'x', cleanStart: true });
    await broker.idle();
    fail(new Error('failure injected by a test'));
    await again;
    await broker.idle();
    expect(broker.broker.stats).toMatchObject({ sessions: 1, subscriptions: 0 });
  });

  it('cost no write when they are repeated unchanged', async () => {
    const meta = createMemoryMeta();
    await start({ meta });
    const client = await broker.connect(DURABLE);
    await client.subscribe('t', { qos: 1 });
    const { transact } = meta;
    meta.transact = () => Promise.reject(new Error('failure injected by a test'));
    expect((await client.subscribe('t', { qos: 1 })).reasonCodes).toEqual([1]);
    meta.transact = transact;
  });
});

describe('A broker without QoS 1 and 2', () => {
  // [MQTT-3.2.2-9] [MQTT-3.2.2-10]
  it('announces that, and grants QoS 0 to clients that request more', async () => {
    await start({ engine: { maximumQoS: 0 } });
    const client = await broker.connect();
    expect(client.connack.properties).toMatchObject({ maximumQoS: 0 }); // [MQTT-3.2.2-9]
    expect((await client.subscribe('t', { qos: 2 })).reasonCodes).toEqual([ReasonCode.grantedQoS0]); // [MQTT-3.2.2-10]
  });
});

it("The node's limit counts only the subscriptions above 1,000 of each session", async () => {
  await start({ engine: { subscriptionsNodeMax: 1 } });
  const [first, second] = [await broker.connect(), await broker.connect()];
  const own = Array.from({ length: 1000 }, (_, i) => `own/${i}`);
  expect((await first.subscribe([...own, 'a', 'b'])).reasonCodes.slice(-2)).toEqual([0, ReasonCode.quotaExceeded]);
  expect((await second.subscribe([...own, 'a'])).reasonCodes.slice(-2)).toEqual([0, ReasonCode.quotaExceeded]);
  await first.unsubscribe('a');
  expect((await second.subscribe('a')).reasonCodes).toEqual([0]);
});

describe('An automatic subscription', () => {
  it('is logged if it is refused, because it has no SUBACK', async () => {
    const warn = jest.fn();
    await start({ autoSubscribe: ['a', 'b'], engine: { subscriptionsMax: 1 }, logger: { ...nullLogger, warn } });
    await broker.connect(DURABLE);
    await broker.idle();
    const refused = [{ topicFilter: 'b', reasonCode: '0x97' }];
    expect(warn).toHaveBeenCalledWith({ clientId: 'x', refused }, 'automatic subscriptions were refused');
  });

  it('does not override a subscription that the client created', async () => {
    await start({ autoSubscribe: ['qos=0 t'] });
    const first = await broker.connect(DURABLE);
    await first.subscribe('t', { qos: 1, ...identified(5) });
    first.link.cut();
    const second = await broker.connect(DURABLE);
    await broker.idle();
    second.link.cut();
    await publish('while it was away');
    const third = await broker.connect(DURABLE);
    await broker.idle();
    expect(messages(third)).toEqual([['while it was away', 1, [5]]]);
  });
});

describe('Retained messages', () => {
  // [MQTT-3.10.4-2]
  it('end with the subscription they are sent for', async () => {
    await start();
    for (let i = 0; i < 5; i++) await publish(`${i}`, { topicName: `r/${i}`, retain: true });
    const client = await broker.connect({ properties: { receiveMaximum: 1 } });
    await client.subscribe('r/#', { qos: 1 });
    await broker.idle();
    expect(messages(client)).toHaveLength(1);
    await client.unsubscribe('r/#');
    client.puback(1);
    await broker.idle();
    expect(messages(client)).toEqual([]); // [MQTT-3.10.4-2]
  });

  // [MQTT-3.8.3-3]
  it('of the same client are not sent to a subscription with No Local', async () => {
    await start();
    const client = await broker.connect();
    client.publish({ topicName: 'r', payload: 'mine', retain: true });
    await publish('not mine', { topicName: 'r/1', retain: true });
    await client.subscribe('r/#', { noLocal: true });
    await broker.idle();
    expect(messages(client)).toEqual([['not mine', 0, undefined]]); // [MQTT-3.8.3-3]
  });
});

describe('A refusal', () => {
  it('includes a human-readable reason', async () => {
    await start();
    const client = await broker.connect();
    const suback = await client.subscribe(['a', 'a#']);
    expect(suback.properties?.reasonString).toBe('"a#": # does not fill a level');
    client.publish({ topicName: '$SYS/x', qos: 1 });
    const puback = await client.receive('puback');
    expect(puback).toMatchObject({ reasonCode: ReasonCode.notAuthorized });
    expect(puback.properties?.reasonString).toBe('topics below $SYS are reserved for the broker');
  });
});

it('A client that pings does not time out while a hook is pending [alone: acks are immediate]', async () => {
  let answer: (verdict: 'allow') => void = () => {};
  const onPublish = () =>
    new Promise<'allow'>((resolve) => {
      answer = resolve;
    });
  await start({ hooks: { onPublish } });
  const client = await broker.connect({ keepAlive: 2 });
  client.publish({ topicName: 't', qos: 1 });
  for (let second = 0; second < 4; second++) {
    await broker.advance('1s');
    client.ping();
  }
  answer('allow');
  await broker.advance('1s');
  expect(client.isOpen).toBe(true);
  expect(client.take().map(({ type }) => type)).toEqual(['puback', 'pingresp', 'pingresp', 'pingresp', 'pingresp']);
});

it('A client that reads slowly is not considered dead, but one that does not read is', async () => {
  await start({ limits: { outboxHighWaterBytes: 1024 } });
  const [slow, dead] = [await broker.connect({ keepAlive: 2 }), await broker.connect({ keepAlive: 2 })];
  for (const client of [slow, dead]) {
    await client.subscribe('t');
    client.link.freeze();
  }
  for (let i = 0; i < 10; i++) await publish('x'.repeat(1000), { qos: 0 });
  for (let second = 0; second < 8; second++) {
    slow.link.readSome(1);
    await broker.advance('1s');
  }
  expect(slow.isOpen).toBe(true);
  expect(dead.link.serverState).not.toBe('open');
});
