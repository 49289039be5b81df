// Share groups without a connected member are parked: messages do not visit them, and they still lose none.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { DeliveryStats } from '../../src/sessions/delivery/delivery-stats.js';
import { OfflineIndex } from '../../src/sessions/delivery/offline-index.js';
import { ShareDispatcher } from '../../src/share-groups/dispatch/share-dispatcher.js';
import { Cluster } from '../support/cluster-fixture.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';

const GROUPS = Array.from({ length: 12 }, (_, n) => `g${n}`);
const REVIEW_MS = 2000;
const TRIM_MS = 61_000;

afterEach(() => {
  jest.restoreAllMocks();
});

/** Returns a function that lists the groups to which messages have been dispatched since. */
function watchVisits(): () => string[] {
  const dispatch = jest.spyOn(ShareDispatcher.prototype, 'dispatch');
  return () => dispatch.mock.calls.map(([, { group }]) => group);
}

describe('Offline share groups', () => {
  const run = useEngine();

  async function join(group: string) {
    const member = await run.connect(durable(group));
    member.subscribe(`$share/${group}/t`);
    await settle();
    return member;
  }

  async function pass(ms: number): Promise<void> {
    await run.clock.advanceAndSettle(ms);
    await settle();
  }

  /** The groups have been online, and have received a message. */
  async function abandon(groups: readonly string[]): Promise<void> {
    const members = [];
    for (const group of groups) members.push(await join(group));
    await run.publish('before');
    for (const member of members) await member.drop();
    await pass(REVIEW_MS);
  }

  const backlogOf = async (group: string) => (await run.connect(durable(group))).payloads;

  it('are not visited by a message, which is recorded once for all of them', async () => {
    await abandon(GROUPS);
    const live = await join('live');
    const visits = watchVisits();
    const record = jest.spyOn(OfflineIndex.prototype, 'record');
    await run.publish('a');
    expect([visits(), live.payloads]).toEqual([['live'], ['a']]);
    expect(record.mock.calls.flatMap(([filters]) => filters)).toHaveLength(1);
    for (const group of GROUPS) expect(await backlogOf(group)).toEqual(['a']);
  });

  it('each count a dropped QoS 0 message, without a visit', async () => {
    await abandon(GROUPS);
    const publisher = await run.connect({ clientId: 'p' });
    const visits = watchVisits();
    const drop = jest.spyOn(DeliveryStats.prototype, 'drop');
    publisher.publish('t', 'a', { qos: 0 });
    await settle();
    expect(visits()).toEqual([]);
    expect(drop.mock.calls.reduce((sum, [, , count = 1]) => sum + count, 0)).toBe(GROUPS.length);
    expect(drop.mock.calls[0]?.[1]).toEqual({ client: '$share/g0/t', topic: 't' });
    const member = await run.connect(durable('g0'));
    publisher.publish('t', 'b', { qos: 0 });
    await settle();
    expect(member.payloads).toEqual(['b']);
  });

  it.each(['trim', 'restart', 'crash', 'crash after a checkpoint'] as const)(
    'each get the messages since they left, after a %s',
    async (event) => {
      const options = { ...ENGINE_OPTIONS, indexCheckpointBytes: event === 'crash after a checkpoint' ? 1 : 0 };
      await run.engine.close();
      await run.start(options);
      await abandon(['early', 'gone']);
      await run.publish('a');
      await abandon(['late']);
      await run.publish('b');
      await run.connect({ clientId: 'gone', cleanStart: true });
      await pass(TRIM_MS);
      await run.publish('c');
      if (event === 'restart') await run.engine.close();
      if (event !== 'trim') await (event === 'restart' ? run.start(options) : run.killAndRestart(options));
      await pass(TRIM_MS);
      await run.publish('d');
      expect(await backlogOf('late')).toEqual(['b', 'c', 'd']);
      await pass(TRIM_MS);
      expect(await backlogOf('early')).toEqual(['a', 'before', 'b', 'c', 'd']);
    },
  );

  it('keep their unacknowledged and unread messages in order, and are live again afterwards', async () => {
    const slow = await run.connect(durable('g', { receiveMaximum: 1, acks: 'manual' }));
    slow.subscribe('$share/g/t');
    await run.publish('a', 'b');
    await slow.drop();
    await pass(REVIEW_MS);
    await run.publish('c');
    const back = await run.connect(durable('g'));
    await pass(REVIEW_MS);
    await run.publish('d');
    expect(back.payloads).toEqual(['a', 'b', 'c', 'd']);
  });

  it('serve a new member, also when they have no backlog', async () => {
    await abandon(['g']);
    const member = await run.connect({ clientId: 'new' });
    member.subscribe('$share/g/t');
    await settle();
    await run.publish('a');
    expect(member.payloads).toEqual(['a']);
  });
});

describe.each([1, 3])('Offline share groups in a cluster with %i shards', (publisherShards) => {
  let cluster: Cluster;
  afterEach(() => cluster.close());

  async function passSeconds(seconds: number): Promise<void> {
    for (let step = 0; step < 4 * seconds; step++) await cluster.pass(250);
  }

  it.each(['stays', 'crashes'] as const)('are not visited, and lose nothing if the coordinator %s', async (fate) => {
    cluster = new Cluster({ publisherShards });
    const lives = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
    const members = [];
    for (const group of ['g', 'h']) {
      members.push(await cluster.connect(at(lives, 1), durable(group)));
      members.at(-1)?.subscribe(`$share/${group}/t`);
    }
    await passSeconds(2);
    for (const member of members) await cluster.during(member.drop());
    await passSeconds(4);
    const visits = watchVisits();
    const sent = [...'abcdef'];
    for (const clientId of sent) (await cluster.connect(at(lives, 2), { clientId })).publish('t', clientId);
    await passSeconds(1);
    expect(visits()).toEqual([]);
    if (fate === 'crashes') {
      await cluster.kill(at(lives, 0));
      await passSeconds(15);
    }
    const back = [await cluster.connect(at(lives, 1), durable('g')), await cluster.connect(at(lives, 2), durable('h'))];
    await passSeconds(3);
    expect(back.map(({ payloads }) => payloads.sort())).toEqual([sent, sent]);
  });
});
