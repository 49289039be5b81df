// MQTT rules that the engine implements, one per test.

import { describe, expect, it } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';
import { type Received, ScriptedClient } from '../support/scripted-client.js';

const run = useEngine();

/** Creates a publisher, and a subscriber of `a` that does not acknowledge automatically. */
async function pair(qos: 0 | 1 | 2, more: Parameters<typeof durable>[1] = {}) {
  const publisher = await run.connect({ clientId: 'publisher' });
  const subscriber = await run.connect(durable('subscriber', { acks: 'manual', ...more }));
  subscriber.subscribe('a', { qos });
  await settle();
  return { publisher, subscriber };
}

const idOf = (message: Received | undefined): number => message?.packetId ?? 0;

describe('sessions', () => {
  // [MQTT-3.1.2-4] [MQTT-3.1.4-4] [MQTT-3.2.2-2]
  it('are discarded by a clean start, which returns session present 0', async () => {
    const { subscriber, publisher } = await pair(1);
    publisher.publish('a', 'old');
    await settle();
    await subscriber.drop();
    const clean = await run.connect(durable('subscriber', { cleanStart: true }));
    expect(clean.sessionPresent).toBe(false);
    publisher.publish('a', 'unwanted');
    await settle();
    expect(clean.received).toEqual([]);
  });

  // [MQTT-3.1.2-5] [MQTT-3.1.2-6] [MQTT-3.1.3-2] [MQTT-3.2.2-3]
  it('are resumed without a clean start, and created if none exists', async () => {
    const first = await run.connect(durable('c'));
    expect(first.sessionPresent).toBe(false);
    await first.drop();
    const second = await run.connect(durable('c'));
    expect(second.sessionPresent).toBe(true);
  });

  // [MQTT-4.1.0-1]
  it('without an expiry interval end with their connection', async () => {
    const first = await run.connect({ clientId: 'c', cleanStart: false, expirySeconds: 0 });
    first.subscribe('a');
    await settle();
    await first.drop();
    const second = await run.connect({ clientId: 'c', cleanStart: false, expirySeconds: 0 });
    expect(second.sessionPresent).toBe(false);
    expect(run.engine.stats.subscriptions).toBe(0);
  });

  it('may be ended by DISCONNECT with an expiry interval of 0', async () => {
    const client = await run.connect(durable('c'));
    await client.link.detach({ kind: 'disconnect', keepsWill: false, sessionExpirySeconds: 0 });
    expect(run.engine.stats.sessions).toBe(0);
  });
});

describe('QoS 0', () => {
  // [MQTT-4.3.1-1]
  it('is sent with DUP 0 and no packet id', async () => {
    const { publisher, subscriber } = await pair(0);
    publisher.publish('a', 'm', { qos: 2 });
    await settle();
    expect(subscriber.received).toMatchObject([{ qos: 0, dup: false, packetId: 0 }]);
  });
});

describe('QoS 1', () => {
  // [MQTT-2.2.1-4] [MQTT-4.3.2-1] [MQTT-4.3.2-2] [MQTT-4.3.2-5] [MQTT-4.9.0-1]
  it('uses an unused packet id with DUP 0, holds it until PUBACK, and then releases it', async () => {
    const { publisher, subscriber } = await pair(1, { receiveMaximum: 2 });
    for (const payload of ['1', '2', '3']) publisher.publish('a', payload);
    await settle();
    const [one, two] = subscriber.received;
    expect(subscriber.received.map(({ dup }) => dup)).toEqual([false, false]);
    expect(idOf(one)).not.toBe(idOf(two));
    subscriber.link.onPuback(idOf(one), 0);
    subscriber.link.onPuback(idOf(one), 0); // a second PUBACK has no effect
    await settle();
    expect(subscriber.payloads).toEqual(['1', '2', '3']);
    expect(idOf(subscriber.received[2])).not.toBe(idOf(two));
  });

  // [MQTT-4.4.0-2]
  it('is complete when the client rejects it with PUBACK', async () => {
    const { publisher, subscriber } = await pair(1);
    publisher.publish('a', 'm');
    await settle();
    subscriber.link.onPuback(idOf(subscriber.received[0]), 0x80);
    await subscriber.drop();
    const again = await run.connect(durable('subscriber', { acks: 'manual' }));
    await settle();
    expect(again.received).toEqual([]);
  });
});

describe('QoS 2 to a client', () => {
  // [MQTT-4.3.3-2] [MQTT-4.3.3-4] [MQTT-4.3.3-5] [MQTT-4.3.3-6]
  it('goes PUBLISH, PUBREC, PUBREL, PUBCOMP, and is never published again after PUBREL', async () => {
    const { publisher, subscriber } = await pair(2);
    publisher.publish('a', 'm', { qos: 2 });
    await settle();
    const id = idOf(subscriber.received[0]);
    expect(subscriber.received).toMatchObject([{ qos: 2, dup: false }]);
    expect(subscriber.log).toEqual(['suback 1 0x02']);
    subscriber.link.onPubrec(id, 0);
    await settle();
    subscriber.link.onPubrec(id, 0); // sent again: PUBREL again
    await settle();
    expect(subscriber.log.slice(1)).toEqual([`pubrel ${id} 0x00`, `pubrel ${id} 0x00`]);
    await subscriber.drop();
    const again = await run.connect(durable('subscriber', { acks: 'manual' }));
    await settle();
    expect(again.received).toEqual([]);
    expect(again.log).toEqual([`pubrel ${id} 0x00`]);
    again.link.onPubcomp(id, 0);
    await again.drop();
    const last = await run.connect(durable('subscriber', { acks: 'manual' }));
    await settle();
    expect([last.received, last.log]).toEqual([[], []]);
  });

  // [MQTT-4.3.3-4] [MQTT-4.4.0-2]
  it('ends with a negative PUBREC: no PUBREL, and the packet id is released', async () => {
    const { publisher, subscriber } = await pair(2, { receiveMaximum: 1 });
    publisher.publish('a', 'm1', { qos: 2 });
    publisher.publish('a', 'm2', { qos: 2 });
    await settle();
    subscriber.link.onPubrec(idOf(subscriber.received[0]), 0x83);
    await settle();
    expect(subscriber.payloads).toEqual(['m1', 'm2']);
    expect(subscriber.log).toEqual(['suback 1 0x02']);
  });

  it('responds to a stray PUBREC with "packet identifier not found"', async () => {
    const { subscriber } = await pair(2);
    subscriber.link.onPubrec(77, 0);
    await settle();
    expect(subscriber.log).toEqual(['suback 1 0x02', 'pubrel 77 0x92']);
  });

  // [MQTT-4.3.3-7] [MQTT-4.3.3-13]
  it('is completed although the message expires after it was sent', async () => {
    const { publisher, subscriber } = await pair(2);
    publisher.publish('a', 'm', { qos: 2, properties: { messageExpiryInterval: 5 } });
    await settle();
    await subscriber.drop();
    await run.clock.advanceAndSettle(10_000);
    const again = await run.connect(durable('subscriber', { acks: 'manual' }));
    await settle();
    expect(again.received).toMatchObject([{ payload: 'm', dup: true, packetId: idOf(subscriber.received[0]) }]);
  });
});

describe('QoS 2 from a client', () => {
  // [MQTT-4.3.3-11] [MQTT-4.3.3-12]
  it('is answered with PUBREC and PUBCOMP, and its packet id may be reused only after PUBCOMP', async () => {
    const { publisher, subscriber } = await pair(1);
    const answers = publisher.log;
    publisher.publish('a', 'one', { qos: 2, packetId: 5 });
    publisher.publish('a', 'two', { qos: 2, packetId: 5 });
    await settle();
    expect(answers).toEqual(['pubrec 5 0x00', 'pubcomp 5 0x00']);
    publisher.publish('a', 'three', { qos: 2, packetId: 5 });
    await settle();
    expect(subscriber.payloads).toEqual(['one', 'three']);
  });

  // [MQTT-3.1.2-4] Such a client should not resend it [MQTT-4.4.0-1], but Paho and MQTT.js do.
  it('is a new message when its client resends it in a new session', async () => {
    const subscriber = await run.connect(durable('subscriber'));
    subscriber.subscribe('a', { qos: 2 });
    const device = { clientId: 'device', acks: 'manual' } as const;
    const first = await run.connect(device);
    first.publish('a', 'twice', { qos: 2, packetId: 1 });
    await settle();
    await first.drop();
    const second = await run.connect(device);
    second.publish('a', 'twice', { qos: 2, packetId: 1, dup: true });
    await settle();
    expect(subscriber.payloads).toEqual(['twice', 'twice']);
  });

  // [MQTT-4.3.3-10]
  it.each([
    ['another message', { payload: 'new' }, ['old', 'new']],
    ['another topic', { topic: 'a/b' }, ['old', 'old']],
    ['the same message', {}, ['old']],
    ['another message that is sent again', { payload: 'new', dup: true }, ['old']],
  ])('that has lost its state: %s with an unreleased packet id', async (_, next, payloads) => {
    const subscriber = await run.connect(durable('subscriber'));
    subscriber.subscribe('a/#', { qos: 2 });
    const { topic = 'a', payload = 'old', dup = false } = next as { topic?: string; payload?: string; dup?: boolean };
    const first = await run.connect(durable('device', { acks: 'manual' }));
    first.publish('a', 'old', { qos: 2, packetId: 1 });
    await settle();
    await first.drop();
    const restarted = await run.connect(durable('device', { acks: 'manual' }));
    restarted.publish(topic, payload, { qos: 2, packetId: 1, dup });
    await settle();
    expect([restarted.log, subscriber.payloads]).toEqual([['pubrec 1 0x00'], payloads]);
    await run.killAndRestart();
    const back = await run.connect(durable('device'));
    back.publish(topic, payload, { qos: 2, packetId: 1, dup: true });
    await settle();
    expect(back.log).toEqual(['pubrec 1 0x00', 'pubcomp 1 0x00']);
    const reader = await run.connect(durable('subscriber'));
    expect(reader.payloads).toEqual([]); // it received each one once
  });

  it.each([
    { end: 'was killed', delaySeconds: 0, payload: 'new', dup: false, brings: ['new'] },
    { end: 'left a snapshot', delaySeconds: 0, payload: 'new', dup: false, brings: ['new'] },
    { end: 'left a snapshot', delaySeconds: 0, payload: 'old', dup: true, brings: [] },
    { end: 'left a snapshot', delaySeconds: 5, payload: 'new', dup: false, brings: ['new'] },
  ])(
    'that has lost its state while its broker, which $end, restarted: "$payload" with the packet id of "old", delayed by $delaySeconds s',
    async ({ end, delaySeconds, payload, dup, brings }) => {
      const subscriber = await run.connect(durable('subscriber'));
      subscriber.subscribe('a', { qos: 2 });
      const device = await run.connect(durable('device', { acks: 'manual' }));
      device.publish('a', 'old', { qos: 2, packetId: 1, terms: { delaySeconds } });
      await run.clock.advanceAndSettle(1000 * delaySeconds);
      await settle();
      if (end === 'was killed') await run.killAndRestart();
      else {
        const busy = await run.connect({ clientId: 'busy' });
        for (let i = 0; i < 100; i++) busy.publish('a', 'more', { qos: 2 }); // each adds three session log entries
        await settle();
        await run.engine.close();
        await run.start(ENGINE_OPTIONS);
      }
      expect(subscriber.payloads.filter((one) => one !== 'more')).toEqual(['old']);
      const reader = await run.connect(durable('subscriber'));
      const restarted = await run.connect(durable('device'));
      restarted.publish('a', payload, { qos: 2, packetId: 1, dup });
      await settle();
      expect([restarted.log, reader.payloads]).toEqual([['pubrec 1 0x00', 'pubcomp 1 0x00'], brings]);
    },
  );

  it.each([
    ['is stored', {}],
    ['is delayed', { terms: { delaySeconds: 5 } }],
  ])('that has lost its state: another message with a packet id whose message %s at that moment', async (_, first) => {
    const subscriber = await run.connect(durable('subscriber'));
    subscriber.subscribe('a', { qos: 2 });
    await settle();
    let store = () => {};
    run.storage.appendsWaitFor = new Promise((resolve) => (store = resolve));
    const device = await run.connect(durable('device'));
    device.publish('a', 'old', { qos: 2, packetId: 1, ...first });
    await settle();
    await device.drop();
    const restarted = await run.connect(durable('device'));
    restarted.publish('a', 'new', { qos: 2, packetId: 1 });
    await settle();
    expect(restarted.log).toEqual([]);
    store();
    await settle();
    await run.clock.advanceAndSettle(5000);
    await settle();
    expect([restarted.log, subscriber.payloads.sort()]).toEqual([
      ['pubrec 1 0x00', 'pubcomp 1 0x00'],
      ['new', 'old'],
    ]);
    await run.killAndRestart();
    const reader = await run.connect(durable('subscriber'));
    const back = await run.connect(durable('device'));
    back.publish('a', 'next', { qos: 2, packetId: 1 }); // the id is free: recovery finds neither message under it
    await settle();
    expect([back.log, reader.payloads]).toEqual([['pubrec 1 0x00', 'pubcomp 1 0x00'], ['next']]);
  });

  it('ends the connection of a client that sends PUBREL before PUBREC', async () => {
    const { publisher } = await pair(1);
    publisher.publish('a', 'm', { qos: 2, packetId: 5 });
    publisher.link.onPubrel(5, 0);
    expect(publisher.closedWith).toBe(0x82);
  });

  it.each(['before', 'after'])(
    'is rejected on the next connection only if it was resent there: %s its append fails [MQTT-4.4.0-1]',
    async (when) => {
      const { subscriber } = await pair(1);
      let fail = () => {};
      run.storage.appendsWaitFor = new Promise((_, reject) => {
        fail = () => reject(new StorageError('UNAVAILABLE', 'failure injected by a test'));
      });
      const first = await run.connect(durable('device'));
      first.publish('a', 'm', { qos: 2, packetId: 5 });
      await settle();
      await first.drop();
      const next = await run.connect(durable('device', { resendsUnstored: true }));
      const sendAgain = () => next.publish('a', 'm', { qos: 2, packetId: 5, dup: true });
      if (when === 'before') sendAgain();
      fail();
      await settle();
      run.storage.appendsWaitFor = undefined;
      if (when === 'after') sendAgain();
      await settle();
      const [answers, payloads] =
        when === 'before' ? [['pubrec 5 0x83'], []] : [['pubrec 5 0x00', 'pubcomp 5 0x00'], ['m']];
      expect([next.log, subscriber.payloads]).toEqual([answers, payloads]);
    },
  );

  // [MQTT-4.3.3-9]
  it('may reuse its packet id after a negative PUBREC', async () => {
    const { publisher } = await pair(1);
    publisher.link.onPublish(
      {
        topicName: 'no',
        payload: Buffer.alloc(0),
        qos: 2,
        retain: false,
        dup: false,
        packetId: 9,
        properties: undefined,
      },
      { refusal: 0x87 },
    );
    publisher.publish('a', 'm', { qos: 2, packetId: 9 });
    await settle();
    expect(publisher.log).toEqual(['pubrec 9 0x87', 'pubrec 9 0x00', 'pubcomp 9 0x00']);
  });
});

describe('UNSUBSCRIBE', () => {
  // [MQTT-3.10.4-2] [MQTT-3.10.4-3]
  it('ends new deliveries and lets those in flight complete', async () => {
    const { publisher, subscriber } = await pair(2);
    publisher.publish('a', 'before', { qos: 2 });
    await settle();
    subscriber.unsubscribe('a');
    await settle();
    publisher.publish('a', 'after', { qos: 2 });
    await settle();
    const id = idOf(subscriber.received[0]);
    subscriber.link.onPubrec(id, 0);
    await settle();
    expect(subscriber.payloads).toEqual(['before']);
    expect(subscriber.log).toEqual(['suback 1 0x02', 'unsuback 2 0x00', `pubrel ${id} 0x00`]);
  });

  // [MQTT-2.2.1-6] [MQTT-3.8.4-2] [MQTT-3.8.4-5] [MQTT-3.10.4-4] [MQTT-3.10.4-5] [MQTT-3.10.4-6]
  it('with several filters acts like several requests, answered in one packet', async () => {
    const client = await run.connect({ clientId: 'c' });
    const request = { qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    const subscriptions = ['x', 'y/+', '$share/g/z'].map((topicFilter) => ({ topicFilter, ...request }));
    client.link.onSubscribe({ packetId: 7, subscriptions, properties: undefined });
    await settle();
    expect(run.engine.stats.subscriptions).toBe(3);
    client.link.onUnsubscribe({ packetId: 8, topicFilters: ['y/+', 'none', '$share/g/z'], properties: undefined });
    await settle();
    expect(client.log).toEqual(['suback 7 0x01 0x01 0x01', 'unsuback 8 0x00 0x11 0x00']);
    expect(run.engine.stats.subscriptions).toBe(1);
  });
});

describe('a shared subscription', () => {
  async function group(...names: string[]) {
    const publisher = await run.connect({ clientId: 'publisher' });
    const members = [];
    for (const name of names) members.push(await run.connect(durable(name, { acks: 'manual' })));
    return { publisher, members };
  }

  // [MQTT-4.8.2-3]
  it('respects the QoS that each member was granted', async () => {
    const { publisher, members } = await group('one', 'two');
    members[0]?.subscribe('$share/g/a', { qos: 0 });
    members[1]?.subscribe('$share/g/a', { qos: 1 });
    await settle();
    for (let i = 0; i < 4; i++) publisher.publish('a', `m${i}`, { qos: 2 });
    await settle();
    expect(members.map(({ received }) => received.map(({ qos }) => qos))).toEqual([
      [0, 0],
      [1, 1],
    ]);
  });

  // [MQTT-4.8.2-4] [MQTT-4.8.2-5]
  it('completes QoS 2 with the same member, and with no other member when its session ends', async () => {
    const { publisher, members } = await group('one', 'two');
    const [one, two] = members;
    one?.subscribe('$share/g/a', { qos: 2 });
    await settle();
    publisher.publish('a', 'm', { qos: 2 });
    await settle();
    expect(one?.payloads).toEqual(['m']);
    two?.subscribe('$share/g/a', { qos: 2 });
    await settle();
    await one?.drop();
    await settle();
    expect(two?.payloads).toEqual([]);
    const back = await run.connect(durable('one', { acks: 'manual' }));
    await settle();
    expect(back.received).toMatchObject([{ payload: 'm', dup: true, packetId: idOf(one?.received[0]) }]);
    await back.drop();
    await run.connect(durable('one', { cleanStart: true }));
    await settle();
    expect(two?.payloads).toEqual([]);
  });

  // [MQTT-4.8.2-6]
  it('does not redeliver a message that a member rejected', async () => {
    const { publisher, members } = await group('one', 'two');
    for (const member of members) member.subscribe('$share/g/a', { qos: 1 });
    await settle();
    publisher.publish('a', 'm');
    await settle();
    const holder = members.find(({ received }) => received.length === 1);
    holder?.link.onPuback(idOf(holder.received[0]), 0x80);
    await holder?.drop();
    await settle();
    expect(members.flatMap(({ payloads }) => payloads)).toEqual(['m']);
  });
});

describe('the send quota', () => {
  // [MQTT-3.3.4-10] [MQTT-4.9.0-3] [MQTT-4.9.0-2]
  it('of 0 blocks only QoS 1 and 2 messages', async () => {
    const { publisher, subscriber } = await pair(1, { receiveMaximum: 1 });
    publisher.publish('a', 'm1');
    publisher.publish('a', 'm2');
    await settle();
    expect(subscriber.payloads).toEqual(['m1']);
    publisher.publish('a', 'zero', { qos: 0 });
    subscriber.publish('b', 'own', { qos: 1, packetId: 50 });
    subscriber.subscribe('c');
    await settle();
    expect(subscriber.payloads).toEqual(['m1', 'zero']);
    expect(subscriber.log).toEqual(['suback 1 0x01', 'puback 50 0x10', 'suback 2 0x01']);
  });
});

describe('a repeated subscription', () => {
  // [MQTT-3.8.4-4]
  it('replaces the previous one, and receives the retained messages again', async () => {
    const client = await run.connect({ clientId: 'c' });
    client.publish('r', 'kept', { retain: true });
    client.subscribe('r', { qos: 1 });
    await settle();
    client.subscribe('r', { qos: 0 });
    await settle();
    client.publish('r', 'live');
    await settle();
    expect(client.received.map(({ payload, qos, retain }) => [payload, qos, retain])).toEqual([
      ['kept', 1, true],
      ['kept', 0, true],
      ['live', 0, false],
    ]);
    expect(run.engine.stats.subscriptions).toBe(1);
  });
});

describe('retained messages', () => {
  // [MQTT-3.3.1-5] [MQTT-3.3.1-6] [MQTT-3.3.1-7] [MQTT-3.3.1-8]
  it('are replaced by the next, untouched without RETAIN, and removed by an empty one', async () => {
    const client = await run.connect({ clientId: 'c' });
    const retained = async () => {
      const reader = await run.connect({ clientId: 'reader' });
      reader.subscribe('r');
      await settle();
      await reader.disconnect();
      return reader.payloads;
    };
    client.publish('r', 'one', { retain: true });
    client.publish('r', 'two', { retain: true });
    client.publish('r', 'three');
    await settle();
    expect(await retained()).toEqual(['two']);
    client.publish('r', '');
    await settle();
    expect(await retained()).toEqual(['two']);
    client.publish('r', '', { retain: true });
    await settle();
    expect(await retained()).toEqual([]);
    expect(run.engine.stats.retainedMessages).toBe(0);
  });

  // [MQTT-3.3.2-5]
  it('are not sent after they have expired, and are then removed', async () => {
    const client = await run.connect({ clientId: 'c' });
    client.publish('r', 'm', { retain: true, properties: { messageExpiryInterval: 5 } });
    await settle();
    await run.clock.advanceAndSettle(6000);
    client.subscribe('r');
    await settle();
    expect(client.received).toEqual([]);
    expect(run.engine.stats.retainedMessages).toBe(0);
  });

  it('replace an expired one, even during a SUBSCRIBE', async () => {
    const client = await run.connect({ clientId: 'c' });
    client.publish('r', 'old', { retain: true, properties: { messageExpiryInterval: 5 } });
    await settle();
    await run.clock.advanceAndSettle(6000);
    const early = await run.connect({ clientId: 'early' });
    early.subscribe('r');
    await new Promise<void>((resolve) => process.nextTick(resolve)); // retained messages are read one iteration later
    client.publish('r', 'new', { retain: true });
    await settle();
    const late = await run.connect({ clientId: 'late' });
    late.subscribe('r');
    await settle();
    expect(late.payloads).toEqual(['new']);
  });
});

it.each(['t', '$share/g/t'])('A client that subscribes to %s receives nothing before CONNACK', async (filter) => {
  const before = await run.connect(durable('s'));
  before.subscribe(filter, { qos: 0 });
  await settle();
  await before.drop();
  const back = new ScriptedClient(run.clock, durable('s'));
  const attach = run.engine.attach.bind(run.engine);
  let early: readonly string[] = ['nobody has looked'];
  run.engine.attach = async (request) => {
    const attached = await attach(request);
    void run.engine.publish({ topicName: 't', payload: Buffer.from('early'), qos: 0, retain: false });
    await settle();
    early = [...back.payloads];
    return attached;
  };
  await back.connect(run.engine);
  void run.engine.publish({ topicName: 't', payload: Buffer.from('late'), qos: 0, retain: false });
  await settle();
  expect([early, back.payloads]).toEqual([[], ['late']]);
});
