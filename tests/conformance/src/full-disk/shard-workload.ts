// An application that appends to one shard or to hundreds, and frees them by trimming, by tombstones or by deletion.

import { deepStrictEqual, ok } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { eventually } from '@robustmq/e2e/eventually';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { systemClock } from '@robustmq/stdx/clock';
import { parseOffset, type ShardStorage } from '@robustmq/storage-adapter';
import { isStored, type Run } from './run.js';

interface Shard {
  readonly name: string;
  readonly freedBy: 'trim' | 'tombstones' | 'deletion';
}

/** Small records cost the most time, so large ones fill the rest of the disk. */
const SMALL = { records: [0, 0, 10_000, 10_000, 10_000, 100_000], bytes: 60 };

export async function runShardWorkload(run: Run, storage: ShardStorage): Promise<void> {
  const { plan, prng } = run;
  const methods = plan.pick([['trim'], ['deletion'], ['tombstones'], ['trim', 'tombstones', 'deletion']] as const);
  const length = plan.pick([1, 8, 50, 300]);
  const shards = Array.from({ length }, (_, index): Shard => ({ name: `s/${index}`, freedBy: plan.pick(methods) }));
  const largeBytes = plan.pick([8 * KiB, 32 * KiB, 256 * KiB, 4 * MiB]);
  const burstBytes = plan.pick([MiB, 8 * MiB, 64 * MiB]);
  const smallMax = plan.pick(SMALL.records);

  const append = async ({ name }: Shard, count: number, bytes: number): Promise<number> => {
    const records = Array.from({ length: count }, () => ({ key: randomUUID(), payload: run.payload(bytes) }));
    const appended = storage.append(name, records).then(({ lastOffset }) => run.note(`end/${name}`, lastOffset + 1));
    return (await isStored(appended)) ? count * bytes : 0;
  };
  const burst = async (): Promise<number> => {
    const appends: Promise<number>[] = [];
    for (let count = 0; count < 40 && run.get('small') < smallMax; count++) {
      run.note('small', run.get('small') + 250);
      appends.push(append(prng.pick(shards), 250, SMALL.bytes));
    }
    for (let left = prng.between(1, burstBytes); left > 0; left -= largeBytes)
      appends.push(append(prng.pick(shards), 1, largeBytes));
    const bytes = (await Promise.all(appends)).reduce((sum, one) => sum + one, 0);
    return bytes > 0 ? bytes : await append(prng.pick(shards), 1, 256 * KiB);
  };

  if (!run.get('full'))
    await Promise.all(
      shards.map(({ name, freedBy }) =>
        storage.createShard(name, { cleanup: freedBy === 'tombstones' ? 'compact' : 'delete' }),
      ),
    );
  await run.fill(burst);
  for (const [index, shard] of shards.entries()) {
    if (!run.get(`freed/${shard.name}`))
      await free(run, storage, shard, (done) => run.reached('drain', (index + done) / length));
    run.note(`freed/${shard.name}`);
  }
  await storage.createShard('next', { cleanup: 'delete' });
  await run.refill((payload) => storage.append('next', [{ payload }]), run.get('filled') / 2);
}

/** Reads every acknowledged record before it is deleted. */
async function free(run: Run, storage: ShardStorage, { name, freedBy }: Shard, onProgress: (done: number) => void) {
  const end = run.get(`end/${name}`);
  for (let from = run.get(`read/${name}`); from < end; ) {
    const page = await storage.read(name, { from: parseOffset(from), maxRecords: 5000, maxBytes: 4 * MiB });
    const records = page.records.filter(({ offset }) => offset < end);
    const offsets = records.map(({ offset }) => offset);
    // After a kill, the tombstones of a page may have been stored already.
    if (freedBy !== 'tombstones' || !run.get('killed/drain'))
      deepStrictEqual(
        offsets,
        Array.from(offsets.keys(), (index) => from + index),
      );
    ok(page.next > from, `${name} has lost the records from ${from} on`);
    from = Math.min(end, page.next);
    await storage.commitOffsets('reader', [{ shard: name, offset: parseOffset(from) }]);
    const tombstones = records.map(({ key = '' }) => ({ key, payload: '' }));
    if (freedBy === 'tombstones' && records.length > 0)
      await eventually(() => storage.append(name, tombstones), { timeoutMs: 30_000 });
    if (freedBy === 'trim') await storage.trim(name, parseOffset(from));
    run.note(`read/${name}`, from);
    onProgress(from / end / 2);
  }
  if (freedBy === 'deletion' && (await storage.listShards(name)).some((id) => id === name)) {
    const deleted = storage.deleteShard(name);
    systemClock.setTimer(20, () => onProgress(1)); // a kill may interrupt the deletion
    await deleted;
  }
  onProgress(1);
}
