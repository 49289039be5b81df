// Applies retention and compaction to one shard, and deletes unneeded objects.

import { type Clock, timeAgo } from '@robustmq/stdx/clock';
import type { Offset } from '../contract/record.js';
import { type ShardConfig, TOMBSTONE_MS } from '../contract/shard-storage.js';
import { type MergedObject, NewestOfKeys, ObjectMerger } from './s3-compaction.js';
import { endOf, type LogObject } from './s3-log-object.js';
import type { ListedLogObject, S3ShardLog } from './s3-shard-log.js';
import { REMOVABLE_AFTER_MS, type ShardMetaChain } from './s3-shard-meta.js';

/** The result of the last compaction pass. Without new records, the next pass has no work until a tombstone expires. */
export interface CompactionMark {
  readonly end: number;
  readonly oldestTombstoneMs: number;
}

export interface HousekeepingTask {
  readonly meta: ShardMetaChain;
  readonly log: S3ShardLog;
  readonly compacted: CompactionMark | undefined;
  readonly clock: Clock;
  /** Records do not age beyond this time. */
  readonly trustedUntilMs: number;
}

/** Runs one pass over a shard, and returns the new compaction mark. */
export async function housekeepShard({
  meta,
  log,
  compacted,
  clock,
  trustedUntilMs,
}: HousekeepingTask): Promise<CompactionMark | undefined> {
  const removableBeforeMs = timeAgo(clock, REMOVABLE_AFTER_MS);
  const { config } = await meta.live();
  const end = await log.end();
  const { chain, covered } = await log.objects();
  const [first] = chain;
  if (first === undefined) return compacted;
  const start = config.cleanup === 'delete' ? retainedFrom(chain, config, clock, trustedUntilMs) : first.base;
  await meta.update((newest) =>
    newest?.meta.state === 'live' && start > newest.meta.logStart
      ? { ...newest.meta, logStart: start as Offset } // an object's base, or the log end
      : undefined,
  );
  await log.snapshotProducers(); // first, because later steps may delete the objects that hold producer state
  const { logStart } = await meta.live();
  const removable = ({ modifiedMs }: { readonly modifiedMs: number }) => modifiedMs < removableBeforeMs;
  // Never delete the latest object, which defines the log end.
  const passed = chain.filter((object) => endOf(object) <= logStart && object !== chain.at(-1));
  await log.remove([...covered, ...passed.map(({ listed }) => listed)].filter(removable));
  await meta.removeOld(removableBeforeMs);
  if (config.cleanup !== 'compact') return undefined;
  const expiredBeforeMs = timeAgo(clock, config.tombstoneMs ?? TOMBSTONE_MS);
  const isDone = compacted?.end === end && expiredBeforeMs < compacted.oldestTombstoneMs;
  return isDone ? compacted : await compact(log, { chain, expiredBeforeMs, removableBeforeMs });
}

/** Returns the log start after applying retention by age and size. */
function retainedFrom(
  chain: readonly ListedLogObject[],
  config: ShardConfig,
  clock: Clock,
  trustedUntilMs: number,
): number {
  const { retentionMs, retentionBytes = Number.POSITIVE_INFINITY } = config;
  const oldestMs = retentionMs === undefined ? 0 : Math.min(timeAgo(clock, retentionMs), trustedUntilMs - retentionMs);
  let bytes = chain.reduce((sum, { payloadBytes }) => sum + payloadBytes, 0);
  for (const object of chain) {
    const isOld = object.lastTimestampMs < oldestMs;
    if (!isOld && bytes <= retentionBytes) return object.base;
    bytes -= object.payloadBytes;
  }
  const last = chain.at(-1);
  return last === undefined ? 0 : endOf(last);
}

interface CompactionTask {
  readonly chain: readonly ListedLogObject[];
  readonly expiredBeforeMs: number;
  readonly removableBeforeMs: number;
}

/** Compacts each object in place, and merges adjacent old objects. */
async function compact(
  log: S3ShardLog,
  { chain, expiredBeforeMs, removableBeforeMs }: CompactionTask,
): Promise<CompactionMark> {
  const newest = new NewestOfKeys();
  for (const { base } of chain) newest.see((await log.objectAt(base))?.records ?? []);
  const writer = new CompactionWriter(log, chain);
  let oldestTombstoneMs = Number.POSITIVE_INFINITY;
  for (const { base, listed } of chain) {
    const object = await log.objectAt(base);
    if (object === undefined) break; // Another process has already deleted the object.
    const records = object.records.filter((one) => newest.keeps(one, expiredBeforeMs));
    for (const { key, payload, timestampMs } of records)
      if (key !== undefined && payload.length === 0) oldestTombstoneMs = Math.min(oldestTombstoneMs, timestampMs);
    // Merge only objects that are older than any log end that a process may have cached.
    const isOld = listed.modifiedMs < removableBeforeMs;
    if (isOld) await writer.merge({ ...object, records });
    else await writer.shrink(object, records);
  }
  await writer.finish();
  const last = chain.at(-1);
  return { end: last === undefined ? 0 : endOf(last), oldestTombstoneMs };
}

class CompactionWriter {
  readonly #log: S3ShardLog;
  readonly #listed: ReadonlyMap<number, ListedLogObject>;
  readonly #merger = new ObjectMerger();

  constructor(log: S3ShardLog, chain: readonly ListedLogObject[]) {
    this.#log = log;
    this.#listed = new Map(chain.map((object) => [object.base, object]));
  }

  async merge(object: LogObject): Promise<void> {
    await this.#write(this.#merger.add(object));
  }

  async shrink(object: LogObject, records: LogObject['records']): Promise<void> {
    await this.finish();
    if (records.length < object.records.length) await this.#log.replace({ ...object, records });
  }

  async finish(): Promise<void> {
    await this.#write(this.#merger.finish());
  }

  async #write(ready: MergedObject | undefined): Promise<void> {
    if (ready === undefined) return;
    const { merged, of } = ready;
    const was = await this.#log.objectAt(merged.base);
    if (was?.count === merged.count && was.records.length === merged.records.length) return;
    await this.#log.replace(merged);
    const [, ...covered] = of;
    await this.#log.remove(covered.flatMap((base) => this.#listed.get(base)?.listed ?? []));
  }
}
