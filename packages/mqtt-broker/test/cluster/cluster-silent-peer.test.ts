// A connected subscriber at QoS 1 or 2 misses no acknowledged message while its broker is silent, and nobody else waits.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { KiB } from '@robustmq/stdx/byte-size';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const LIMIT = 64 * KiB;

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  cluster = new Cluster();
  cluster.unconfirmedBytesMax = LIMIT;
  [a, b, c] = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
});

afterEach(() => cluster.close());

async function seconds(count: number) {
  for (let step = 0; step < 4 * count; step++) await cluster.pass(250);
}

async function subscriber(life: Life, filter: string, qos: 0 | 1 | 2 = 1) {
  const client = await cluster.connect(life, { clientId: `${filter} at ${qos} on ${life.node}` });
  client.subscribe(filter, { qos });
  await cluster.pass(50);
  return client;
}

const local = (topicName: string) => ({ topicName, payload: Buffer.from('x'), qos: 1, retain: false }) as const;
const outcomeOf = (published: Promise<void>) => {
  const state = { is: 'pending' as unknown };
  published.then(
    () => (state.is = 'resolved'),
    (error) => (state.is = error),
  );
  return state;
};
const labels = ({ payloads }: ScriptedClient) => payloads.map((payload) => checkedLabelOf(Buffer.from(payload)));

describe.each(['stored', 'not stored'])('A message that is %s', (how) => {
  let reader: ScriptedClient;
  let publisher: ScriptedClient;

  beforeEach(async () => {
    reader = await subscriber(c, 't', 2);
    if (how === 'stored') (await cluster.connect(b, durable('kept'))).subscribe('t');
    publisher = await cluster.connect(a, durable('p', { acks: 'manual' }));
    await cluster.pass(50);
    cluster.part(a, c);
  });

  it('is acknowledged when the silent broker returns', async () => {
    publisher.publish('t', 'before it is unreachable');
    await seconds(4);
    publisher.publish('t', 'afterwards', { qos: 2 });
    await seconds(4);
    expect([publisher.log, a.engine.clusterNumbers?.waiting.messages]).toEqual([[], 2]);
    cluster.join(a, c);
    await seconds(1);
    expect(reader.payloads).toEqual(['before it is unreachable', 'afterwards']);
    expect([publisher.log, a.engine.clusterNumbers?.waiting.messages]).toEqual([['puback 1 0x00', 'pubrec 2 0x00'], 0]);
  });

  it('is acknowledged when the silent broker is evicted', async () => {
    publisher.publish('t', 'x');
    await seconds(14);
    expect([publisher.log, cluster.lost]).toEqual([[], []]);
    await seconds(5);
    expect([publisher.log, a.cluster.listed.map(({ node }) => node)]).toEqual([['puback 1 0x00'], [1, 2]]);
    cluster.kill(c);
  });

  it('is not acknowledged early if its client reconnects and resends it at QoS 2', async () => {
    const packetId = publisher.publish('t', 'x', { qos: 2 });
    await seconds(3);
    await cluster.during(publisher.drop());
    const again = await cluster.connect(a, durable('p', { acks: 'manual' }));
    again.publish('t', 'x', { qos: 2, packetId, dup: true });
    await seconds(3);
    expect(again.log).toEqual([]);
    cluster.join(a, c);
    await seconds(1);
    expect([again.log, reader.payloads]).toEqual([[`pubrec ${packetId} 0x00`], ['x']]);
  });

  it('arrives once at QoS 2 if its client moves to another broker and resends it', async () => {
    const readers = [reader, await subscriber(a, 't', 2), await subscriber(b, 't', 2)];
    const packetId = publisher.publish('t', 'x', { qos: 2 });
    await seconds(3);
    await cluster.during(publisher.drop());
    const moved = await cluster.connect(b, durable('p', { acks: 'manual' }));
    moved.publish('t', 'x', { qos: 2, packetId, dup: true });
    await seconds(1);
    cluster.join(a, c);
    await seconds(1);
    expect(moved.log).toEqual([`pubrec ${packetId} 0x00`]);
    expect(readers.map(({ payloads }) => payloads)).toEqual([['x'], ['x'], ['x']]);
  });

  it('is never acknowledged if its own broker stops first, which does not wait for the silent one', async () => {
    publisher.publish('t', 'x');
    await seconds(3);
    const early = outcomeOf(a.engine.publish(local('t')));
    await cluster.pass(100);
    const answered: boolean[] = [];
    publisher.link.onceAnswered?.((hasRefused) => answered.push(hasRefused));
    const sinceMs = cluster.clock.now();
    await cluster.stop(a);
    expect(cluster.clock.now() - sinceMs).toBeLessThanOrEqual(2_000);
    expect([publisher.log, answered]).toEqual([[], [true]]);
    expect(early.is).toMatchObject({ code: 'ENGINE_CLOSED', next: 'unknown' });
  });
});

it('A broker that stops within two seconds of a partition acknowledges nothing that its peer lacks', async () => {
  await subscriber(c, 't');
  cluster.part(a, c);
  const published = outcomeOf(a.engine.publish(local('t')));
  await cluster.during(a.cluster.close());
  expect(published.is).toMatchObject({ code: 'ENGINE_CLOSED' });
  cluster.kill(a);
});

it('A drain stops waiting for an acknowledgement when the peer becomes unreachable', async () => {
  await subscriber(c, 't');
  const publisher = await cluster.connect(a, { clientId: 'p' });
  cluster.part(a, c);
  publisher.publish('t', 'x');
  const answered: boolean[] = [];
  publisher.link.onceAnswered?.((hasRefused) => answered.push(hasRefused));
  await seconds(2.5);
  cluster.join(a, c);
  expect(answered).toEqual([true]);
  await seconds(1);
  expect(answered).toEqual([true]);
});

it('Other topics, subscribers at QoS 0 and listeners make nobody wait for a silent broker', async () => {
  await subscriber(c, 'confirmed');
  await subscriber(c, 'at most once', 0);
  (await subscriber(c, 'lowered')).subscribe('lowered', { qos: 0 });
  await subscriber(b, 'healthy');
  c.engine.subscribe('listened', () => {});
  await cluster.pass(50);
  const waiting = await cluster.connect(a, { clientId: 'waiting' });
  const other = await cluster.connect(a, { clientId: 'other' });
  cluster.part(a, c);
  waiting.publish('confirmed', 'x');
  await seconds(2.5);
  for (const topic of ['at most once', 'lowered', 'healthy', 'listened']) other.publish(topic, 'x');
  await cluster.pass(50);
  expect([waiting.log, other.log]).toEqual([[], [1, 2, 3, 4].map((id) => `puback ${id} 0x00`)]);
});

it.each(['kill', 'stop'] as const)('After a %s of the broker, the publisher waits no second', async (end) => {
  await subscriber(c, 't');
  const publisher = await cluster.connect(a, { clientId: 'p' });
  await cluster[end](c);
  publisher.publish('t', 'x');
  await seconds(0.5);
  expect(publisher.log).toEqual([end === 'kill' ? 'puback 1 0x00' : 'puback 1 0x10']);
});

it('A will for a silent broker holds no move, and arrives when that broker returns', async () => {
  const reader = await subscriber(c, will('').topicName);
  const device = await cluster.connect(a, durable('device', { will: will('gone') }));
  cluster.part(a, c);
  await seconds(3);
  await cluster.during(device.drop());
  const sinceMs = cluster.clock.now();
  await cluster.connect(b, durable('device'));
  expect(cluster.clock.now() - sinceMs).toBeLessThan(500);
  cluster.join(a, c);
  await seconds(1);
  expect(reader.payloads).toEqual(['gone']);
});

it('A will is kept until the silent broker has it, so it outlasts its own broker', async () => {
  const readers = [await subscriber(b, 'wills'), await subscriber(c, 'wills')];
  const device = await cluster.connect(a, { clientId: 'device', will: will('gone') });
  cluster.part(a, c);
  await seconds(3);
  await cluster.during(device.drop());
  await seconds(1);
  expect(readers.map(({ payloads }) => payloads)).toEqual([['gone'], []]);
  cluster.kill(a);
  await seconds(30);
  expect(readers.map(({ payloads }) => payloads)).toEqual([['gone'], ['gone']]);
});

it('A delayed message is kept until the silent broker has it, and holds no other topic', async () => {
  const [reader, other] = [await subscriber(c, 't'), await subscriber(b, 'other')];
  const publisher = await cluster.connect(b, { clientId: 'p' });
  publisher.publish('t', 'first', { terms: { delaySeconds: 3 } });
  publisher.publish('other', 'second', { terms: { delaySeconds: 4 } });
  await cluster.pass(100);
  cluster.part(a, c);
  await seconds(5);
  expect([reader.payloads, other.payloads]).toEqual([[], ['second']]);
  cluster.kill(a);
  await seconds(20);
  expect([reader.payloads, other.payloads, b.engine.stats.delayedMessages]).toEqual([['first'], ['second'], 0]);
});

describe('While the buffer for a silent broker fills', () => {
  let reader: ScriptedClient;
  let sent: number;
  const send = (client: ScriptedClient, options = {}) =>
    client.publish('t', labelledPayload(`${++sent}`, 8 * KiB).toString(), options);
  const sendUntilPaused = (client: ScriptedClient) => {
    for (let count = 0; count < 30 && client.paused === 0; count++) send(client);
  };

  beforeEach(async () => {
    sent = 0;
    reader = await subscriber(c, 't');
  });

  const silence = async () => {
    cluster.part(a, c);
    await seconds(2.5);
  };

  it('a publisher stays paused, and the subscriber misses nothing', async () => {
    const publisher = await cluster.connect(a, { clientId: 'p' });
    await silence();
    sendUntilPaused(publisher);
    await seconds(10);
    expect([publisher.paused, sent]).toEqual([1, 6]);
    cluster.join(a, c);
    await seconds(1);
    expect([publisher.paused, publisher.log.length, labels(reader)]).toEqual([0, 6, ['1', '2', '3', '4', '5', '6']]);
  });

  it('a publisher for subscribers at QoS 0 is neither paused nor makes the others be refused', async () => {
    await subscriber(c, 'at most once', 0);
    const [publisher, other] = [
      await cluster.connect(a, { clientId: 'p' }),
      await cluster.connect(a, { clientId: 'o' }),
    ];
    await silence();
    sendUntilPaused(publisher);
    for (let count = 0; count < 40; count++) other.publish('at most once', 'x'.repeat(8 * KiB));
    await cluster.pass(50);
    expect([other.paused, other.log.length]).toEqual([0, 40]);
    send(publisher);
    cluster.join(a, c);
    await seconds(1);
    expect(labels(reader)).toHaveLength(sent);
  });

  it('no will is dropped', async () => {
    const devices: ScriptedClient[] = [];
    for (let number = 1; number <= 30; number++) {
      const last = { ...will(labelledPayload(`${number}`, 8 * KiB)), topicName: 't' };
      devices.push(await cluster.connect(a, { clientId: `device ${number}`, will: last }));
    }
    await silence();
    await cluster.during(Promise.all(devices.map((device) => device.drop())));
    cluster.join(a, c);
    await seconds(12);
    expect(labels(reader).toSorted()).toEqual(devices.map((_, index) => `${index + 1}`).toSorted());
  });

  it('a will reaches the other subscribers although messages are refused', async () => {
    const near = await subscriber(b, 't');
    const device = await cluster.connect(a, { clientId: 'device', will: { ...will('gone'), topicName: 't' } });
    const publisher = await cluster.connect(a, { clientId: 'p' });
    await silence();
    while (sent < 20) send(publisher);
    await expect(a.engine.publish(local('t'))).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
    await cluster.during(device.drop());
    await cluster.pass(50);
    expect(near.payloads.at(-1)).toBe('gone');
  });

  it('the pause ends within half the keep alive', async () => {
    const publisher = await cluster.connect(a, { clientId: 'p', keepAliveSeconds: 16 });
    await silence();
    sendUntilPaused(publisher);
    await seconds(3);
    expect(publisher.paused).toBe(1);
    await seconds(2.5);
    send(publisher);
    expect(publisher.paused).toBe(0);
  });

  it.each([4, 5] as const)(
    'a message above the limit is refused before it is stored, retained or delivered (protocol level %i)',
    async (version) => {
      const kept = await cluster.connect(b, durable('kept'));
      kept.subscribe('t');
      const near = await subscriber(a, 't');
      const publisher = await cluster.connect(a, { clientId: 'p', version, keepAliveSeconds: 2 });
      await silence();
      while (sent < 20) {
        send(publisher, { retain: true });
        await cluster.pass(20);
      }
      await expect(a.engine.publish(local('t'))).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
      cluster.join(a, c);
      await seconds(1);
      const accepted = Array.from({ length: 17 }, (_, index) => `${index + 1}`);
      const acks = accepted.map((id) => `puback ${id} 0x00`);
      expect([publisher.log, publisher.closedWith]).toEqual([acks, 0x97]);
      expect([reader, near, kept].map(labels)).toEqual([accepted, accepted, accepted]);
      const late = await subscriber(b, 't', 2);
      await seconds(0.5);
      expect(labels(late)).toEqual(['17']);
    },
  );
});
