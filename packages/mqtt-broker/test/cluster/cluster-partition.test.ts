// Two brokers cannot reach each other, while everything else reaches both. Acknowledged messages must arrive.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { pause } from '@robustmq/stdx/pause';
import { ReplacedBrokerCheck } from '../../src/storage/metadata/replaced-broker-check.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(() => cluster.close());

it.each(['lives on', 'dies soon after'])(
  'A session gets messages published on its previous broker while that cannot reach the new one, which %s',
  async (fate) => {
    const first = await cluster.connect(a, durable('dev'));
    first.subscribe('t');
    const publisher = await cluster.connect(a, { clientId: 'p' });
    await cluster.pass(50);
    const { announcer: told } = b.cluster;
    const hold = told.hold.bind(told);
    told.hold = (filter, kind) => {
      cluster.part(a, b); // before the peer learns of the filter
      return hold(filter, kind);
    };
    const moved = await cluster.connect(b, durable('dev'));
    const sent = [];
    for (let second = 0; second < 14; second++) {
      if (second === 12 && fate.startsWith('dies')) cluster.kill(b);
      sent.push(`${second}`);
      publisher.publish('t', `${second}`);
      for (let i = 0; i < 4; i++) await cluster.pass(250);
    }
    const last = await cluster.connect(c, durable('dev'));
    await cluster.pass(100);
    expect([...new Set([...moved.payloads, ...last.payloads])]).toEqual(sent);
    expect(publisher.log).toHaveLength(sent.length);
  },
);

it('A session gets messages published on a broker that cannot reach its new owner, after its previous owner crashed', async () => {
  const first = await cluster.connect(a, durable('dev'));
  first.subscribe('t');
  const publisher = await cluster.connect(c, { clientId: 'p' });
  await cluster.pass(50);
  cluster.part(b, c);
  const moved = await cluster.connect(b, durable('dev'));
  cluster.kill(a);
  const sent = [];
  for (let second = 0; second < 10; second++) {
    sent.push(`${second}`);
    publisher.publish('t', `${second}`);
    for (let i = 0; i < 4; i++) await cluster.pass(250);
  }
  expect(moved.payloads).toEqual(sent);
});

it('A session gets messages published on a broker that cannot reach its new owner, after its client was refused there', async () => {
  const first = await cluster.connect(a, durable('dev'));
  first.subscribe('t');
  const publisher = await cluster.connect(c, { clientId: 'p' });
  await cluster.pass(50);
  cluster.part(b, c);
  const { transact } = b.meta;
  b.meta.transact = () => {
    b.meta.transact = transact;
    return Promise.reject(new MetaError('UNAVAILABLE', 'failure injected by a test'));
  };
  await expect(cluster.connect(b, durable('dev'))).rejects.toThrow('failure injected by a test');
  await cluster.pass(1_000); // it still has the session
  publisher.publish('t', 'x');
  await cluster.pass(100);
  const again = await cluster.connect(b, durable('dev'));
  await cluster.pass(100);
  expect([again.sessionPresent, again.payloads]).toEqual([true, ['x']]);
});

it.each(['stored', 'not stored'])(
  'A QoS 2 message that is %s reaches a subscriber that its first broker cannot reach, when it is resent to another broker',
  async (how) => {
    const readers = await Promise.all([a, b, c].map((life, i) => cluster.connect(life, { clientId: `l${i}` })));
    if (how === 'stored') readers.push(await cluster.connect(b, durable('kept')));
    for (const reader of readers) reader.subscribe('t', { qos: 2 });
    const publisher = await cluster.connect(a, durable('p', { acks: 'manual' }));
    await cluster.pass(50);
    cluster.part(a, c);
    const packetId = publisher.publish('t', 'x', { qos: 2 });
    await cluster.pass(2_500); // the timeout for an unresponsive broker
    const again = await cluster.connect(b, durable('p'));
    again.publish('t', 'x', { qos: 2, packetId, dup: true });
    await cluster.pass(100);
    expect(again.log).toEqual([`pubrec ${packetId} 0x00`, `pubcomp ${packetId} 0x00`]);
    expect(readers[2]?.payloads).toEqual(['x']);
    if (how === 'stored') expect(readers.map(({ payloads }) => payloads)).toEqual([['x'], ['x'], ['x'], ['x']]);
  },
);

it('A broker that cannot reach the metadata stops as soon as its peers have continued without it', async () => {
  b.meta.kill();
  await cluster.pass(9_000);
  expect(cluster.lost).toEqual([]);
  for (let second = 0; second < 3; second++) await cluster.pass(1_000);
  expect(cluster.lost).toEqual([expect.objectContaining({ code: 'FENCED' })]);
  cluster.kill(b); // it would wait for the metadata
});

it('Brokers that were paused together keep their clients', async () => {
  const clients = await Promise.all([a, b, c].map((life, i) => cluster.connect(life, durable(`c${i}`))));
  for (const client of clients) client.subscribe('t');
  const away = await cluster.connect(a, durable('away', { expirySeconds: 10 }));
  await cluster.during(away.drop());
  await cluster.pass(1_000);
  const listed = a.cluster.listed;
  cluster.clock.standStill(15_000);
  expect((await cluster.connect(b, durable('away'))).sessionPresent).toBe(true);
  for (const ms of [15_000, 60_000]) {
    cluster.clock.standStill(ms);
    for (let second = 0; second < 20; second++) await cluster.pass(1_000);
  }
  expect([cluster.lost, a.cluster.listed]).toEqual([[], listed]);
  clients[0]?.publish('t', 'x');
  await cluster.pass(100);
  expect(clients.map(({ payloads }) => payloads)).toEqual([['x'], ['x'], ['x']]);
});

it('After a machine suspend or a forward clock jump, a broker is certain of its membership again once it gets a response', async () => {
  const client = await cluster.connect(a, durable('c'));
  await cluster.pass(1_000);
  const { meta } = a;
  const check = new ReplacedBrokerCheck(
    cluster.clock,
    () => a.cluster.certainUntilMs,
    () => a.cluster.certainUntilWallMs,
  );
  const isCertain = () => {
    check.refresh();
    return [check.isCertain, !a.cluster.mayBeEvicted];
  };
  expect(isCertain()).toEqual([true, true]);
  let questions = 0;
  const ask = meta.keepLeaseAlive;
  meta.keepLeaseAlive = (...given) => {
    questions++;
    return ask(...given);
  };
  cluster.clock.suspend('1h');
  cluster.clock.advance(1);
  expect(isCertain()).toEqual([false, false]);
  await cluster.pass(750);
  expect(isCertain()).toEqual([true, true]);
  await cluster.pass(9_250);
  expect(questions).toBe(5); // one more than in any ten seconds
  expect([cluster.lost, client.closedWith]).toEqual([[], undefined]);
});

it.each([
  ['', 0, 14_000],
  [' and stood still for a minute', 60_000, 3_500],
])('A broker that is partitioned%s stops after waiting a while for its peers', async (_, stoodStillMs, listensMs) => {
  b.meta.hasQuorum = false;
  cluster.part(b);
  cluster.clock.standStill(stoodStillMs);
  await cluster.pass(listensMs);
  expect(cluster.lost).toEqual([]);
  await cluster.pass(1_500);
  expect(cluster.lost).toEqual([expect.objectContaining({ code: 'UNAVAILABLE' })]);
  cluster.kill(b); // it would wait for the metadata
});

describe('While the metadata is unavailable to all brokers', () => {
  const setQuorum = ({ hasQuorum }: { hasQuorum: boolean }) => {
    for (const { meta } of [a, b, c]) meta.hasQuorum = hasQuorum;
  };
  const seconds = async (count: number) => {
    for (let second = 0; second < count; second++) await cluster.pass(1_000);
  };

  it('clients of different brokers exchange messages at QoS 0, 1 and 2, and no broker has to leave', async () => {
    const lists = () => [a, b, c].map(({ cluster }) => cluster.listed);
    const live = await cluster.connect(b, { clientId: 'live' });
    const kept = await cluster.connect(c, durable('kept'));
    for (const reader of [live, kept]) reader.subscribe('t/#', { qos: 2 });
    const publishers = [await cluster.connect(a, { clientId: 'p' }), await cluster.connect(a, durable('kept p'))];
    await cluster.pass(50);
    const listed = lists();
    const sent: string[] = [];
    const publish = async () => {
      const payload = `${sent.length}`;
      sent.push(payload);
      for (const publisher of publishers)
        for (const qos of [0, 1, 2] as const)
          publisher.publish(`t/${publisher.options.clientId}/${qos}`, payload, { qos });
      await seconds(1);
      for (const { received } of [live, kept])
        for (const { options } of publishers)
          for (const qos of [0, 1, 2]) {
            const topic = `t/${options.clientId}/${qos}`;
            expect(received.filter((message) => message.topic === topic).map((one) => one.payload)).toEqual(sent);
          }
    };
    setQuorum({ hasQuorum: false });
    while (sent.length < 30) await publish();
    setQuorum({ hasQuorum: true });
    await seconds(20);
    await publish();
    expect([cluster.lost, lists()]).toEqual([[], listed]);
    expect([live, kept, ...publishers].map(({ state }) => state)).toEqual(Array(4).fill('open'));
    for (const { log } of publishers) expect(log).toHaveLength(3 * sent.length); // PUBACK, PUBREC and PUBCOMP
  });

  it('a refused client gets "unavailable" within 2 s on every retry, on any broker', async () => {
    const left = await cluster.connect(a, durable('left'));
    left.subscribe('t');
    await cluster.pass(50);
    await cluster.during(left.disconnect());
    await seconds(2);
    for (const { meta } of [a, b, c]) meta.patience = () => pause(cluster.clock, 10_000);
    setQuorum({ hasQuorum: false });
    await expect(cluster.connect(a, durable('left'))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    for (const life of [b, c, a, b]) {
      const sinceMs = cluster.clock.now();
      await expect(cluster.connect(life, durable('left'))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
      expect(cluster.clock.now() - sinceMs).toBeLessThanOrEqual(2_000);
    }
    setQuorum({ hasQuorum: true });
    await seconds(3);
    const publisher = await cluster.connect(c, { clientId: 'p' });
    publisher.publish('t', 'x');
    const again = await cluster.connect(b, durable('left'));
    await cluster.pass(100);
    expect([again.sessionPresent, again.payloads]).toEqual([true, ['x']]);
  });

  describe('from the start of the outage', () => {
    const rounds = [0, 1, 2, 3, 4, 5, 6];
    const clientsOf = (round: number) => ['here', 'elsewhere', 'new'].map((kind) => `${kind} ${round}`);

    /** Creates sessions on each broker for each round. The metadata client retries for 10 s. */
    const prepare = async () => {
      for (const round of rounds)
        for (const [i, life] of [a, b, c].entries())
          for (const clientId of clientsOf(round).slice(0, 2))
            await cluster.during((await cluster.connect(life, durable(`${clientId} of ${i}`))).disconnect());
      await seconds(2);
      for (const { meta } of [a, b, c])
        meta.patience = async () => {
          for (let ms = 0; ms < 10_000 && !meta.hasQuorum; ms += 250) await pause(cluster.clock, 250);
        };
    };

    const comeBack = (round: number) => {
      const sinceMs = cluster.clock.now();
      return [a, b, c].flatMap(({ engine }, i) =>
        clientsOf(round).map(async (clientId) => {
          const of = clientId.startsWith('elsewhere') ? (i + 1) % 3 : i;
          const connecting = new ScriptedClient(cluster.clock, durable(`${clientId} of ${of}`)).connect(engine);
          const outcome = await connecting.then(
            () => 'let in',
            (error: MetaError) => error.code,
          );
          return { clientId, outcome, ms: cluster.clock.now() - sinceMs };
        }),
      );
    };

    it.each([0, 1_000, 2_000])('clients get "unavailable" within 5 s (%i ms later)', async (laterMs) => {
      await prepare();
      await cluster.pass(laterMs);
      setQuorum({ hasQuorum: false });
      const waiting: ReturnType<typeof comeBack> = [];
      for (const round of rounds) {
        waiting.push(...comeBack(round));
        await seconds(1);
      }
      const heard = await cluster.during(Promise.all(waiting), 50);
      expect(heard.filter(({ outcome, ms }) => outcome !== 'UNAVAILABLE' || ms > 5_000)).toEqual([]);
    });

    it.each([0, 1_000, 2_000])(
      'clients wait for an election of 3 s, and are accepted (%i ms later)',
      async (laterMs) => {
        await prepare();
        await cluster.pass(laterMs);
        setQuorum({ hasQuorum: false });
        const waiting: ReturnType<typeof comeBack> = [];
        for (const round of rounds.slice(0, 3)) {
          waiting.push(...comeBack(round));
          await seconds(1);
        }
        setQuorum({ hasQuorum: true });
        const heard = await cluster.during(Promise.all(waiting), 50);
        expect(heard.filter(({ outcome }) => outcome !== 'let in')).toEqual([]);
      },
    );
  });

  it('sessions and subscriptions that need a write are refused until it is available again', async () => {
    const here = await cluster.connect(b, durable('kept'));
    const left = await cluster.connect(a, durable('left'));
    left.subscribe('t');
    await cluster.pass(50);
    await cluster.during(left.disconnect());
    setQuorum({ hasQuorum: false });
    await seconds(15);
    for (const life of [a, b, c])
      for (const clientId of ['left', 'new'])
        await expect(cluster.connect(life, durable(clientId))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    const live = await cluster.connect(c, { clientId: 'live' });
    void here.drop(); // a quick reconnect to the same broker writes nothing
    const kept = await cluster.connect(b, durable('kept'));
    for (const client of [kept, live]) client.subscribe('t');
    await seconds(15);
    expect(kept.sessionPresent).toBe(true);
    expect([kept.log, live.log]).toEqual([['suback 1 0x80'], ['suback 1 0x01']]);
    setQuorum({ hasQuorum: true });
    await seconds(5);
    kept.subscribe('t');
    const again = await cluster.connect(c, durable('left'));
    await cluster.pass(50);
    live.publish('t', 'x');
    await cluster.pass(100);
    expect([again.sessionPresent, kept.log.at(-1)]).toEqual([true, 'suback 2 0x01']);
    expect([kept, again, live].map(({ payloads }) => payloads)).toEqual([['x'], ['x'], ['x']]);
  });
});
