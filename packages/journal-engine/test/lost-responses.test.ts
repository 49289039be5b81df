// Tests lost responses to applied metadata requests. The journal must not assume that an unapplied change succeeded,
// and every acknowledged record must survive the next startup.

import { expect, it, jest } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { MetaError } from '@robustmq/meta-raft/client';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { parseShardId } from '@robustmq/storage-adapter';
import { JournalError } from '../src/model/errors.js';
import { JournalMetadataStore } from '../src/registry/journal-metadata-store.js';
import { startJournal } from '../src/start-journal.js';
import { readAll, SimulatedJournal } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SEEDS = 12;
const SMALL = {
  segmentBytes: 1024,
  compactSegmentBytes: 1024,
  tailCacheBytes: 0,
  indexIntervalBytes: 256,
  flushBytes: 1,
};

/** The metadata client of one journal instance. It occasionally applies a transaction and loses the response. */
class Forgetful {
  readonly client: MetaClient;
  mode: 'answers' | 'forgets' | 'gone' = 'answers';

  constructor(meta: MetaClient, prng: Prng) {
    this.client = {
      get: (key, options) => meta.get(key, options),
      range: (selector, options) => meta.range(selector, options),
      put: (key, value, options) => meta.put(key, value, options),
      delete: (selector, options) => meta.delete(selector, options),
      transact: async (transaction, options) => {
        if (this.mode === 'gone') throw new MetaError('UNAVAILABLE', 'this process was killed');
        const outcome = await meta.transact(transaction, options);
        if (this.mode === 'forgets' && prng.chance(0.3)) throw new MetaError('UNAVAILABLE', 'the answer was lost');
        return outcome;
      },
      grantLease: (ttlMs, options) => meta.grantLease(ttlMs, options),
      keepLeaseAlive: (id, options) => meta.keepLeaseAlive(id, options),
      revokeLease: (id, options) => meta.revokeLease(id, options),
      watch: (selector, options) => meta.watch(selector, options),
      close: () => meta.close(),
    };
  }
}

it.each(['keep', 'compact'] as const)('a shard with cleanup %s retains acknowledged records', async (cleanup) => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const prng = createPrng(`lost answers ${seed}`);
    const world = new SimulatedJournal(SMALL);
    const { clock } = world;
    const newest = new Map<string, string>();
    for (let life = 0; life < 3; life++) {
      const meta = new Forgetful(world.meta.connect(), prng);
      const disk = world.diskUntilKill();
      const journal = await startJournal(world.options, { disk, clock, meta: meta.client, prng });
      const shard = await journal.storage.createShard('s', { cleanup });
      const found = await readAll(journal, shard);
      expect([seed, life, found]).toEqual([seed, life, expect.arrayContaining([...newest.values()])]);
      meta.mode = 'forgets';
      for (let i = 0; i < 60; i++) {
        const key = cleanup === 'compact' ? `k${i % 5}` : `${life}/${i}`;
        const value = `${life}/${i}-${'x'.repeat(60)}`;
        const { firstOffset } = await journal.storage.append(shard, [{ key, payload: Buffer.from(value) }]);
        newest.set(key, `${firstOffset}:${value}`);
        if (prng.chance(0.3)) await clock.advanceAndSettle(prng.between(1, 400));
        if (prng.chance(0.2)) await journal.checkpoint();
        // it may be waiting for the metadata, which needs the clock to advance
        if (prng.chance(0.3)) void journal.runMaintenance();
      }
      await journal.checkpoint();
      meta.mode = 'gone';
      world.kill();
    }
  }
});

function loseResponseToNextCreation(): void {
  const create = jest.spyOn(JournalMetadataStore.prototype, 'createShard');
  create.mockImplementation(async function (this: JournalMetadataStore, ...given) {
    create.mockRestore();
    await this.createShard(...given);
    throw new JournalError('UNAVAILABLE', 'the answer was lost');
  });
}

it('a repeated creation opens the unreplicated shard that the first one has registered', async () => {
  const world = new SimulatedJournal(SMALL);
  const { disk, clock } = world;
  const start = () => startJournal(world.options, { disk, clock, meta: world.meta.connect() });
  const journal = await start();
  loseResponseToNextCreation();
  await expect(journal.storage.createShard('s', { cleanup: 'keep' })).rejects.toThrow('the answer was lost');
  const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
  await journal.storage.append(shard, [{ payload: Buffer.from('first') }]);
  await journal.close();
  const restarted = await start();
  expect(await readAll(restarted, shard)).toEqual(['0:first']);
  await restarted.close();
});

it('in a cluster, any call opens such a shard, and only on the node that has registered it', async () => {
  const cluster = new SimulatedNodes({ replicationFactor: 1 });
  const [owner, peer] = cluster.nodes;
  const shard = parseShardId('s');
  await cluster.pass(2_000, () => Promise.all(cluster.nodes.map((node) => node.start())));
  const outcomeOf = (call: () => Promise<unknown>) =>
    cluster.pass(1_000, () =>
      call().then(
        () => 'done',
        ({ code }) => code,
      ),
    );
  loseResponseToNextCreation();
  expect(await outcomeOf(() => lifeOf(owner).storage.createShard(shard, { cleanup: 'keep' }))).toBe('UNAVAILABLE');
  expect(await outcomeOf(() => lifeOf(peer).storage.describeShard(shard))).toBe('NOT_LEADER');
  expect(await outcomeOf(() => lifeOf(owner).storage.describeShard(shard))).toBe('UNAVAILABLE');
  expect(await outcomeOf(() => lifeOf(owner).storage.append(shard, [{ payload: Buffer.from('first') }]))).toBe('done');
});

it.each([
  ['claim', true, []],
  ['claim', false, ['0:kept']],
  ['creation', true, []],
  ['creation', false, ['0:kept']],
])('a %s settles a deletion with an unknown outcome (applied: %s)', async (next, isApplied, records) => {
  const world = new SimulatedJournal(SMALL);
  await using journal = await world.start();
  const shard = await journal.storage.createShard('s');
  await journal.storage.append(shard, [{ payload: Buffer.from('kept') }]);
  const { deleteShard } = JournalMetadataStore.prototype;
  jest.spyOn(JournalMetadataStore.prototype, 'deleteShard').mockImplementationOnce(async function (
    this: JournalMetadataStore,
    registered,
  ) {
    if (isApplied) await deleteShard.call(this, registered);
    throw new JournalError('UNAVAILABLE', 'the response was lost');
  });
  await expect(journal.storage.deleteShard(shard)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  if (next === 'claim') await journal.storage.claim(7);
  expect(await readAll(journal, await journal.storage.createShard('s'))).toEqual(records);
});
