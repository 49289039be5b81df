import { beforeEach, describe, expect, it } from '@jest/globals';
import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import { GroupOffsets } from './group-offsets.js';

const shard = parseShardId('orders');
const at = (offset: number) => [{ shard, offset: offset as Offset }];

/** A connection to the metadata that can hang, and deliver a request after the caller has timed out. */
class SlowWay {
  readonly client: MetaClient;
  state: 'open' | 'hangs' = 'open';
  readonly #late: (() => Promise<unknown>)[] = [];

  constructor(meta: MemoryMeta) {
    const near = meta.connect();
    this.client = {
      get: near.get.bind(near),
      range: near.range.bind(near),
      put: near.put.bind(near),
      delete: near.delete.bind(near),
      transact: async (transaction, options) => {
        if (this.state === 'open') return await near.transact(transaction, options);
        this.#late.push(() => meta.connect().transact(transaction)); // like etcd, it does not deduplicate requests
        throw new MetaError('DEADLINE', 'no answer in time');
      },
      grantLease: near.grantLease.bind(near),
      keepLeaseAlive: near.keepLeaseAlive.bind(near),
      revokeLease: near.revokeLease.bind(near),
      watch: near.watch.bind(near),
      close: near.close.bind(near),
    };
  }

  async arrive(): Promise<void> {
    for (const carryOut of this.#late.splice(0)) await carryOut();
  }
}

describe('group offsets', () => {
  let meta: MemoryMeta;
  let way: SlowWay;
  let offsets: GroupOffsets;
  let others: GroupOffsets;

  beforeEach(async () => {
    meta = createMemoryMeta();
    way = new SlowWay(meta);
    const clock = new ManualClock();
    offsets = new GroupOffsets(way.client, clock, 0);
    others = new GroupOffsets(meta.connect(), clock, 0);
    await offsets.commit('group', at(1));
    way.state = 'hangs';
    await expect(offsets.commit('group', at(57))).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'unknown' });
    way.state = 'open';
  });

  it('keep a commit if an older one arrives after it', async () => {
    await offsets.commit('group', at(433));
    await way.arrive();
    expect(await offsets.committed('group')).toEqual(at(433));
  });

  it('keep the commit of another process, too', async () => {
    await others.commit('group', at(433));
    await way.arrive();
    expect(await others.committed('group')).toEqual(at(433));
  });

  it('stay deleted', async () => {
    await offsets.deleteGroup('group');
    await way.arrive();
    expect(await offsets.committed('group')).toEqual([]);
  });

  it('can be moved back, and such commits are not treated as stale', async () => {
    await others.commit('group', at(433));
    await offsets.commit('group', at(12));
    await way.arrive();
    expect(await others.committed('group')).toEqual(at(12));
  });

  it('continue if an abandoned commit was applied first', async () => {
    await way.arrive();
    expect(await others.committed('group')).toEqual(at(57));
    await offsets.commit('group', at(58));
    expect(await others.committed('group')).toEqual(at(58));
  });

  it('are all stored when many processes commit concurrently', async () => {
    const clock = new ManualClock();
    const many = Array.from({ length: 8 }, () => new GroupOffsets(meta.connect(), clock, 0));
    for (let round = 1; round <= 5; round++)
      await Promise.all(many.map((each, n) => each.commit(`group ${n}`, at(round))));
    for (const n of many.keys()) expect(await offsets.committed(`group ${n}`)).toEqual(at(5));
  });
});

describe('generations of a group', () => {
  const clock = new ManualClock();
  const fenced = { code: 'GENERATION_FENCED' };

  it('reject locally queued commits when a later generation starts', async () => {
    const meta = createMemoryMeta();
    const offsets = new GroupOffsets(meta.connect(), clock, 0);
    const older = offsets.commit('group', at(1), 1);
    const later = offsets.commit('group', [], 2);
    await expect(older).rejects.toMatchObject(fenced);
    await later;
    expect(await offsets.committed('group')).toEqual([]);
    await expect(offsets.commit('group', at(1), 1)).rejects.toMatchObject(fenced);
  });

  it('are requested again when a takeover is repeated, because the group may have been deleted', async () => {
    const meta = createMemoryMeta();
    const [one, another] = [1, 2].map(() => new GroupOffsets(meta.connect(), clock, 0)) as [GroupOffsets, GroupOffsets]; // two
    await one.commit('group', [], 2);
    await another.deleteGroup('group');
    await one.commit('group', [], 2);
    await expect(another.commit('group', at(1), 1)).rejects.toMatchObject(fenced);
  });

  it('reject one commit of a shared transaction, and store the others regardless of their size', async () => {
    const meta = createMemoryMeta();
    const [one, another] = [1, 2].map(() => new GroupOffsets(meta.connect(), clock, 0)) as [GroupOffsets, GroupOffsets]; // two
    const large = Array.from({ length: 500 }, (_, n) => ({ shard: parseShardId(`${n}`), offset: n as Offset }));
    await one.commit('taken', at(1), 1);
    await another.commit('taken', at(2), 2);
    await one.commit('between', at(0)); // it now knows the latest revision, but not its content
    const outcomes = await Promise.allSettled([
      one.commit('plain', at(3)),
      one.commit('taken', at(4), 1),
      one.commit('large', large, 7),
    ]);
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(outcomes[1]).toMatchObject({ reason: fenced });
    expect(await one.committed('taken')).toEqual(at(2));
    expect(await one.committed('plain')).toEqual(at(3));
    expect(await one.committed('large')).toHaveLength(500);
    await expect(another.commit('large', at(0), 6)).rejects.toMatchObject(fenced);
  });
});

describe('group deletions', () => {
  const fenced = { code: 'GENERATION_FENCED' };
  let meta: MemoryMeta;
  let clock: ManualClock;
  let offsets: GroupOffsets;

  beforeEach(() => {
    meta = createMemoryMeta();
    clock = new ManualClock();
    offsets = new GroupOffsets(meta.connect(), clock, 100);
  });

  it('share transactions, however many are concurrent', async () => {
    const groups = Array.from({ length: 400 }, (_, n) => `group ${n}`);
    const committed = Promise.all(groups.map((group) => offsets.commit(group, at(1))));
    await clock.advanceAndSettle(100);
    await committed;
    const before = meta.revision;
    const client = meta.connect();
    let transactions = 0;
    beforeTransactions(client, () => transactions++);
    const ending = new GroupOffsets(client, clock, 100);
    const ended = Promise.all(groups.map((group) => ending.deleteGroup(group)));
    await clock.advanceAndSettle(100);
    await ended;
    expect(transactions).toBeLessThanOrEqual(8); // 60 groups each, and one to learn the latest revision
    expect(meta.revision - before).toBe(7);
    for (const group of groups) expect(await offsets.committed(group)).toEqual([]);
  });

  it('are applied in request order with the commits of the group', async () => {
    const changes = [
      offsets.commit('back again', at(1), 7),
      offsets.deleteGroup('back again'),
      offsets.commit('back again', at(2), 1), // its generations restart
      offsets.commit('gone', at(1)),
      offsets.deleteGroup('gone'),
      offsets.commit('gone', at(2)),
      offsets.deleteGroup('gone'),
    ];
    await clock.advanceAndSettle(100);
    await Promise.all(changes);
    expect(await offsets.committed('back again')).toEqual(at(2));
    expect(await offsets.committed('gone')).toEqual([]);
  });

  it('do not admit a commit that a later generation has fenced', async () => {
    const others = new GroupOffsets(meta.connect(), clock, 0);
    const taken = others.commit('group', [], 2);
    await clock.advanceAndSettle(0);
    await taken;
    const outcomes = Promise.allSettled([offsets.commit('group', at(1), 1), offsets.deleteGroup('group')]);
    await clock.advanceAndSettle(100);
    expect(await outcomes).toMatchObject([{ status: 'rejected', reason: fenced }, { status: 'fulfilled' }]);
  });

  it('do not wait for a pause in the commits of other groups', async () => {
    const client = meta.connect();
    const busy = new GroupOffsets(client, clock, 100);
    const commits: Promise<void>[] = [];
    beforeTransactions(client, () => {
      if (commits.length < 20) commits.push(busy.commit('busy', at(commits.length)));
    });
    commits.push(busy.commit('busy', at(0)));
    let commitsBeforeEnd: number | undefined;
    const end = busy.deleteGroup('group').then(() => {
      commitsBeforeEnd = commits.length;
    });
    await clock.advanceAndSettle(5_000);
    await Promise.all([...commits, end]);
    expect(commitsBeforeEnd).toBeLessThan(5);
  });
});

it('offsets are read for more groups than fit in one response', async () => {
  const offsets = new GroupOffsets(createMemoryMeta().connect(), new ManualClock(), 0);
  const committed = new Map(Array.from({ length: 1050 }, (_, n) => [`fleet/${2 * n}`, 2 * n]));
  await Promise.all(Array.from(committed, ([group, offset]) => offsets.commit(group, at(offset))));
  const asked = ['nobody', ...Array.from({ length: 2100 }, (_, n) => `fleet/${(n + 7) % 2100}`)];
  const found = await offsets.committedOf(asked);
  expect(found.map(([first]) => first?.offset)).toEqual(asked.map((group) => committed.get(group)));
});

describe('groups with long names', () => {
  const longest = parseShardId('s'.repeat(255));
  const lengths = [3_567, 3_824, 3_825, 4_050, 4_076, 4_077, 65_535];

  it('are committed, read and deleted like others, regardless of length', async () => {
    const offsets = new GroupOffsets(createMemoryMeta().connect(), new ManualClock(), 0);
    const names = ['short', ...lengths.map((length) => 'g'.repeat(length))];
    const own = (n: number) => [...at(n), { shard: longest, offset: (n + 1) as Offset }];
    await Promise.all(names.map((name, n) => offsets.commit(name, own(n), n)));
    for (const [n, name] of names.entries())
      expect(await offsets.committed(name)).toEqual(expect.arrayContaining(own(n)));
    expect((await offsets.committedOf(names)).map((found) => found.length)).toEqual(names.map(() => 2));
    await Promise.all(names.map((name) => offsets.deleteGroup(name)));
    expect(await offsets.committedOf(names)).toEqual(names.map(() => []));
  });

  it('resume at the offsets that earlier versions stored', async () => {
    const client = createMemoryMeta().connect();
    const offsets = new GroupOffsets(client, new ManualClock(), 0);
    const names = [3_567, 3_825, 4_050, 4_073].map((length) => 'g'.repeat(length));
    for (const name of names) await client.put(`journal/offsets/${name}/orders`, Buffer.from('7'));
    expect(await offsets.committedOf(names)).toEqual(names.map(() => at(7)));
    await Promise.all(names.map((name) => offsets.commit(name, at(8))));
    for (const name of names) expect(await offsets.committed(name)).toEqual(at(8));
  });
});

it('a commit that the metadata can never accept is rejected without affecting others', async () => {
  const client = createMemoryMeta().connect();
  const transact = client.transact.bind(client);
  client.transact = async (transaction, options) => {
    if (transaction.then.some((each) => 'put' in each && each.put.key.includes('wrong')))
      throw new MetaError('TOO_LARGE', 'a key is too long');
    return await transact(transaction, options);
  };
  const offsets = new GroupOffsets(client, new ManualClock(), 0);
  const groups = ['first', 'wrong', 'last'];
  const outcomes = await Promise.allSettled(groups.map((group) => offsets.commit(group, at(5))));
  expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect(outcomes[1]).toMatchObject({ reason: { code: 'INVALID_ARGUMENT', next: 'never' } });
  expect(await offsets.committedOf(groups)).toEqual([at(5), [], at(5)]);
});

function beforeTransactions(client: MetaClient, act: () => void): void {
  const transact = client.transact.bind(client);
  client.transact = (...call) => {
    act();
    return transact(...call);
  };
}

it('a process that commits without pause does not starve a slower one', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const { client } = new SlowWay(meta);
  const transact: MetaClient['transact'] = async (transaction) => {
    for (let turn = 0; turn < 5; turn++) await nextTurn(clock);
    return await client.transact(transaction);
  };
  const busy = new GroupOffsets(meta.connect(), clock, 0);
  const slow = new GroupOffsets({ ...client, transact }, clock, 0);
  let commits = 0;
  void (async () => {
    while (commits < 200) await busy.commit('busy', at(commits++));
  })();
  await slow.commit('slow', at(7));
  expect(commits).toBeLessThan(200);
  expect(await slow.committed('slow')).toEqual(at(7));
});

it('stores the offsets of all partitions in one key, and applies later commits and deletions of single ones', async () => {
  const meta = createMemoryMeta();
  const offsets = new GroupOffsets(meta, new ManualClock(), 0);
  const partition = (n: number) => parseShardId(`jobs/${n}-of-3`);
  const of = (...values: number[]) =>
    values.map((offset, n) => ({ shard: partition(n + 1), offset: offset as Offset }));
  const keys = async () => (await meta.range({ prefix: 'journal/offsets/' })).kvs.map(({ key }) => key);
  await offsets.commit('g', of(5, 0, 7));
  expect(await keys()).toEqual(['journal/offsets/g/jobs/*-of-3']);
  await offsets.commit('g', of(2));
  expect(await offsets.committed('g')).toEqual(of(2, 0, 7));
  await offsets.commit('g', of(1, 8, 9));
  expect(await offsets.committedOf(['g', 'h'])).toEqual([of(1, 8, 9), []]);
  await offsets.commit('g', of(4));
  await offsets.deleteShard(partition(3));
  expect(await offsets.committed('g')).toEqual(of(4, 8));
  for (const n of [1, 2]) await offsets.deleteShard(partition(n));
  expect(await keys()).toEqual([]);
  await meta.close();
});

it('commits a full transaction of groups that a peer has deleted meanwhile', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const [own, peer] = [new GroupOffsets(meta.connect(), clock, 0), new GroupOffsets(meta.connect(), clock, 0)];
  const groups = Array.from({ length: 120 }, (_, n) => `group-${n}`);
  await Promise.all([...groups.map((group) => own.commit(group, at(1), 1)), own.drain()]);
  await Promise.all([...groups.map((group) => peer.deleteGroup(group)), peer.drain()]);
  await Promise.all([...groups.map((group) => own.commit(group, at(2), 1)), own.drain()]);
  expect(await peer.committedOf(groups)).toEqual(groups.map(() => at(2)));
});
