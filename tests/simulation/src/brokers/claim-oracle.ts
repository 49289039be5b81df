// Compares the backlogs with trim and compaction, which compute what is needed with their own code.
//
// Invariants:
//   - No portion lies below the lowest() of its backlog.
//   - Neither a trim nor a compaction deletes a message that a backlog has only in the log.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { decodeRecord } from '@robustmq/mqtt-broker/internal';
import type { AppendOptions, AppendRecord, ShardId, ShardStorage } from '@robustmq/storage-adapter';

export class ClaimOracle {
  readonly #violate: (what: string) => void;
  /** The undeleted records by shard and offset. Reading them from storage would change the run. */
  readonly #records = new Map<string, Map<number, Buffer>>();

  constructor(violate: (what: string) => void) {
    this.#violate = violate;
  }

  /** Checks each deletion through this storage against the backlogs of `brokers`. */
  watch(storage: ShardStorage, brokers: () => readonly RunningBroker[]): void {
    const append = storage.append.bind(storage);
    const commit = storage.commitOffsets.bind(storage);
    const reclaim = storage.reclaimRecords.bind(storage);
    const erase = storage.eraseRecords.bind(storage);
    storage.append = ((shard: ShardId, records: readonly AppendRecord[], options?: AppendOptions) => {
      const payloads = records.map(({ payload }) => Buffer.from(payload));
      const appended = append(shard, records, options);
      appended.then(
        ({ firstOffset }) => this.#add(shard, firstOffset, payloads),
        () => {},
      );
      return appended;
    }) as ShardStorage['append'];
    // Retention calls trim() too, but only the trim of consumed messages is marked.
    storage.commitOffsets = (group, offsets, options) => {
      for (const { shard, offset: end } of group === 'mqtt/default/trimmed' ? offsets : [])
        this.#check('a trim', brokers(), shard, [0, end]);
      return commit(group, offsets, options);
    };
    storage.reclaimRecords = (shard, request) => {
      this.#check('a compaction', brokers(), shard, request.bounds);
      return reclaim(shard, request);
    };
    storage.eraseRecords = (shard, request) => {
      this.#check('an erasure', [], shard, request.bounds); // it may delete what is claimed
      return erase(shard, request);
    };
  }

  #add(shard: string, firstOffset: number, payloads: readonly Buffer[]): void {
    const records = this.#records.get(shard) ?? new Map<number, Buffer>();
    this.#records.set(shard, records);
    for (const [index, payload] of payloads.entries()) records.set(firstOffset + index, payload);
  }

  /** `bounds` are the start and the end of each deleted range. */
  #check(deletion: string, brokers: readonly RunningBroker[], id: string, bounds: readonly number[]): void {
    const records = this.#records.get(id) ?? new Map<number, Buffer>();
    const deleted = [...records].filter(([offset]) => bounds.findIndex((bound) => offset < bound) % 2 === 1);
    for (const [offset] of deleted) records.delete(offset);
    for (const { shardIds, backlogs } of deleted.length > 0 ? brokers.map(({ admin }) => admin.backlogs()) : [])
      for (const backlog of backlogs)
        for (const { shard, ranges, includes, copy } of backlog.owed({ kind: 'all' }).portions) {
          const lowest = backlog.lowest()[shard] ?? Number.POSITIVE_INFINITY;
          if (ranges.some(({ from }) => from < lowest))
            this.#violate(`${backlog.name} claims an offset below its lowest, ${lowest}`);
          if (shardIds[shard] !== id || copy !== 'log') continue;
          const claimed = deleted.find(([offset, payload]) => {
            const message =
              ranges.some(({ from, to }) => from <= offset && offset < to) && decodeRecord({ offset, payload }).message;
            return message && includes?.(message, { shard, offset }) !== false;
          });
          if (claimed) this.#violate(`${deletion} deletes offset ${claimed[0]} of ${id}, which ${backlog.name} claims`);
        }
  }
}
