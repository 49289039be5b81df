// Exactly-once delivery at QoS 2 when append responses are lost or appends fail partially.

import { afterEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { PacketType } from '../../src/protocol/packets.js';
import { PUBLISHER_PROPERTY } from '../../src/protocol/worker-protocol.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';
import { type Trouble, TroubledStorage } from '../support/troubled-storage.js';

let broker: TestBroker;
let storage: TroubledStorage;
afterEach(() => broker.close());

const start = async (options: TestBrokerOptions = {}) => {
  storage = new TroubledStorage({ clock: new ManualClock() });
  broker = await TestBroker.start({ ...options, meta: createMemoryMeta(), storage });
};

const durable = (clientId: string, version: 4 | 5 = 5) => ({
  clientId,
  version,
  cleanStart: false,
  ...(version === 5 ? { properties: { sessionExpiryInterval: 1000 } } : {}),
});

/** Our own client gets a reason code for a failure of storage, where others are disconnected. */
const takingRefusals = (clientId: string) => ({
  ...durable(clientId),
  properties: { sessionExpiryInterval: 1000, userProperties: [PUBLISHER_PROPERTY] },
});

/**
 * Consumes and acknowledges the received messages, and returns their payloads. A payload repeats only if it was
 * republished.
 */
function payloads(client: TestClient): string[] {
  return client.take().flatMap((packet) => {
    if (packet.type !== 'publish') return [];
    if (packet.qos > 0) client.puback(packet.packetId);
    return [packet.payload.toString()];
  });
}

async function subscriber(clientId: string, topicFilter = 't'): Promise<TestClient> {
  const client = await broker.connect(durable(clientId));
  await client.subscribe(topicFilter, { qos: 1 });
  return client;
}

/** Sends PUBREL for packet 7, and another message with the same id. */
async function goOn(publisher: TestClient): Promise<void> {
  publisher.ack(PacketType.pubrel, 7);
  await broker.idle();
  publisher.publish({ topicName: 't', payload: 'next', qos: 2, packetId: 7 });
  await broker.idle();
}

const will = { topicName: 't', payload: Buffer.from('gone'), qos: 0, retain: false, properties: undefined } as const;
const once = { topicName: 't', payload: 'once', qos: 2, packetId: 7 } as const;
const versions = [4, 5] as const;
const ends = ['no end', 'an orderly end', 'an orderly end that leaves a snapshot', 'a kill'] as const;

async function endBroker(end: (typeof ends)[number]): Promise<void> {
  if (end === 'an orderly end that leaves a snapshot') {
    await subscriber('slow', 'many');
    const message = { topicName: 'many', payload: Buffer.from('x'), qos: 1, retain: false } as const;
    await Promise.all(Array.from({ length: 1000 }, () => broker.broker.publish(message)));
  }
  if (end === 'a kill') await broker.kill();
  else if (end !== 'no end') await broker.restart();
}

describe('A QoS 2 message whose append got no response', () => {
  const cases = versions.flatMap((version) =>
    (['stored, answer lost', 'stored later, answer lost', 'not stored, answer lost'] as const).flatMap((trouble) =>
      ends.map((end) => ({ version, trouble, end })),
    ),
  );

  it.each(cases)('is published once when its client resends it: $trouble, MQTT $version, $end', async (given) => {
    const { version, trouble, end } = given;
    await start();
    const seen = await subscriber('seen');
    const first = await broker.connect(durable('p', version));
    storage.trouble = trouble;
    first.publish(once);
    await broker.idle();
    storage.trouble = 'none';
    const before = payloads(seen);
    await broker.idle();
    first.link.cut();
    seen.link.cut();
    await broker.idle();
    await endBroker(end);
    const back = await broker.connect(durable('seen'));
    const again = await broker.connect(durable('p', version));
    again.publish({ ...once, dup: true });
    expect(await again.receive('pubrec')).toMatchObject({ packetId: 7, reasonCode: 0 });
    await goOn(again);
    expect([...before, ...payloads(back)]).toEqual(['once', 'next']);
  });

  it.each([
    ['stored, answer lost', 0],
    ['stored later, answer lost', 0],
    ['not stored, answer lost', 0x83],
  ] as const)('is acknowledged according to the actual outcome: %s', async (trouble, reasonCode) => {
    await start();
    const seen = await subscriber('seen');
    const publisher = await broker.connect(takingRefusals('p'));
    storage.trouble = trouble;
    publisher.publish(once);
    expect(await publisher.receive('pubrec')).toMatchObject({ packetId: 7, reasonCode });
    storage.trouble = 'none';
    await broker.idle();
    expect(payloads(seen)).toEqual(reasonCode === 0 ? ['once'] : []);
    await goOn(publisher);
    await broker.kill();
    const again = await broker.connect(durable('p'));
    again.ack(PacketType.pubrel, 7);
    expect(await again.receive('pubcomp')).toMatchObject({ reasonCode: 0 });
    expect(payloads(seen)).toEqual(['next']);
  });

  it('waits while storage cannot be queried, and so do later messages', async () => {
    await start();
    const seen = await subscriber('seen');
    const publisher = await broker.connect(durable('p'));
    Object.assign(storage, { trouble: 'stored, answer lost', reads: 'refused' });
    publisher.publish(once);
    await broker.idle();
    storage.trouble = 'none';
    publisher.publish({ topicName: 't', payload: 'second', qos: 1 });
    publisher.publish({ topicName: 't', payload: 'third', qos: 0 });
    await broker.advance('3s');
    expect([payloads(seen), publisher.take()]).toEqual([[], []]);
    storage.reads = 'answered';
    await broker.advance('1s');
    expect(payloads(seen)).toEqual(['once', 'second', 'third']);
    expect(publisher.take().map(({ type }) => type)).toEqual(['pubrec', 'puback']);
  });

  it('is resolved even if the previous append gets its response later', async () => {
    await start();
    const seen = await subscriber('seen');
    const publisher = await broker.connect(durable('p'));
    let release = () => {};
    storage.held = new Promise((resolve) => {
      release = resolve;
    });
    publisher.publish({ topicName: 't', payload: 'first', qos: 1 });
    await broker.idle();
    storage.trouble = 'not stored, answer lost';
    publisher.publish(once);
    await broker.idle();
    release();
    await broker.idle();
    expect(payloads(seen)).toEqual(['first']);
    expect(publisher.take()).toMatchObject([{ type: 'puback' }, { type: 'disconnect', reasonCode: 0x83 }]);
  });

  it.each([
    ['', undefined],
    [', also when a will follows it', will],
  ])('does not keep the broker from closing%s', async (_, followedBy) => {
    await start();
    await subscriber('seen');
    const publisher = await broker.connect({
      ...durable('p'),
      ...(followedBy === undefined ? {} : { will: followedBy }),
    });
    Object.assign(storage, { trouble: 'stored, answer lost', reads: 'refused' });
    publisher.publish(once);
    await broker.idle();
    await broker.close();
    Object.assign(storage, { trouble: 'none', reads: 'answered' });
    await broker.restart();
    const again = await broker.connect(durable('p'));
    const back = await broker.connect(durable('seen'));
    again.publish({ ...once, dup: true });
    await goOn(again);
    expect(payloads(back)).toEqual(['once', 'next']);
  });
});

describe('Several appends that got no response', () => {
  const loseThree = async (trouble: Trouble, login = durable('p')) => {
    const publisher = await broker.connect(login);
    storage.reads = 'refused';
    const giveUp = storage.fallSilent();
    for (const payload of ['1', '2', '3']) {
      storage.trouble = trouble;
      publisher.publish({ topicName: 't', payload, qos: 1 });
      await broker.idle();
    }
    giveUp();
    await broker.idle();
    return publisher;
  };

  it.each([
    ['stored, answer lost', [0, 0, 0], 4],
    ['stored later, answer lost', [0, 0, 0], 5],
    ['not stored, answer lost', [0x83, 0x83, 0x83], 2],
  ] as const)('share one fence: %s [alone: counts reads]', async (trouble, reasonCodes, records) => {
    await start();
    const seen = await subscriber('seen');
    const publisher = await loseThree(trouble, takingRefusals('p'));
    storage.reads = 'answered';
    await broker.advance('1s');
    expect(publisher.take()).toMatchObject(reasonCodes.map((reasonCode) => ({ type: 'puback', reasonCode })));
    storage.timesRead = 0;
    publisher.publish({ topicName: 't', payload: 'next', qos: 1 });
    await broker.idle();
    expect(storage.timesRead).toBe(0); // no session mistakes the fence for undispatched messages
    expect(payloads(seen)).toEqual([...(reasonCodes[0] === 0 ? ['1', '2', '3'] : []), 'next']);
    const shards = (await storage.listShards()).filter((id) => id.includes('/messages'));
    const ends = await Promise.all(shards.map(async (id) => (await storage.describeShard(id)).end));
    expect(ends.reduce((sum, end) => sum + end, 0)).toBe(records);
  });

  it('are queried once if the broker closes while storage is unavailable [alone: counts queries]', async () => {
    await start();
    await subscriber('seen');
    await loseThree('stored, answer lost');
    storage.asked = 0;
    await broker.close();
    expect(storage.asked).toBe(1);
    storage.reads = 'answered';
    await broker.restart();
  });
});

it.each(['refused', 'closed'] as const)(
  'A QoS 2 message that a shutdown could not resolve, with reads %s, is not republished',
  async (reads) => {
    await start();
    await subscriber('seen');
    const publisher = await broker.connect(durable('p'));
    Object.assign(storage, { trouble: 'stored, answer lost', reads: 'refused' });
    const giveUp = storage.fallSilent();
    publisher.publish(once);
    await broker.idle();
    const behind = Array.from({ length: 1000 }, (_, n) => `${n}`); // enough for a snapshot of the session log
    for (const payload of behind)
      void broker.broker.publish({ topicName: 't', payload: Buffer.from(payload), qos: 1, retain: false });
    await broker.idle();
    giveUp();
    await broker.idle();
    storage.reads = reads;
    await broker.close();
    storage.reads = 'answered';
    await broker.restart();
    const again = await broker.connect(durable('p'));
    again.publish({ ...once, dup: true });
    await goOn(again);
    const back = await broker.connect({ ...durable('seen'), properties: { sessionExpiryInterval: 1000 } });
    const come: string[] = [];
    for (let some = payloads(back); some.length > 0; some = payloads(back)) {
      come.push(...some);
      await broker.idle();
    }
    expect(come).toEqual(['once', ...behind, 'next']);
  },
);

it.each([
  { shards: '/messages', retain: false },
  { shards: '/retained', retain: true },
])('publish() rejects if the storage is closed before the outcome in $shards is known', async ({ shards, retain }) => {
  await start();
  await subscriber('seen');
  Object.assign(storage, { shards, trouble: 'stored, answer lost', reads: 'closed' });
  const outcomes: unknown[] = [];
  for (const payload of ['lost', 'behind it'])
    void broker.broker.publish({ topicName: 't', payload, qos: 1, retain }).catch(({ next }) => outcomes.push(next));
  await broker.idle();
  expect(outcomes).toEqual(['unknown', 'unknown']);
});

describe('A packet sent after a message that turns out not to be stored', () => {
  it.each(versions)('is not stored before it: MQTT %s', async (version) => {
    await start();
    const seen = await subscriber('seen');
    const publisher = await broker.connect(durable('p', version));
    Object.assign(storage, { trouble: 'not stored, answer lost', reads: 'refused' });
    const messages = ['first', 'second'].map((payload, n) => ({ ...once, payload, packetId: 7 + n }));
    for (const message of messages) {
      publisher.publish(message);
      await broker.idle();
    }
    storage.reads = 'answered';
    await broker.advance('1s');
    const answers = publisher.take();
    expect([answers, publisher.isOpen]).toMatchObject([
      version === 5 ? [{ type: 'disconnect', reasonCode: 0x83 }] : [],
      false,
    ]);
    const again = await broker.connect(durable('p', version));
    for (const message of messages) again.publish({ ...message, dup: true });
    await broker.idle();
    expect(payloads(seen)).toEqual(['first', 'second']);
  });
});

describe('While a retained message waits for storage', () => {
  it('other retained messages reach a new subscriber after a second', async () => {
    await start();
    const publisher = await broker.connect();
    publisher.publish({ topicName: 'r/old', payload: 'old', qos: 1, retain: true });
    await broker.idle();
    let release = () => {};
    storage.held = new Promise((resolve) => {
      release = resolve;
    });
    publisher.publish({ topicName: 'r/new', payload: 'new', qos: 1, retain: true });
    const late = await broker.connect();
    await late.subscribe('r/#', { qos: 1 });
    await broker.advance('1s');
    expect(payloads(late)).toEqual(['old']);
    storage.held = undefined;
    release();
  });
});

describe('A QoS 2 message that is stored and could not be retained', () => {
  const cases = versions.flatMap((version) => ends.map((end) => ({ version, end })));

  it.each(cases)('is published once and retained when its client resends it: MQTT $version, $end', async (given) => {
    const { version, end } = given;
    await start();
    const seen = await subscriber('seen');
    const first = await broker.connect(durable('p', version));
    Object.assign(storage, { shards: '/retained', trouble: 'refused' });
    first.publish({ ...once, retain: true });
    await broker.idle();
    expect(first.isOpen).toBe(false);
    expect(first.take().filter(({ type }) => type === 'pubrec')).toEqual([]);
    storage.trouble = 'none';
    const before = payloads(seen);
    await broker.idle();
    await endBroker(end);
    const back = end === 'no end' ? seen : await broker.connect(durable('seen'));
    const again = await broker.connect(durable('p', version));
    again.publish({ ...once, retain: true, dup: true });
    expect(await again.receive('pubrec')).toMatchObject({ packetId: 7, reasonCode: 0 });
    const late = await subscriber('late');
    await broker.idle();
    expect(payloads(late)).toEqual(['once']);
    await goOn(again);
    expect([...before, ...payloads(back)]).toEqual(['once', 'next']);
  });

  it.each(
    (['no end', 'an orderly end', 'a kill'] as const).flatMap((end) => [
      { end, newer: 'nothing', expected: ['second'] },
      { end, newer: 'another', expected: ['another'] },
    ]),
  )('is retained unless a newer one is, even after it was trimmed from its shard: $newer, $end', async (given) => {
    const { end, newer, expected } = given;
    await start({ engine: { trimIntervalMs: 1000 } });
    const publisher = await broker.connect(durable('p'));
    publisher.publish({ topicName: 't', payload: 'before', qos: 1, retain: true });
    await broker.advance('1s');
    Object.assign(storage, { shards: '/retained', trouble: 'refused' });
    const messages = ['first', 'second'].map((payload, n) => ({ ...once, payload, packetId: 7 + n, retain: true }));
    for (const message of messages) publisher.publish(message);
    await broker.idle();
    storage.trouble = 'none';
    await broker.advance('3s');
    const [shard] = (await storage.listShards()).filter((id) => id.includes('/messages'));
    expect(shard && (await storage.describeShard(shard))).toMatchObject({ logStart: 2, end: 2 });
    const other = await broker.connect();
    if (newer !== 'nothing') other.publish({ topicName: 't', payload: newer, qos: 1, retain: true });
    await broker.advance('1s');
    await endBroker(end);
    const again = await broker.connect(durable('p'));
    for (const message of messages) again.publish({ ...message, dup: true });
    await broker.idle();
    expect(again.take()).toMatchObject(messages.map(({ packetId }) => ({ type: 'pubrec', packetId, reasonCode: 0 })));
    const late = await subscriber('late');
    await broker.idle();
    expect(payloads(late)).toEqual(expected);
  });

  it('reaches a connected client once, even if no persistent session subscribes to it', async () => {
    await start();
    const live = await broker.connect();
    await live.subscribe('t', { qos: 1 });
    const first = await broker.connect(durable('p'));
    Object.assign(storage, { shards: '/retained', trouble: 'refused' });
    first.publish({ ...once, retain: true });
    await broker.idle();
    storage.trouble = 'none';
    const again = await broker.connect(durable('p'));
    again.publish({ ...once, retain: true, dup: true });
    expect(await again.receive('pubrec')).toMatchObject({ packetId: 7, reasonCode: 0 });
    await broker.idle();
    expect(payloads(live)).toEqual(['once']);
  });
});

describe('A message whose retained copy is stored after its response was lost', () => {
  it('is acknowledged according to the actual outcome, and is retained', async () => {
    await start();
    const publisher = await broker.connect();
    Object.assign(storage, { shards: '/retained', trouble: 'stored later, answer lost' });
    publisher.publish({ topicName: 't', payload: 'on', qos: 1, retain: true });
    expect(await publisher.receive('puback')).toMatchObject({ reasonCode: 0 });
    const late = await subscriber('late');
    await broker.idle();
    expect(payloads(late)).toEqual(['on']);
  });
});

describe('A retained message that a later one has replaced before it was known to be stored', () => {
  it.each(['one append', 'two appends'])(
    'is not rejected, because a resend would overwrite the later one: %s',
    async (how) => {
      await start();
      const publisher = await broker.connect(durable('p'));
      Object.assign(storage, { shards: '/retained', trouble: 'stored, answer lost', reads: 'refused' });
      publisher.publish({ topicName: 't', payload: 'first', qos: 1, retain: true });
      if (how === 'two appends') await broker.idle();
      publisher.publish({ topicName: 't', payload: 'second', qos: 1, retain: true });
      await broker.idle();
      storage.reads = 'answered';
      await broker.advance('1s');
      const answers = [await publisher.receive('puback'), await publisher.receive('puback')];
      expect(answers.map(({ reasonCode }) => reasonCode)).toEqual([0, 0]);
      const late = await subscriber('late');
      await broker.idle();
      expect(payloads(late)).toEqual(['second']);
    },
  );
});

describe('A retained QoS 2 message that is resent after a restart', () => {
  const on = { ...once, payload: 'on', retain: true };

  /** Publishes a message whose response is lost, and restarts the broker. Later messages are newer. */
  const publishOn = async () => {
    await start();
    await subscriber('away');
    const first = await broker.connect(durable('p'));
    first.faults.next('to-client', 'pubrec', 'drop');
    first.publish(on);
    await broker.idle();
    await broker.restart();
    await broker.advance('1s');
  };

  const retainedNow = async () => {
    const late = await subscriber('late');
    await broker.idle();
    return payloads(late);
  };

  it.each([
    ['off', ['off']],
    ['', []],
  ])('does not overwrite a message retained meanwhile: %j', async (newer, expected) => {
    await publishOn();
    const other = await broker.connect();
    other.publish({ topicName: 't', payload: newer, qos: 1, retain: true });
    await other.receive('puback');
    const again = await broker.connect(durable('p'));
    again.publish({ ...on, dup: true });
    expect(await again.receive('pubrec')).toMatchObject({ reasonCode: 0 });
    expect(await retainedNow()).toEqual(expected);
  });

  it.each([
    ['off', ['off']],
    ['', []],
  ])('does not overwrite a message retained in the same millisecond: %j', async (newer, expected) => {
    await start();
    await subscriber('away');
    const [first, other] = [await broker.connect(durable('p')), await broker.connect()];
    first.faults.next('to-client', 'pubrec', 'drop');
    first.publish(on);
    other.publish({ topicName: 't', payload: newer, qos: 1, retain: true });
    await other.receive('puback');
    await broker.restart();
    const again = await broker.connect(durable('p'));
    again.publish({ ...on, dup: true });
    expect(await again.receive('pubrec')).toMatchObject({ reasonCode: 0 });
    expect(await retainedNow()).toEqual(expected);
  });

  it.each([
    ['off', ['off']],
    ['', []],
  ])('does not overwrite a message that arrives while it waits: %j', async (newer, expected) => {
    await publishOn();
    const [other, again] = [await broker.connect(), await broker.connect(durable('p'))];
    const releaseFirst = broker.holdAppends();
    other.publish({ topicName: 'another', payload: 'x', qos: 1, retain: true });
    await broker.idle();
    again.publish({ ...on, dup: true }); // waits for the pending append
    await broker.idle();
    const releaseNewer = broker.holdAppends();
    other.publish({ topicName: 't', payload: newer, qos: 1, retain: true });
    await broker.idle();
    releaseFirst();
    await broker.idle();
    releaseNewer();
    expect(await again.receive('pubrec')).toMatchObject({ reasonCode: 0 });
    await broker.idle();
    expect(await retainedNow()).toEqual(expected);
  });

  it('is not restored when the newer one has expired', async () => {
    await publishOn();
    const other = await broker.connect();
    const properties = { messageExpiryInterval: 1 };
    other.publish({ topicName: 't', payload: 'off', qos: 1, retain: true, properties });
    await other.receive('puback');
    await broker.advance('2s');
    await other.subscribe('t'); // finds it expired
    const again = await broker.connect(durable('p'));
    again.publish({ ...on, dup: true });
    expect(await again.receive('pubrec')).toMatchObject({ reasonCode: 0 });
    expect(await retainedNow()).toEqual([]);
  });
});

describe('A retained QoS 2 message that was stored after the previous one was rejected, with neither response received', () => {
  const retained = (payload: string, packetId: number, dup = true) => ({
    ...once,
    payload,
    packetId,
    dup,
    retain: true,
  });
  const [second, third] = [retained('second', 8), retained('third', 9, false)];

  const refuseFirst = async () => {
    await start();
    await subscriber('away');
    const publisher = await broker.connect(takingRefusals('p'));
    publisher.faults.next('to-client', 'pubrec', 'drop').next('to-client', 'pubrec', 'drop');
    storage.trouble = 'refused';
    publisher.publish(retained('first', 7, false));
    await broker.idle();
    storage.trouble = 'none';
    return publisher;
  };

  const sendAgain = async (messages: readonly ReturnType<typeof retained>[]) => {
    const publisher = await broker.connect(durable('p'));
    for (const message of messages) publisher.publish(message);
    await broker.idle();
    return publisher;
  };

  const retainedNow = async () => {
    const late = await subscriber('late');
    await broker.idle();
    return payloads(late);
  };

  const cases = [
    { sent: 'both again', messages: [retained('first', 7), second], expected: 'second' },
    { sent: 'both again, the first of which removes', messages: [retained('', 7), second], expected: 'second' },
    { sent: 'both again, and a third', messages: [retained('first', 7), second, third], expected: 'third' },
    { sent: 'a third, and it again', messages: [third, second], expected: 'third' },
  ].flatMap((one) => (['no end', 'a kill'] as const).map((end) => ({ ...one, end })));

  it.each(cases)('stays ordered after it when its client sends $sent: $end', async ({ messages, expected, end }) => {
    const first = await refuseFirst();
    first.publish({ ...second, dup: false });
    await broker.idle();
    first.link.cut();
    await broker.idle();
    await endBroker(end);
    await broker.advance('1s');
    const again = await sendAgain(messages);
    expect(again.take()).toMatchObject(messages.map(({ packetId }) => ({ type: 'pubrec', packetId, reasonCode: 0 })));
    expect(await retainedNow()).toEqual([expected]);
  });

  it('stays ordered after it even while it is still being stored', async () => {
    const first = await refuseFirst();
    let release = () => {};
    storage.held = new Promise((resolve) => {
      release = resolve;
    });
    first.publish({ ...second, dup: false });
    await broker.idle();
    first.link.cut();
    await broker.idle();
    const again = await sendAgain([retained('first', 7), second]);
    expect(again.take()).toEqual([]);
    release();
    await broker.idle();
    expect(again.take()).toMatchObject([
      { packetId: 7, reasonCode: 0 }, // in the order of the resends [MQTT-4.6.0-3]
      { packetId: 8, reasonCode: 0 },
    ]);
    expect(await retainedNow()).toEqual(['second']);
  });
});

it('A will whose append got no response reaches connected subscribers, even after messages that peers stored meanwhile', async () => {
  await start();
  await subscriber('seen');
  const connected = await broker.connect();
  await connected.subscribe('t', { qos: 1 });
  const lost = await broker.connect({ clientId: 'lost', will: { ...will, qos: 1 } });
  storage.trouble = 'stored, answer lost';
  lost.link.cut();
  await broker.idle();
  const publisher = await broker.connect();
  publisher.publish({ topicName: 't', payload: 'later', qos: 1 });
  await broker.advance('10s');
  expect(payloads(connected)).toEqual(['later', 'gone']);
});
