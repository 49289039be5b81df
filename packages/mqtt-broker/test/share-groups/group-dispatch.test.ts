// The order, timeouts and delivery limits of share groups, and the delegation of their shards.

import { afterEach, describe, expect, it } from '@jest/globals';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import type { ConfiguredQueues, QueueOptions } from '../../src/sessions/routing/share-group-policy.js';
import { Cluster, hold, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ClientOptions, ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let lives: Life[];

afterEach(() => cluster.close());

const on = (n: number) => lives.at(n) as Life;
const byDevice = (payloads: readonly string[]) => payloads.toSorted((a, b) => a.charCodeAt(0) - b.charCodeAt(0));
const ack = (client: ScriptedClient, n: number, reason: ReasonCode = ReasonCode.success) =>
  client.link.onPuback(client.received.at(n)?.packetId ?? 0, reason);

async function start(nodes: number, options: EngineOptions): Promise<void> {
  cluster = new Cluster(options, nodes === 1 ? 'one' : 'many');
  lives = [];
  for (let node = 1; node <= nodes; node++) lives.push(await cluster.start(node));
}

async function join(options: ClientOptions, life = on(-1), filter = '$share/g/t/#'): Promise<ScriptedClient> {
  const client = await cluster.connect(life, options);
  client.subscribe(filter, { qos: 2 });
  await cluster.pass(50);
  return client;
}

/** Each device is a letter, and publishes numbered messages on its own topic. */
async function devices(ids: string, life = on(0)) {
  const clients: ScriptedClient[] = [];
  for (const clientId of ids) clients.push(await cluster.connect(life, { clientId }));
  const sent: string[] = [];
  const publish = async (each: number, qos: 0 | 1 | 2 = 1) => {
    for (let n = 0; n < each; n++)
      for (const client of clients) {
        const { clientId } = client.options;
        client.publish(`t/${clientId}`, clientId + sent.length, { qos });
        sent.push(clientId + sent.length);
      }
    await cluster.pass(50);
  };
  return { sent, publish };
}

describe.each([
  ['local clean', 1, 0],
  ['local persistent', 1, 60],
  ['remote clean', 2, 0],
  ['remote persistent', 2, 60],
])('with %s members', (_, nodes, expirySeconds) => {
  const worker = (clientId: string, options: Partial<ClientOptions> = {}) =>
    join({ clientId, expirySeconds, acks: 'manual', ...options });

  /** Returns a function that lists the dead letters. An offline member keeps the group. */
  async function limited(g: QueueOptions, others: ConfiguredQueues = {}): Promise<() => string[]> {
    await start(nodes, { queues: { g, ...others } });
    await cluster.during((await join(durable('standby'))).disconnect());
    const { received } = await join({ clientId: 'operator' }, on(0), '$refused/#');
    return () => received.map(({ payload, properties }) => `${payload} ${properties?.userProperties?.join(' ')}`);
  }

  it('a message waits for its full member, while the others continue', async () => {
    await start(nodes, { queues: { g: { strategy: 'hash_topic' } } });
    const [slow, fast] = [await worker('slow', { receiveMaximum: 1 }), await worker('fast', { acks: 'auto' })];
    const { sent, publish } = await devices('abcdefgh');
    await publish(3);
    const rest = sent.filter((one) => !fast.payloads.some((other) => other[0] === one[0]));
    expect([rest.length > 0, fast.payloads.length > 0, rest.length + fast.payloads.length]).toEqual([true, true, 24]);
    for (const n of rest.keys()) {
      ack(slow, n);
      await cluster.pass(1);
    }
    expect(slow.payloads).toEqual(rest);
  });

  it.each([1, 2] as const)('a key moves only after its QoS %i messages are acknowledged', async (qos) => {
    await start(nodes, { shareStrategy: 'hash_client' });
    const old = await worker('old');
    const { sent, publish } = await devices('abcdefgh');
    await publish(1, qos);
    const added = await worker('added');
    await publish(1, qos);
    expect(added.payloads).toEqual([]);
    for (const { packetId } of old.received) old.link[qos === 1 ? 'onPuback' : 'onPubrec'](packetId, 0);
    await cluster.pass(50);
    if (qos === 2) for (const { packetId } of old.received) old.link.onPubcomp(packetId, 0);
    await cluster.pass(50);
    expect(added.payloads).not.toEqual([]);
    expect(byDevice([...old.payloads, ...added.payloads])).toEqual(byDevice(sent));
  });

  it('a timeout spares a member that makes progress, and reassigns only QoS 1', async () => {
    await start(nodes, { queues: { g: { ackTimeoutMs: 1000 } } });
    const stuck = await worker('stuck');
    const { publish } = await devices('a');
    for (const qos of [1, 2, 1] as const) await publish(1, qos);
    const other = await worker('other', { acks: 'auto' });
    await cluster.pass(500);
    ack(stuck, 0);
    await cluster.pass(990);
    expect(stuck.state).toBe('open');
    await cluster.pass(50);
    expect([stuck.closedWith, other.payloads]).toEqual([ReasonCode.quotaExceeded, ['a2']]);
  });

  it('only the poison message becomes a dead letter, after it has failed alone', async () => {
    const deadLetters = await limited({ deliveriesMax: 2, strategy: 'hash_topic' });
    await (await devices('a')).publish(3);
    for (const expected of [['a0', 'a1', 'a2'], ['a0', 'a1', 'a2'], ['a0'], ['a0']]) {
      const crashing = await worker('w');
      expect([crashing.payloads, deadLetters()]).toEqual([expected, []]);
      await cluster.during(crashing.drop());
    }
    expect((await worker('w', { acks: 'auto' })).payloads).toEqual(['a1', 'a2']);
    expect(deadLetters()).toEqual([expect.stringMatching(/^a0 .*attempts,2.*disconnected/)]);
  });

  it('a poison message of another subscription does not count against a group message', async () => {
    const deadLetters = await limited({ deliveriesMax: 1 });
    const crashing = await worker('w');
    crashing.subscribe('other');
    await cluster.pass(50);
    (await cluster.connect(on(0), { clientId: 'p' })).publish('other', 'poison');
    await (await devices('a')).publish(1);
    await cluster.during(crashing.drop());
    expect([crashing.payloads, (await worker('next')).payloads, deadLetters()]).toEqual([['poison', 'a0'], ['a0'], []]);
  });

  /** Returns a worker that has not acknowledged the messages of another subscription. */
  async function busy(filter: string, options: Partial<ClientOptions> = {}, messages = 1): Promise<ScriptedClient> {
    const member = await worker('busy', options);
    member.subscribe(filter);
    await cluster.pass(50);
    const publisher = await cluster.connect(on(0), { clientId: 'p' });
    for (let n = 0; n < messages; n++) publisher.publish('other', 'x');
    await cluster.pass(50);
    return member;
  }

  it.each([
    ['other', ['x', 'a0']],
    ['$share/untimed/other', ['x']],
  ])('a member that hangs on %s neither keeps a suspect nor counts against it', async (filter, received) => {
    const deadLetters = await limited({ deliveriesMax: 1, ackTimeoutMs: 1000 }, { untimed: { deliveriesMax: 1 } });
    const first = await worker('w');
    await (await devices('a')).publish(2);
    await cluster.during(first.drop());
    const crashing = await worker('w');
    const hung = await busy(filter);
    await cluster.during(crashing.drop());
    await cluster.pass(7_000);
    expect([hung.payloads, hung.state, deadLetters()]).toEqual([received, 'closed', []]);
    expect((await worker('next', { acks: 'auto' })).payloads.toSorted()).toEqual(['a0', 'a1']);
  });

  it('a message times out while it waits for a full window, unless the member makes progress', async () => {
    const deadLetters = await limited({ deliveriesMax: 1, ackTimeoutMs: 1000, strategy: 'hash_topic' });
    const member = await busy('other', { receiveMaximum: 1 }, 3);
    await (await devices('a')).publish(1);
    await cluster.pass(1_100);
    expect([member.closedWith, deadLetters()]).toEqual([ReasonCode.quotaExceeded, []]);
    const steady = await busy('other', { clientId: 'steady', receiveMaximum: 1 }, 3);
    await (await devices('b')).publish(1);
    for (let n = 0; n < 5; n++) {
      ack(steady, n);
      await cluster.pass(700);
    }
    expect([steady.state, steady.payloads.toSorted()]).toEqual(['open', ['a0', 'b0', 'x', 'x', 'x']]);
  });

  it('a key moves on when its member disconnects with a QoS 2 message', async () => {
    const deadLetters = await limited({ deliveriesMax: 1, strategy: 'hash_topic' });
    const first = await worker('first', { receiveMaximum: 1 });
    await (await devices('a')).publish(2, 2);
    await cluster.during(first.drop());
    expect((await worker('next')).payloads).toEqual(['a1']);
    expect(deadLetters()).toEqual(expirySeconds > 0 ? [] : [expect.stringMatching(/^a0 .*session ended/)]);
  });

  it.each(['round_robin', 'hash_topic'] as const)(
    'max_inflight leaves work for an added member, with %s',
    async (strategy) => {
      await limited({ inflightMax: 2, strategy });
      await (await devices('abcdefgh')).publish(2);
      const [first, added] = [await worker('first'), await worker('added')];
      ack(first, 1);
      await cluster.pass(50);
      expect([first.payloads.length, added.payloads.length]).toEqual([3, 2]);
    },
  );

  it.each(['orderly', 'broker', 'operator'] as const)('a close with the cause %s is no failure', async (cause) => {
    const deadLetters = await limited({ deliveriesMax: 1, retryDelayMs: 60_000 });
    const { sent, publish } = await devices('a');
    for (const added of [1, 5, 0]) {
      await publish(added);
      const member = await worker('w');
      expect([member.payloads, deadLetters()]).toEqual([sent, []]);
      member.closeCause = cause;
      await cluster.during(member.drop());
    }
  });

  it.each([
    ['drop', 'a37', 6],
    ['disconnect', 'a0', 22],
    ['disconnect', 'a37', 44],
  ] as const)('a batching member that does %s() on %s loses only that, in %i rounds', async (end, poison, expected) => {
    const deadLetters = await limited({ deliveriesMax: 2 });
    const { sent, publish } = await devices('a');
    await publish(64);
    const handled: string[] = [];
    let [member, rounds, flushes] = [await worker('w'), 0, 0];
    while (member.received.length > 0 && rounds < 50) {
      if (member.payloads.includes(poison)) {
        await cluster.during(member[end]());
        member = await worker('w');
        rounds++;
        continue;
      }
      flushes++;
      handled.push(...member.payloads);
      for (const { packetId } of member.received.splice(0)) member.link.onPuback(packetId, 0);
      await cluster.pass(10);
    }
    expect(handled.toSorted()).toEqual(sent.filter((one) => one !== poison).sort());
    expect([rounds, deadLetters()]).toEqual([expected, [expect.stringMatching(`^${poison} `)]]);
    expect(flushes).toBeLessThan(20);
  });

  it('a rejected message is retried with backoff, and only its own key waits', async () => {
    const deadLetters = await limited({ deliveriesMax: 3, retryDelayMs: 1000, strategy: 'hash_topic' });
    const member = await worker('w');
    await (await devices('ab')).publish(2);
    ack(member, 1);
    for (const [n, delayMs] of [
      [0, 1_000],
      [3, 2_000],
    ] as const) {
      ack(member, n, ReasonCode.unspecifiedError);
      await cluster.pass(delayMs - 100);
      expect(member.received).toHaveLength(2 + delayMs / 1_000);
      await cluster.pass(200);
    }
    member.link.onPuback(member.received[4]?.packetId ?? 0, ReasonCode.unspecifiedError, 'no\0database');
    await cluster.pass(50);
    expect(member.payloads.join()).toBe('a0,b1,b3,a0,a0,a2');
    expect(deadLetters()).toEqual([expect.stringMatching(/^a0 .*attempts,3.*0x80: no database$/)]);
  });

  it('a message waits for its retry after a crash, while later ones pass it', async () => {
    await limited({ retryDelayMs: 1000 });
    const { publish } = await devices('a');
    await publish(1);
    await cluster.during((await worker('crashing')).drop());
    const next = await worker('next');
    await publish(1);
    await cluster.pass(1_000);
    expect(next.payloads).toEqual(['a1', 'a0']);
  });

  it.each([
    ['round_robin', 98],
    ['hash_topic', 96],
    ['hash_topic', 500],
  ] as const)(
    'with %s, %i bytes go to a member that accepts them, or become a dead letter',
    async (strategy, bytes) => {
      const deadLetters = await limited({ deliveriesMax: 5, strategy });
      const small = await worker('small', { maximumPacketSize: 100 });
      const large = await worker('large', { receiveMaximum: 6 });
      const publisher = await cluster.connect(on(0), { clientId: 'p' });
      for (let n = 0; n < 8; n++) publisher.publish(`t/${n}`, 'x'.repeat(bytes));
      await cluster.pass(50);
      expect([large.payloads.length, deadLetters()]).toEqual([6, []]);
      await cluster.during(large.disconnect());
      publisher.publish('t/0', 'short');
      await cluster.pass(50);
      expect([small.payloads, deadLetters()]).toEqual([['short'], Array(8).fill(expect.stringMatching('Packet Size'))]);
    },
  );

  it('a negative acknowledgement and a timeout are the reasons of their dead letters', async () => {
    const deadLetters = await limited({ deliveriesMax: 1, ackTimeoutMs: 1000 });
    const member = await worker('w');
    const { publish } = await devices('a');
    for (const qos of [1, 2, 1] as const) await publish(1, qos);
    ack(member, 0, ReasonCode.payloadFormatInvalid);
    member.link.onPubrec(member.received[1]?.packetId ?? 0, ReasonCode.unspecifiedError);
    await cluster.pass(1_100);
    expect(deadLetters()).toEqual(
      [/^a0 .*0x99/, /^a1 .*0x80/, /^a2 .*ack_timeout/].map((one) => expect.stringMatching(one)),
    );
  });
});

describe('with one persistent member', () => {
  const member = durable('w', { acks: 'manual' });

  async function deliverOne(qos: 1 | 2, options: EngineOptions = {}) {
    await start(3, { queues: { g: { deliveriesMax: 3 } }, ...options });
    const operator = await join({ clientId: 'operator' }, on(0), '$refused/#');
    const first = await join(member);
    await (await devices('a')).publish(1, qos);
    return { operator, first };
  }

  it.each([1, 4])('the attempts add up while it changes nodes, with %i shards', async (publisherShards) => {
    const { operator, first } = await deliverOne(1, { publisherShards });
    const connections = [first];
    for (let n = 0; n < 6; n++) {
      connections.push(await cluster.connect(on(n % 3), member));
      await cluster.pass(500);
    }
    expect([connections.flatMap(({ payloads }) => payloads), operator.payloads]).toEqual([['a0', 'a0', 'a0'], ['a0']]);
  });

  it.each([1, 2])('a QoS 2 resend that is rejected on node %i becomes a dead letter', async (node) => {
    const { operator } = await deliverOne(2);
    const second = await cluster.connect(on(node), member);
    await cluster.pass(50);
    second.link.onPubrec(second.received[0]?.packetId ?? 0, ReasonCode.unspecifiedError);
    await cluster.pass(50);
    const third = await cluster.connect(on(0), member);
    await cluster.pass(50);
    expect([operator.payloads, third.payloads]).toEqual([['a0'], []]);
  });

  it('a QoS 2 message that is rejected before its resend becomes a dead letter', async () => {
    const { operator, first } = await deliverOne(2);
    await (await devices('b')).publish(1, 2);
    const second = await cluster.connect(on(-1), { ...member, receiveMaximum: 1 });
    await cluster.pass(50);
    for (const { packetId } of first.received.toReversed()) second.link.onPubrec(packetId, ReasonCode.unspecifiedError);
    await cluster.pass(50);
    expect([operator.payloads, second.payloads]).toEqual([['a0', 'b0'], ['a0']]);
  });

  it('a QoS 2 dead letter of overlapping groups does not depend on the dispatching broker', async () => {
    await start(3, { queues: { g: { deliveriesMax: 3 }, h: { deliveriesMax: 3 } } });
    const operator = await join(durable('operator'), on(1), '$refused/#');
    const client = await join(member);
    client.subscribe('$share/h/t/#', { qos: 2 });
    await cluster.pass(50);
    await (await devices('a')).publish(1, 2);
    await cluster.pass(2_000);
    cluster.kill(on(0));
    for (const { packetId } of client.received) client.link.onPubrec(packetId, ReasonCode.unspecifiedError);
    await cluster.pass(15_000);
    expect(operator.received.map(({ topic }) => topic).sort()).toEqual([
      '$refused/$share/g/t/a',
      '$refused/$share/h/t/a',
    ]);
  });

  it.each([1, 4])(
    'two crashes of the coordinator repeat only the open messages, with %i shards',
    async (publisherShards) => {
      await start(3, { publisherShards });
      const client = await join(member);
      await cluster.pass(500);
      await (await devices('abcd', on(2))).publish(10);
      const open = ['a0', 'b1', 'c2', 'd3'];
      for (const [n, payload] of client.payloads.entries()) if (!open.includes(payload)) ack(client, n);
      await cluster.pass(5_000);
      for (const life of [on(0), on(1)]) {
        client.received.length = 0;
        cluster.kill(life);
        await cluster.pass(15_000);
        expect(client.payloads.toSorted()).toEqual(open);
      }
    },
  );

  it('a QoS 2 message that is rejected after its group has ended becomes a dead letter', async () => {
    const { operator, first } = await deliverOne(2);
    first.unsubscribe('$share/g/t/#');
    await cluster.pass(50);
    first.link.onPubrec(first.received[0]?.packetId ?? 0, ReasonCode.unspecifiedError);
    await cluster.pass(50);
    expect(operator.payloads).toEqual(['a0']);
  });
});

it('extends a timeout while the broker has not read the packets of the member', async () => {
  await start(1, { queues: { g: { ackTimeoutMs: 1000 } } });
  const member = await join({ clientId: 'w', acks: 'manual' });
  member.isBehind = true;
  await (await devices('a')).publish(1);
  await cluster.pass(5_000);
  expect(member.state).toBe('open');
  await cluster.pass(60_000);
  expect(member.state).toBe('closed');
});

it('leaves further messages in the log when too many wait for one member', async () => {
  await start(1, { shareStrategy: 'hash_topic' });
  const members = [];
  for (const id of 'xy') members.push(await join(durable(id, { acks: 'manual', receiveMaximum: 1 })));
  const publisher = await cluster.connect(on(0), { clientId: 'p' });
  for (let n = 0; n < 35; n++) publisher.publish('t/large', 'x'.repeat(2 ** 19));
  await (await devices('abcdefgh')).publish(1);
  const [idle, busy] = members.toSorted((a, b) => a.received.length - b.received.length);
  expect(idle?.payloads).toEqual([]);
  for (let n = 0; n < 4; n++) {
    ack(busy as ScriptedClient, n);
    await cluster.pass(10);
  }
  expect(idle?.payloads).toHaveLength(1);
});

describe('with several shards', () => {
  it('peers dispatch their shards while the coordinator cannot read the log', async () => {
    await start(4, { publisherShards: 4 });
    const member = await join(durable('w'));
    const { sent, publish } = await devices('abcdefgh', on(1));
    await cluster.pass(500);
    const releases = [hold(on(0), 'endsWaitFor'), hold(on(0), 'readsWaitFor')];
    await publish(1);
    expect(member.payloads).toHaveLength(6);
    for (const release of releases) release();
    await cluster.pass(50);
    expect(byDevice(member.payloads)).toEqual(sent);
  });

  it.each([2, 4])('%i brokers share a Receive Maximum of 1 without starving a shard', async (nodes) => {
    await start(nodes, { publisherShards: 4 });
    const member = await join(durable('w', { acks: 'manual', receiveMaximum: 1 }));
    await cluster.pass(500);
    await (await devices('abcd')).publish(20);
    for (let n = 0; n < 20; n++) {
      expect(member.received).toHaveLength(n + 1);
      ack(member, n);
      await cluster.pass(1);
    }
    expect(new Set(member.payloads.slice(-10).map(([device]) => device)).size).toBe(4);
  });

  it('max_inflight applies to all shards together, and starves none', async () => {
    await start(3, { publisherShards: 4, queues: { g: { inflightMax: 1 } } });
    const member = await join(durable('w', { acks: 'manual' }));
    await cluster.pass(500);
    await (await devices('abcd')).publish(20);
    for (let n = 0; n < 12; n++) {
      expect(member.received).toHaveLength(n + 1);
      ack(member, n);
      await cluster.pass(1);
    }
    expect(new Set(member.payloads.map(([device]) => device)).size).toBe(4);
  });

  it('nothing is repeated when brokers join and stop, or the only member moves', async () => {
    await start(3, { publisherShards: 4, shareStrategy: 'hash_client' });
    const members = [await join(durable('w'))];
    const { sent, publish } = await devices('abcd', on(2));
    for (const change of [
      async () => lives.push(await cluster.start(4)),
      async () => members.push(await cluster.connect(on(3), durable('w'))),
      () => cluster.stop(on(1)),
      () => cluster.stop(on(0)),
    ]) {
      await publish(2);
      await change();
      await publish(2);
      await cluster.pass(3_000);
      expect(byDevice(members.flatMap(({ payloads }) => payloads))).toEqual(byDevice(sent));
    }
  });

  it('a member that never acknowledges blocks neither a move nor a raise', async () => {
    await start(2, { publisherShards: 2 });
    const member = await join(durable('w', { acks: 'manual' }));
    const { sent, publish } = await devices('abcd');
    await cluster.pass(500);
    await publish(1);
    for (const { engine } of lives) void engine.publisherShards.set(4);
    await cluster.pass(500);
    await publish(1);
    lives.push(await cluster.start(3, { publisherShards: 4 }));
    await publish(1);
    await cluster.pass(8_000);
    expect(byDevice(member.payloads)).toEqual(byDevice(sent));
  });
});
