// Several brokers act as one service, whichever broker a client connects to.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { until } from '@robustmq/stdx/internal/waits';
import { FrameType } from '../../src/cluster/inter-broker-wire-format.js';
import { Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(() => cluster.close());

describe('Messages', () => {
  it.each([0, 1, 2] as const)('of QoS %i reach subscribers on other brokers, and PUBACK follows', async (qos) => {
    const live = await cluster.connect(b, { clientId: 'live' });
    live.subscribe('t/+', { qos: 2 });
    const kept = await cluster.connect(c, durable('kept'));
    kept.subscribe('t/#', { qos: 2 });
    await cluster.pass(50);
    expect([live.log, kept.log]).toEqual([['suback 1 0x02'], ['suback 1 0x02']]);
    const publisher = await cluster.connect(a, { clientId: 'p' });
    for (let n = 0; n < 5; n++) publisher.publish('t/1', `${n}`, { qos });
    await cluster.pass(200);
    for (const client of [live, kept]) expect(client.payloads).toEqual(['0', '1', '2', '3', '4']);
    expect(publisher.log.filter((line) => /puback|pubcomp/.test(line))).toHaveLength(qos === 0 ? 0 : 5);
  });

  it('with the connection state of a bridge reach subscribers on another broker', async () => {
    const topicName = '$SYS/broker/connection/home/state';
    const watcher = await cluster.connect(b, durable('watcher'));
    watcher.subscribe('$SYS/broker/connection/+/state');
    await cluster.pass(50);
    const bridge = await cluster.connect(a, { clientId: 'home', will: { ...will('off'), topicName } });
    bridge.publish(topicName, 'on', { retain: true });
    await cluster.pass(50);
    await cluster.during(bridge.drop());
    await cluster.pass(50);
    expect(watcher.payloads).toEqual(['on', 'off']);
  });

  it('retained on one broker are sent to a new subscription on another', async () => {
    const publisher = await cluster.connect(a, { clientId: 'p' });
    publisher.publish('state/1', 'old', { retain: true });
    publisher.publish('state/1', 'on', { retain: true });
    publisher.publish('state/2', 'gone', { retain: true });
    publisher.publish('state/2', '', { retain: true });
    await cluster.pass(20);
    const reader = await cluster.connect(b, { clientId: 'r' });
    reader.subscribe('state/+');
    await cluster.pass(50);
    expect(reader.received).toMatchObject([{ topic: 'state/1', payload: 'on', retain: true }]);
  });

  it.each(['stays', 'dies'])(
    'retained on one broker are sent even if another broker learns of them late, and %s',
    async (then) => {
      let release = () => {};
      const readsWaitFor = new Promise<void>((resolve) => {
        release = resolve;
      });
      Object.assign(b.storage, { readsWaitFor, readsHeldOf: '/retained' });
      const publisher = await cluster.connect(a, { clientId: 'p' });
      publisher.publish('state/1', 'on', { retain: true });
      await cluster.pass(20);
      const reader = await cluster.connect(b, durable('r'));
      reader.subscribe('state/+');
      await cluster.pass(1500);
      expect(reader.payloads).toEqual([]);
      if (then === 'dies') cluster.kill(b);
      else release();
      const back = then === 'dies' ? await cluster.connect(c, durable('r')) : reader;
      await cluster.pass(1500);
      expect(back.payloads).toEqual(['on']);
    },
  );

  it('stay in order when publishers on all brokers publish to one session', async () => {
    const kept = await cluster.connect(c, durable('kept'));
    kept.subscribe('#');
    await cluster.pass(50);
    const publishers = await Promise.all([a, b, c].map((life, i) => cluster.connect(life, { clientId: `p${i}` })));
    for (let n = 0; n < 10; n++) {
      for (const [i, publisher] of publishers.entries()) publisher.publish(`t/${i}`, `${n}`);
      if (n % 3 === 0) await cluster.pass(5);
    }
    await cluster.pass(300);
    for (const i of publishers.keys()) {
      const own = kept.received.filter(({ topic }) => topic === `t/${i}`).map(({ payload }) => Number(payload));
      expect(own).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    }
  });
});

describe('A client id', () => {
  it('has one connection: the old one gets 0x8E, and the session continues on the other broker', async () => {
    const first = await cluster.connect(a, durable('dev', { acks: 'manual' }));
    first.subscribe('t', { qos: 2 });
    await cluster.pass(50);
    const publisher = await cluster.connect(c, { clientId: 'p' });
    publisher.publish('t', 'one', { qos: 2 });
    publisher.publish('t', 'two', { qos: 1 });
    await cluster.pass(100);
    expect(first.payloads).toEqual(['one', 'two']);
    const second = await cluster.connect(b, durable('dev'));
    await cluster.pass(100);
    expect(first.closedWith).toBe(0x8e);
    expect(second.sessionPresent).toBe(true);
    expect(second.payloads).toEqual(['one', 'two']); // neither was acknowledged
    expect(second.received[0]).toMatchObject({ packetId: first.received[0]?.packetId, dup: true });
    publisher.publish('t', 'three');
    await cluster.pass(100);
    const third = await cluster.connect(c, durable('dev'));
    await cluster.pass(100);
    publisher.publish('t', 'four');
    await cluster.pass(100);
    expect([second.payloads, third.payloads]).toEqual([['one', 'two', 'three'], ['four']]);
  });

  it('that connects to all brokers at the same time keeps one connection', async () => {
    const clients = await Promise.allSettled([a, b, c].map((life) => cluster.connect(life, durable('dev'))));
    await cluster.pass(100);
    const open = clients.filter((client) => client.status === 'fulfilled' && client.value.closedWith === undefined);
    expect(open).toHaveLength(1);
    expect([a, b, c].map(({ engine }) => engine.stats.sessions).sort()).toEqual([0, 0, 1]);
  });

  it('keeps its new session when the leftovers of the previous one are removed late', async () => {
    const last = await cluster.connect(a, durable('dev', { expirySeconds: 1 }));
    a.meta.answers = 'refused';
    await cluster.during(last.disconnect());
    await cluster.pass(3_000); // it expires, and its record stays
    a.meta.answers = 'given';
    const next = await cluster.connect(a, durable('dev'));
    expect(next.sessionPresent).toBe(false);
    await cluster.during(next.disconnect());
    await cluster.pass(6_000); // now the record would be removed
    expect((await cluster.connect(b, durable('dev'))).sessionPresent).toBe(true);
  });

  it('keeps its session when it returns to a broker that had transferred it and considered it expired', async () => {
    const brief = durable('dev', { expirySeconds: 5 });
    await cluster.during((await cluster.connect(a, brief)).disconnect());
    const { takeover: questions } = a.cluster;
    const onFrame = questions.onFrame.bind(questions);
    questions.onFrame = (frame, from) => {
      if (frame.type !== FrameType.outcome) onFrame(frame, from);
    };
    const there = await cluster.connect(b, brief);
    const { transact } = a.meta;
    const refused = jest
      .fn<typeof transact>()
      .mockRejectedValueOnce(new MetaError('UNAVAILABLE', 'failure injected by a test'));
    refused.mockImplementation(transact);
    a.meta.transact = (transaction, options) =>
      JSON.stringify(transaction).includes('sessions/dev')
        ? refused(transaction, options)
        : transact(transaction, options);
    const forgotten = jest.spyOn(a.storage, 'deleteGroup');
    for (let second = 0; second < 9; second++) await cluster.pass(1_000);
    const back = await cluster.connect(a, brief); // waits until that broker stops querying the session's outcome
    expect(forgotten).not.toHaveBeenCalled(); // its cursors are those of the other broker
    expect([there.sessionPresent, there.closedWith, back.sessionPresent]).toEqual([true, 0x8e, true]);
  });

  it('with a clean start ends the session on the other broker', async () => {
    const first = await cluster.connect(a, durable('dev'));
    first.subscribe('t');
    await cluster.pass(50);
    const second = await cluster.connect(b, durable('dev', { cleanStart: true }));
    expect([first.closedWith, second.sessionPresent]).toEqual([0x8e, false]);
    expect(a.engine.stats.sessions).toBe(0);
  });

  it('keeps its connection and its session when an earlier CONNECT reaches their broker late', async () => {
    const first = await cluster.connect(a, durable('dev'));
    first.subscribe('t');
    await cluster.pass(50);
    cluster.part(b);
    const earlier = new ScriptedClient(cluster.clock, durable('dev', { cleanStart: true })).connect(b.engine);
    const refused = expect(earlier).rejects.toMatchObject({ code: 'SESSION_ELSEWHERE' });
    await cluster.pass(3_000);
    const later = await cluster.connect(a, durable('dev'));
    cluster.join(b);
    await cluster.during(refused); // its query was answered
    expect([later.sessionPresent, later.closedWith]).toEqual([true, undefined]);
    expect((await cluster.connect(c, durable('dev'))).sessionPresent).toBe(true);
  });

  it.each([
    ['here', 1],
    ['here', 2],
    ['away', 1],
    ['away', 2],
  ] as const)(
    'keeps the session of its newest CONNECT, with the client %s, when an older one on node %i authenticates slowly',
    async (client, node) => {
      const life = node === 1 ? a : b;
      const older = life.engine.drawTicket();
      await cluster.pass(1_000);
      const newer = await cluster.connect(a, durable('dev'));
      if (client === 'away') await cluster.during(newer.drop());
      const late = new ScriptedClient(cluster.clock, durable('dev', { cleanStart: true }));
      const refused = { reasonCode: 0x88 };
      await expect(cluster.during(late.connect(life.engine, older))).rejects.toMatchObject(refused);
      expect(newer.closedWith).toBeUndefined();
      expect((await cluster.connect(c, durable('dev'))).sessionPresent).toBe(true);
    },
  );

  it('has an older CONNECT refused while the newer one waits for another broker', async () => {
    const older = a.engine.drawTicket();
    cluster.part(b);
    const newer = new ScriptedClient(cluster.clock, durable('dev')).connect(a.engine);
    const late = new ScriptedClient(cluster.clock, durable('dev')).connect(a.engine, older);
    await expect(late).rejects.toMatchObject({ reasonCode: 0x88 });
    cluster.join(b);
    expect((await cluster.during(newer)).closedWith).toBeUndefined();
  });

  it('moves to a broker whose clock is behind, even if authentication is slow', async () => {
    const { wallTime } = cluster.clock;
    const first = await cluster.connect(a, durable('dev'));
    cluster.clock.wallTime = () => wallTime.call(cluster.clock) - 60_000;
    const ticket = b.engine.drawTicket();
    await cluster.pass(5_000);
    const second = new ScriptedClient(cluster.clock, durable('dev'));
    await cluster.during(second.connect(b.engine, ticket));
    expect([first.closedWith, second.sessionPresent]).toEqual([0x8e, true]);
  });

  it.each([1, 4])('moves to node %i immediately from a broker that cannot reach a third one', async (node) => {
    const next = node === 1 ? a : await cluster.start(node);
    (await cluster.connect(a, durable('dev'))).subscribe('t');
    await cluster.pass(50);
    cluster.part(b, c);
    await cluster.connect(b, durable('dev'));
    const { clock } = cluster;
    const beganMs = clock.now();
    const back = await cluster.connect(next, durable('dev'));
    expect([back.sessionPresent, clock.now() - beganMs < 5_000]).toEqual([true, true]);
    const publisher = await cluster.connect(c, { clientId: 'p' });
    publisher.publish('t', 'x');
    await cluster.pass(200);
    expect(back.payloads).toEqual(['x']);
  });

  it('moves immediately to a broker whose clock is behind', async () => {
    const { wallTime } = cluster.clock;
    await cluster.connect(a, durable('dev'));
    const first = await cluster.connect(a, durable('dev')); // its session is local, so no peer is notified
    cluster.clock.wallTime = () => wallTime.call(cluster.clock) - 60_000;
    const second = await cluster.connect(b, durable('dev'));
    expect([first.closedWith, second.sessionPresent]).toEqual([0x8e, true]);
  });

  it('releases its QoS 2 message on another broker, and the message is published once', async () => {
    const readers = [await cluster.connect(c, durable('reader')), await cluster.connect(a, { clientId: 'live' })];
    for (const reader of readers) reader.subscribe('t', { qos: 2 });
    await cluster.pass(50);
    const first = await cluster.connect(a, durable('dev', { acks: 'manual' }));
    const packetId = first.publish('t', 'once', { qos: 2 });
    await cluster.pass(100);
    const second = await cluster.connect(b, durable('dev'));
    second.publish('t', 'once', { qos: 2, packetId, dup: true }); // it has not seen PUBREC
    await cluster.pass(100);
    second.publish('t', 'next', { qos: 2, packetId });
    await cluster.pass(100);
    for (const { payloads } of readers) expect(payloads).toEqual(['once', 'next']);
  });
});

it.each([true, false])(
  'A device that lost its state publishes on another broker with an old packet id (stored: %s)',
  async (isStored) => {
    const reader = await cluster.connect(c, isStored ? durable('reader') : { clientId: 'reader' });
    reader.subscribe('t', { qos: 2 });
    await cluster.pass(50);
    (await cluster.connect(a, durable('dev', { acks: 'manual' }))).publish('t', 'old', { qos: 2, packetId: 1 });
    await cluster.pass(100);
    const restarted = await cluster.connect(b, durable('dev'));
    restarted.publish('t', 'new', { qos: 2, packetId: 1 });
    await cluster.pass(100);
    expect([restarted.sessionPresent, reader.payloads]).toEqual([true, ['old', 'new']]);
  },
);

describe('Messages that a client publishes on its next broker are ordered after', () => {
  /**
   * Publishes on another broker while the first one waits for storage. Storage responds after the client has had time
   * to connect and publish. Returns what a later subscriber receives.
   */
  async function goOn(topic: string, payload: string): Promise<string[]> {
    const next = new ScriptedClient(cluster.clock, { clientId: 'dev' }).connect(b.engine);
    const published = next.then((client) => client.publish(topic, payload, { retain: true }));
    await cluster.pass(1_000);
    stored();
    await cluster.during(published);
    await cluster.pass(100);
    const reader = await cluster.connect(c, { clientId: 'r' });
    reader.subscribe(topic);
    await cluster.pass(50);
    return reader.payloads;
  }
  let stored = () => {};
  beforeEach(() => {
    a.storage.appendsWaitFor = new Promise((resolve) => {
      stored = resolve;
    });
  });

  it.each([0, 1] as const)('its earlier messages at QoS %i', async (qos) => {
    const kept = await cluster.connect(c, durable('kept'));
    kept.subscribe('state');
    await cluster.pass(50);
    const first = await cluster.connect(a, { clientId: 'dev' });
    first.publish('state', 'old', { qos, retain: true });
    await cluster.pass(10);
    await cluster.during(first.drop());
    expect(await goOn('state', 'new')).toEqual(['new']);
    expect(kept.payloads).toEqual(['old', 'new']);
  });

  it('its will', async () => {
    await cluster.connect(a, { clientId: 'dev', will: { ...will('offline'), retain: true } });
    expect(await goOn('wills', 'online')).toEqual(['online']);
  });
});

it.each([1, 2])(
  'A delayed will is published when its client was refused on node %i and stays offline',
  async (node) => {
    const watcher = await cluster.connect(c, { clientId: 'w' });
    watcher.subscribe('wills');
    const device = durable('dev', { will: will('lost', { willDelayInterval: 5 }) });
    await cluster.connect(a, device);
    const next = node === 1 ? a : b;
    next.meta.answers = 'refused';
    await expect(cluster.connect(next, device)).rejects.toThrow('failure injected by a test');
    next.meta.answers = 'given';
    for (let second = 0; second < 4; second++) await cluster.pass(1_000);
    expect(watcher.payloads).toEqual([]);
    for (let second = 0; second < 3; second++) await cluster.pass(1_000);
    expect(watcher.payloads).toEqual(['lost']);
  },
);

it('A delayed will is not published when its client reconnects in time and waits for its pending writes', async () => {
  const watcher = await cluster.connect(c, { clientId: 'w' });
  watcher.subscribe('wills');
  const reader = await cluster.connect(c, durable('r'));
  reader.subscribe('t');
  const device = durable('dev', { will: will('lost', { willDelayInterval: 1 }) });
  const first = await cluster.connect(a, device);
  await cluster.pass(50);
  const { appendsWaitFor } = a.storage;
  a.storage.appendsWaitFor = new Promise((resolve) => {
    cluster.clock.setTimer(3_000, () => resolve());
  });
  first.publish('t', 'in flight');
  const back = cluster.connect(b, device);
  for (let second = 0; second < 4; second++) await cluster.pass(1_000);
  expect((await back).sessionPresent).toBe(true);
  a.storage.appendsWaitFor = appendsWaitFor;
  await cluster.pass(2_000);
  expect(watcher.payloads).toEqual([]);
});

it('Wills reach offline sessions when a crashed or restored standalone broker starts as a cluster', async () => {
  const cold = new Cluster({}, 'one');
  const before = await cold.start(1);
  const watcher = await cold.connect(before, durable('watcher'));
  watcher.subscribe('wills', { qos: 1 });
  const devices = Array.from({ length: 70 }, (_, n) => `device-${n}`); // more than one batch of adoptions
  for (const id of devices) await cold.connect(before, durable(id, { will: { ...will(id), qos: 1 } }));
  await cold.pass(100);
  cold.kill(before);
  cold.mode = 'many';
  const back = await cold.connect(await cold.start(1), durable('watcher'));
  await cold.pass(200);
  expect(back.payloads.toSorted()).toEqual(devices.toSorted());
  await cold.close();
});

describe('The crash of a broker', () => {
  it('loses no persistent state: sessions continue on peers with all acknowledged messages, and wills are published once', async () => {
    const device = await cluster.connect(c, durable('dev', { will: will('lost') }));
    device.subscribe('t', { qos: 2 });
    const watcher = await cluster.connect(a, { clientId: 'w' });
    watcher.subscribe('wills');
    await cluster.pass(50);
    const publisher = await cluster.connect(a, { clientId: 'p' });
    publisher.publish('t', 'before', { qos: 2 });
    await cluster.pass(100);
    cluster.kill(c);
    publisher.publish('t', 'after', { qos: 2 });
    await cluster.pass(3_000);
    expect(watcher.payloads).toEqual(['lost']);
    const again = await cluster.connect(b, durable('dev'));
    await cluster.pass(200);
    expect(again.sessionPresent).toBe(true);
    expect(again.payloads).toEqual(['after']);
    expect(publisher.log.filter((line) => line.startsWith('pubcomp'))).toHaveLength(2);
  });

  it.each(['before', 'after'])(
    '%s it notified its peers of a stored QoS 2 message: connected subscribers get it once when it is resent',
    async (when) => {
      const kept = await cluster.connect(a, durable('kept'));
      const readers = [
        kept,
        ...(await Promise.all([a, b].map((life, i) => cluster.connect(life, { clientId: `l${i}` })))),
      ];
      for (const reader of readers) reader.subscribe('t', { qos: 2 });
      const publisher = await cluster.connect(c, durable('p', { acks: 'manual' }));
      await cluster.pass(50);
      if (when === 'before') cluster.part(c);
      const packetId = publisher.publish('t', 'x', { qos: 2 });
      await cluster.pass(50);
      expect(publisher.log).toEqual(when === 'before' ? [] : [`pubrec ${packetId} 0x00`]);
      cluster.kill(c);
      const again = await cluster.connect(b, durable('p'));
      again.publish('t', 'x', { qos: 2, packetId, dup: true });
      await cluster.pass(100);
      expect(again.log).toEqual([`pubrec ${packetId} 0x00`, `pubcomp ${packetId} 0x00`]);
      expect(readers.map(({ payloads }) => payloads)).toEqual([['x'], ['x'], ['x']]);
    },
  );

  it('that only hangs: its clients wait until it is removed from the list, and then resume their sessions', async () => {
    const kept = await cluster.connect(c, durable('kept'));
    kept.subscribe('t', { qos: 1 });
    await cluster.pass(50);
    cluster.freeze(c);
    await cluster.pass(2_500);
    const back = await cluster.connect(b, durable('kept'));
    expect(back.log).toEqual([]);
    expect(back.sessionPresent).toBe(true);
  });

  it('that was partitioned: session expiry starts when the client can have lost its connection, which may be after the peers did', async () => {
    const brief = await cluster.connect(c, durable('brief', { expirySeconds: 5 }));
    brief.subscribe('t');
    await cluster.pass(50);
    cluster.freeze(c);
    for (let i = 0; i < 40; i++) await cluster.pass(500);
    const back = await cluster.connect(b, durable('brief', { expirySeconds: 5 }));
    expect([brief.sessionPresent, back.sessionPresent]).toEqual([false, true]);
    cluster.kill(b);
    for (let i = 0; i < 20; i++) await cluster.pass(500);
    const late = await cluster.connect(a, durable('brief', { expirySeconds: 5 }));
    expect(late.sessionPresent).toBe(false);
  });

  it.each(['that others want, too', 'that nobody else wants'])(
    'that could not record the end of a session: the next broker continues the session, with all messages %s',
    async (which) => {
      await cluster.close();
      [cluster, a, b, c] = await threeBrokers({ trimIntervalMs: 200 });
      const brief = await cluster.connect(c, durable('brief', { expirySeconds: 2 }));
      const clients = [brief, await cluster.connect(a, durable('other'))];
      for (const client of clients) client.subscribe(client === brief || which.startsWith('that others') ? 't' : 'u');
      const publisher = await cluster.connect(a, { clientId: 'p' });
      await cluster.pass(50);
      c.meta.answers = 'refused';
      await cluster.during(brief.disconnect());
      publisher.publish('t', 'before');
      await cluster.pass(2_500); // it has ended
      c.meta.answers = 'given';
      publisher.publish('t', 'after');
      for (let i = 0; i < 10; i++) await cluster.pass(100);
      cluster.kill(c);
      const back = await cluster.connect(b, durable('brief'));
      await cluster.pass(100);
      expect([back.sessionPresent, back.payloads]).toEqual([true, ['before', 'after']]);
    },
  );

  it('that is partitioned: it gives no client a session that its peers now own', async () => {
    const kept = await cluster.connect(c, durable('kept'));
    kept.subscribe('t');
    await cluster.pass(50);
    cluster.part(c);
    c.meta.kill();
    for (let i = 0; i < 24; i++) await cluster.pass(500);
    void kept.drop();
    await expect(cluster.connect(c, durable('kept'))).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' });
    const back = await cluster.connect(b, durable('kept'));
    expect(back.sessionPresent).toBe(true);
    cluster.kill(c);
  });

  it('a client without a session there is accepted while other sessions are being adopted', async () => {
    (await cluster.connect(c, durable('dev'))).subscribe('t');
    await cluster.pass(50);
    let goOn = () => {};
    const reading = new Promise<void>((resolve) => {
      goOn = resolve;
    });
    for (const { meta } of [a, b]) {
      const { get } = meta;
      meta.get = async (key, options) => {
        if (key.startsWith('mqtt/default/sessions/')) await reading;
        return await get(key, options);
      };
    }
    cluster.kill(c);
    await until(() => !a.cluster.isListed(c.cluster.epoch) && !a.cluster.isSettling, { step: () => cluster.pass(20) });
    const fresh = await cluster.connect(a, { clientId: 'fresh' });
    expect([a.cluster.isSettled, fresh.sessionPresent]).toEqual([false, false]);
    goOn();
    const device = await cluster.connect(a, durable('dev'));
    expect(device.sessionPresent).toBe(true);
  });

  it('a client that reconnects immediately waits until its session is adopted', async () => {
    const device = await cluster.connect(c, durable('dev'));
    device.subscribe('t');
    await cluster.pass(50);
    cluster.kill(c);
    const again = await cluster.connect(a, durable('dev'));
    expect(again.sessionPresent).toBe(true);
    c = await cluster.start(3);
    await cluster.pass(500);
    const publisher = await cluster.connect(c, { clientId: 'p' });
    publisher.publish('t', 'x');
    await cluster.pass(100);
    expect(again.payloads).toEqual(['x']);
  });

  it('and of all its peers: wills wait for the sessions that subscribe to them', async () => {
    const devices = await Promise.all(
      [a, b, c].map((life, i) => cluster.connect(life, durable(`d${i}`, { will: will(`d${i}`) }))),
    );
    const watcher = await cluster.connect(b, durable('watcher'));
    watcher.subscribe('#');
    await cluster.pass(50);
    for (const life of [a, b, c]) cluster.kill(life);
    for (const client of [...devices, watcher]) client.breakOff();
    [a, b, c] = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    await cluster.pass(20_000);
    const again = await cluster.connect(c, durable('watcher'));
    await cluster.pass(200);
    expect([...again.payloads].sort()).toEqual(['d0', 'd1', 'd2']);
  });

  it('and of all its peers leaves all state to the restarted brokers', async () => {
    const device = await cluster.connect(b, durable('dev'));
    device.subscribe('t');
    await cluster.pass(50);
    const publisher = await cluster.connect(a, { clientId: 'p' });
    publisher.publish('t', 'x');
    await cluster.pass(50);
    expect(device.payloads).toEqual(['x']);
    for (const life of [a, b, c]) cluster.kill(life);
    publisher.breakOff();
    [a, b, c] = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    const again = await cluster.connect(c, durable('dev'));
    expect(again.sessionPresent).toBe(true);
    const sender = await cluster.connect(b, { clientId: 'p' });
    sender.publish('t', 'y');
    await cluster.pass(200);
    expect(again.payloads.at(-1)).toBe('y');
  });
});

describe('A cluster that switches from single-broker to multi-broker mode and back', () => {
  it('keeps its sessions, and delivers in-flight QoS 2 messages exactly once', async () => {
    const alone = new Cluster({}, 'one');
    const first = await alone.start(1);
    const device = await alone.connect(first, durable('dev', { acks: 'manual' }));
    device.subscribe('t', { qos: 2 });
    await alone.pass(50);
    const packetId = device.publish('t', 'a', { qos: 2 });
    await alone.pass(50);
    expect(device.payloads).toEqual(['a']);
    alone.kill(first);

    alone.mode = 'many';
    const [one, other] = [await alone.start(1), await alone.start(2)];
    const again = await alone.connect(other, durable('dev', { acks: 'manual' }));
    await alone.pass(100);
    expect(again.received).toMatchObject([{ payload: 'a', dup: true }]);
    again.publish('t', 'a', { qos: 2, packetId, dup: true }); // a known packet: PUBREC, and no second message
    await alone.pass(50);
    expect([again.payloads, again.log.filter((line) => line.startsWith('pubrec'))]).toEqual([
      ['a'],
      [`pubrec ${packetId} 0x00`],
    ]);
    alone.kill(one);
    alone.kill(other);

    alone.mode = 'one';
    const last = await alone.start(1);
    const back = await alone.connect(last, durable('dev'));
    await alone.pass(50);
    expect(back.payloads).toEqual(['a']);
    back.publish('t', 'a', { qos: 2, packetId, dup: true });
    await alone.pass(50);
    back.publish('t', 'b', { qos: 2, packetId });
    await alone.pass(50);
    expect(back.payloads).toEqual(['a', 'b']);
    await alone.close();
  });
});
