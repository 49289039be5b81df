// Shared subscriptions whose members are connected to several brokers.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { ShardId } from '@robustmq/storage-adapter';
import { Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import { type ReceivedPacket, ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
/** The oldest broker, which dispatches for share groups. */
let a: Life;
let b: Life;
let c: Life;

async function begin(options = {}): Promise<void> {
  [cluster, a, b, c] = await threeBrokers(options);
}

beforeEach(() => begin());
afterEach(() => cluster.close());

async function member(life: Life, clientId: string, more = {}, qos: 0 | 1 | 2 = 1): Promise<ScriptedClient> {
  const client = await cluster.connect(life, { clientId, ...more });
  if (!client.sessionPresent) client.subscribe('$share/g/jobs/#', { qos });
  await cluster.pass(50);
  expect(client.log.filter((line) => line.startsWith('suback')).every((line) => line.endsWith(`0x0${qos}`))).toBe(true);
  return client;
}

async function publish(life: Life, payloads: readonly string[], qos: 0 | 1 | 2 = 1): Promise<ScriptedClient> {
  const publisher = await cluster.connect(life, { clientId: `p${life.node}` });
  for (const payload of payloads) publisher.publish('jobs/1', payload, { qos });
  await cluster.pass(300);
  return publisher;
}

const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => String(from + i));
const allOf = (...clients: readonly ScriptedClient[]) =>
  clients.flatMap(({ payloads }) => payloads).sort((one, other) => Number(one) - Number(other));

describe('Each message reaches one member of the whole cluster', () => {
  it('unless a hook withholds it from all of them, which does not block the group', async () => {
    const only = (rest: number) => ({ maySend: ({ payload }: { payload: Buffer }) => Number(payload) % 4 === rest });
    const members = [await member(a, 'm1', only(0)), await member(b, 'm2', only(1)), await member(c, 'm3', only(2))];
    await publish(a, numbers(0, 12));
    expect(members.map((one) => allOf(one).join())).toEqual(['0,4,8', '1,5,9', '2,6,10']);
  });

  it.each([0, 1, 2] as const)('at QoS %i, from any publisher', async (qos) => {
    const members = [
      await member(a, 'm1', {}, qos),
      await member(b, 'm2', {}, qos),
      await member(c, 'm3', durable('m3'), qos),
    ];
    const publishers = [
      await publish(a, numbers(0, 9), qos),
      await publish(b, numbers(9, 18), qos),
      await publish(c, numbers(18, 27), qos),
    ];
    expect(allOf(...members)).toEqual(numbers(0, 27));
    expect(members.map(({ payloads }) => payloads.length)).toEqual([9, 9, 9]);
    for (const publisher of publishers)
      expect(publisher.log.filter((line) => /puback|pubcomp/.test(line))).toHaveLength(qos === 0 ? 0 : 9);
  });

  it('and an in-process publisher is informed, even if a listener disconnects the only member', async () => {
    const only = await member(b, 'only');
    b.engine.subscribe('jobs/#', () => only.unsubscribe('$share/g/jobs/#'));
    const message = { topicName: 'jobs/1', payload: Buffer.from('x'), qos: 0, retain: false } as const;
    const published = b.engine.publish(message).then(() => 'settled');
    await cluster.pass(300);
    expect(await Promise.race([published, 'waits'])).toBe('settled');
  });

  it.each([0, 1] as const)('and at QoS %i none arrives after the UNSUBACK of a member on another node', async (qos) => {
    const stays = await member(c, 'stays');
    const late: string[] = [];
    const publisher = await cluster.connect(a, { clientId: 'p' });
    for (let turns = 0; turns < 24; turns++) {
      const leaving = await member(b, `leaving${turns}`, {
        onPacket: ({ message }: ReceivedPacket) => {
          if (message !== undefined && leaving.log.some((line) => line.startsWith('unsuback')))
            late.push(message.payload);
        },
      });
      for (const i of [0, 1]) publisher.publish('jobs/1', String(2 * turns + i), { qos });
      for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
      leaving.unsubscribe('$share/g/jobs/#');
      await cluster.pass(50);
    }
    expect([late, stays.payloads.length >= 24]).toEqual([[], true]);
  });

  it('when all members are on another node', async () => {
    const only = await member(b, 'only');
    await publish(c, numbers(0, 5));
    await publish(b, numbers(5, 10), 0);
    expect(only.payloads).toEqual(numbers(0, 10));
    const { engine } = a;
    expect([engine.stats.sharedSubscriptions, b.engine.stats.sharedSubscriptions]).toEqual([0, 1]);
  });

  it('according to the strategy, including local members of the dispatching node first', async () => {
    await cluster.close();
    await begin({ shareStrategy: 'local_first' });
    const [local, far] = [await member(a, 'local', { receiveMaximum: 2, acks: 'manual' }), await member(b, 'far')];
    await publish(c, numbers(0, 5));
    expect([local.payloads, far.payloads]).toEqual([
      ['0', '1'],
      ['2', '3', '4'],
    ]);
  });

  it('messages are queued while all members are full, and go to the first member with capacity', async () => {
    const [one, other] = [
      await member(b, 'one', { receiveMaximum: 1, acks: 'manual' }),
      await member(c, 'other', { receiveMaximum: 1, acks: 'manual' }),
    ];
    await publish(a, numbers(0, 4));
    expect([one.payloads, other.payloads]).toEqual([['0'], ['1']]);
    for (let n = 0; n < 3; n++) {
      other.link.onPuback(other.received.at(-1)?.packetId ?? 0, 0);
      await cluster.pass(20);
    }
    expect(other.payloads).toEqual(['1', '2', '3']);
  });

  it('but not a closed member whose last packets are still being processed', async () => {
    const [gone, other] = [await member(b, 'gone', {}, 2), await member(c, 'other', {}, 2)];
    gone.state = 'closed';
    gone.link.onLeaving();
    await cluster.pass(50);
    await publish(a, numbers(0, 4), 2);
    expect(allOf(other)).toEqual(numbers(0, 4));
  });

  it('unacknowledged messages of a client that leaves go to a member on another node', async () => {
    const [gone, other] = [await member(b, 'gone', { acks: 'manual' }), await member(c, 'other')];
    await publish(a, numbers(0, 4));
    expect(gone.payloads).toHaveLength(2);
    await cluster.during(gone.drop());
    await cluster.pass(50);
    expect(allOf(other)).toEqual(numbers(0, 4));
    await publish(b, numbers(4, 6));
    expect(allOf(other)).toEqual(numbers(0, 6));
  });
});

describe('When a node crashes', () => {
  it('the unacknowledged messages of its members go to other members', async () => {
    const [lost, kept, other] = [
      await member(b, 'lost', { acks: 'manual' }),
      await member(b, 'kept', durable('kept', { acks: 'manual' })),
      await member(c, 'other'),
    ];
    await publish(a, numbers(0, 9));
    expect([lost, kept, other].map(({ payloads }) => payloads.length)).toEqual([3, 3, 3]);
    cluster.kill(b);
    await cluster.pass(3_000);
    expect(allOf(other)).toEqual(numbers(0, 9));
  });

  it('another node dispatches the queued messages of a group, and none is lost', async () => {
    const reader = await member(b, 'reader', durable('reader'));
    await publish(c, numbers(0, 3));
    expect(reader.payloads).toEqual(numbers(0, 3));
    await cluster.during(reader.drop());
    const publisher = await publish(c, numbers(3, 6));
    cluster.kill(a); // it was the dispatcher
    for (const payload of numbers(6, 9)) publisher.publish('jobs/1', payload);
    await cluster.pass(3_000);
    const again = await cluster.connect(c, durable('reader'));
    await cluster.pass(200);
    expect(again.payloads).toEqual(numbers(3, 9));
    publisher.publish('jobs/1', '9');
    await cluster.pass(100);
    expect(again.payloads.at(-1)).toBe('9');
  });

  it('that was the dispatcher and had the only member, the group continues with the session', async () => {
    const reader = await member(a, 'reader', durable('reader'));
    const publisher = await publish(c, numbers(0, 3));
    expect(reader.payloads).toEqual(numbers(0, 3));
    await cluster.pass(1_000);
    cluster.kill(a);
    for (const payload of numbers(3, 6)) publisher.publish('jobs/1', payload);
    await cluster.pass(100);
    const again = await cluster.connect(b, durable('reader'));
    await cluster.pass(200);
    expect(again.payloads).toEqual(numbers(3, 6));
  });
});

it('a group keeps its cursor while its only member is on a node that the dispatcher cannot reach', async () => {
  await cluster.close();
  await begin({ trimIntervalMs: 500 });
  await member(c, 'reader', durable('reader'));
  cluster.part(a);
  const reader = await cluster.connect(b, durable('reader'));
  const publisher = await publish(b, numbers(0, 3));
  expect(publisher.log).toHaveLength(3);
  await cluster.stop(c); // that announced the member to the first node
  await cluster.pass(2_000);

  let answer = () => {};
  const isAnswered = new Promise<void>((resolve) => {
    answer = resolve;
  });
  const find = a.storage.committedOffsets.bind(a.storage);
  jest.spyOn(a.storage, 'committedOffsets').mockImplementation((group) => isAnswered.then(() => find(group)));
  cluster.join(a);
  await cluster.pass(2_000);
  const [log] = await cluster.listShards('mqtt/default/messages/');
  expect(await a.storage.describeShard(log as ShardId)).toMatchObject({ logStart: 0, end: 3 });
  answer();
  await cluster.pass(200);
  expect(reader.payloads).toEqual(numbers(0, 3));
});

it('a stopping node trims nothing needed by a group whose member it discovers only then', async () => {
  await cluster.close();
  await begin({ trimIntervalMs: 300 });
  await member(c, 'reader', durable('reader'));
  cluster.part(a);
  const reader = await cluster.connect(b, durable('reader'));
  await cluster.during(reader.disconnect());
  await publish(b, numbers(0, 3));
  await cluster.stop(c); // that announced the member to the first node
  const slow = await cluster.connect(a, { clientId: 'slow', acks: 'manual' }); // its shutdown waits for this one
  slow.subscribe('$share/h/slow', { qos: 1 });
  await cluster.pass(1_000);
  slow.publish('slow', 'x', { qos: 1 });
  await cluster.pass(100);
  expect(slow.payloads).toEqual(['x']);

  const ended = a.engine.close();
  cluster.join(a);
  await cluster.during(ended);
  const again = await cluster.connect(b, durable('reader'));
  await cluster.pass(3_000);
  expect(again.payloads).toEqual(numbers(0, 3));
});

it.each([
  ['does not hear one of the others', () => cluster.part(a, c)],
  ['cannot write places', () => jest.spyOn(a.storage, 'commitOffsets').mockRejectedValue(new TypeError('away'))],
])('a new group misses nothing published after SUBACK, even if the dispatcher stops and %s', async (_, goesWrong) => {
  const slow = await member(a, 'slow', { acks: 'manual' }); // the shutdown waits for this one
  await publish(b, ['0']);
  expect(slow.payloads).toEqual(['0']);
  goesWrong();
  await cluster.pass(3_000);
  const ended = a.engine.close();
  const first = await cluster.connect(b, { clientId: 'first' });
  first.subscribe('$share/new/jobs/#', { qos: 1 });
  for (let n = 0; n < 500 && !first.log.some((line) => line.startsWith('suback')); n++) await cluster.pass(10);
  await publish(b, ['1']);
  await cluster.during(ended);
  await cluster.pass(3_000);
  expect(first.payloads).toEqual(['1']);
});

it('a group cursor is deleted if the last member left while a node was unreachable, and no member returned', async () => {
  const places = () => a.storage.committedOffsets('mqtt/default/shares/g/jobs/#');
  const only = await member(b, 'only');
  cluster.part(c);
  await cluster.pass(3_000);
  await cluster.during(only.disconnect());
  await cluster.pass(1_000);
  expect(await places()).toHaveLength(1);
  cluster.join(c);
  await cluster.pass(3_000);
  await cluster.pass(60_000);
  expect(await places()).toEqual([]);
});

it('the cursor of a group that ended with its dispatcher is deleted', async () => {
  const places = () => b.storage.committedOffsets('mqtt/default/shares/g/jobs/#');
  await member(a, 'only');
  expect(await places()).toHaveLength(1);
  cluster.kill(a);
  await cluster.pass(3_000);
  await cluster.pass(60_000);
  expect(await places()).toEqual([]);
  expect((await cluster.meta.range({ prefix: 'mqtt/default/groups/' })).count).toBe(0);
});

it('a group cursor stays if the only member is offline and was on the dispatcher', async () => {
  const reader = await member(a, 'reader', durable('reader'));
  await cluster.during(reader.drop());
  cluster.kill(a);
  await publish(c, numbers(0, 3));
  await cluster.pass(3_000);
  await cluster.pass(60_000);
  const again = await cluster.connect(b, durable('reader'));
  await cluster.pass(200);
  expect(again.payloads).toEqual(numbers(0, 3));
});

it('messages published while the members of a group were unreachable are dispatched when they are reachable again', async () => {
  const only = await member(b, 'only');
  cluster.part(a, b);
  await cluster.pass(3_000);
  await publish(c, ['x']);
  expect(only.payloads).toEqual([]);
  cluster.join(a, b);
  await cluster.pass(3_000);
  expect(only.payloads).toEqual(['x']);
});

it('a broker shuts down even if a member is migrating from a dispatcher that has just crashed', async () => {
  await member(a, 'm', durable('m'));
  cluster.freeze(a);
  const answered = jest.fn();
  void new ScriptedClient(cluster.clock, durable('m')).connect(b.engine).then(answered, answered);
  await cluster.pass(1_000);
  await cluster.stop(b);
  expect(answered).toHaveBeenCalled();
});

it('a graceful shutdown neither skips nor duplicates messages', async () => {
  const members = [await member(b, 'one'), await member(c, 'other', durable('other'))];
  const publisher = await cluster.connect(c, { clientId: 'p' });
  const stopped = a.engine.close();
  let n = 0;
  const publishing = (async () => {
    for (; n < 100; n++) {
      publisher.publish('jobs/1', String(n), { qos: n % 2 === 0 ? 1 : 2 });
      await cluster.pass(10);
    }
  })();
  await Promise.all([stopped, publishing]);
  await cluster.pass(2_000);
  expect(allOf(...members)).toEqual(numbers(0, 100));
});

it('groups keep their cursors when a cluster switches from single-broker to multi-broker mode and back', async () => {
  await cluster.close();
  cluster = new Cluster({}, 'one');
  let alone = await cluster.start(1);
  const reader = await member(alone, 'reader', durable('reader'));
  await cluster.during(reader.drop());
  await publish(alone, numbers(0, 3));
  cluster.kill(alone);

  cluster.mode = 'many';
  const lives = [await cluster.start(1), await cluster.start(2)] as const;
  const again = await member(lives[1], 'reader', durable('reader'));
  expect(again.payloads).toEqual(numbers(0, 3));
  await cluster.pass(1_000);
  await cluster.during(again.drop());
  await publish(lives[1], numbers(3, 6));
  for (const life of lives) cluster.kill(life);

  cluster.mode = 'one';
  alone = await cluster.start(1);
  const last = await member(alone, 'reader', durable('reader'));
  await publish(alone, numbers(6, 8));
  expect(last.payloads).toEqual(numbers(3, 8));
});

it.each(['many', 'one'] as const)(
  'after the graceful shutdown of one of %s, the next dispatcher sends only messages that no member has received',
  async (mode) => {
    await cluster.close();
    cluster = new Cluster({}, mode);
    const first = await cluster.start(1);
    const second = mode === 'many' ? await cluster.start(2) : first;
    const slow = await member(second, 'slow', { ...durable('slow'), acks: 'manual', receiveMaximum: 1 }, 2);
    const quick = await member(second, 'quick', durable('quick'), 2);
    await publish(second, ['0', '1']); // `slow` has one of them, and does not acknowledge it
    await publish(second, numbers(2, 12), 2);
    expect([slow.payloads.length, quick.payloads.length]).toEqual([1, 11]);
    await cluster.stop(first);
    const next = mode === 'many' ? second : await cluster.start(1);
    const back = mode === 'many' ? quick : await member(next, 'quick', durable('quick'), 2);
    await publish(next, ['12'], 2);
    await cluster.pass(5_000);
    expect(back.payloads.slice(mode === 'many' ? 11 : 0)).toEqual([...slow.payloads, '12']);
  },
);
