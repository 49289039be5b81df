// Caches a shard's metadata record and serializes the changes to it.
//
// Invariants:
//   - Each change is based on the result of the previous one, so this node never fences itself.
//   - If a change was applied but its response was lost, the next change detects this and starts from the updated
//     record. A caller that retries a change must check in the record whether it was already applied.

import { assert } from '@robustmq/stdx/assert';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { JournalError } from '../model/errors.js';
import { isSameRecord, type ShardRecord } from '../model/meta-records.js';
import type { JournalMetadataStore, RegisteredShard, ShardChange } from './journal-metadata-store.js';

/** Computes a change from the current record. Returns undefined if the change was already applied. */
export type ChangeOf = (record: ShardRecord) => Omit<ShardChange, 'from'> | undefined;

export class ShardMetadataUpdater {
  readonly #registry: JournalMetadataStore;
  #current: RegisteredShard;
  /** The distinct records that changes with an unknown outcome may have written. */
  #unconfirmed: ShardRecord[] = [];
  readonly #queue = new SerialQueue();

  constructor(registry: JournalMetadataStore, registered: RegisteredShard) {
    this.#registry = registry;
    this.#current = registered;
  }

  get current(): RegisteredShard {
    return this.#current;
  }

  /**
   * Changes the shard in the metadata. Calls `changeOf` after all earlier changes. Throws JournalError UNAVAILABLE or
   * FENCED.
   */
  change(changeOf: ChangeOf): Promise<void> {
    return this.exclusively(async () => {
      while (!(await this.#tryChange(changeOf))); // at most two iterations
    });
  }

  /** Runs `act` serialized with the other changes to this shard. */
  exclusively<T>(act: () => Promise<T>): Promise<T> {
    return this.#queue.run(act);
  }

  /** Attempts a change. Returns false if it conflicted with an earlier change of this node and must be recomputed. */
  async #tryChange(changeOf: ChangeOf): Promise<boolean> {
    const from = this.#current;
    const change = changeOf(from.record);
    if (!change) return true;
    try {
      this.#current = await this.#registry.change({ from, ...change });
      assert(this.#current.revision >= from.revision, 'the revision of a shard never decreases');
      this.#unconfirmed = [];
      return true;
    } catch (error) {
      if (!(error instanceof JournalError)) throw error;
      if (error.code === 'UNAVAILABLE' && !this.#unconfirmed.some((record) => isSameRecord(record, change.to)))
        this.#unconfirmed.push(change.to);
      if (error.code !== 'FENCED' || !(await this.#findOwn(from))) throw error;
      return false;
    }
  }

  /** Returns whether the metadata holds a change of this node whose response was lost, and adopts that record. */
  async #findOwn({ record, revision }: RegisteredShard): Promise<boolean> {
    const found = await this.#registry.findShard(record.name);
    const own = this.#unconfirmed.findIndex((unanswered) => found && isSameRecord(unanswered, found.record));
    if (!found || own < 0 || found.revision === revision) return false;
    this.#current = found;
    this.#unconfirmed = []; // the others are based on an older revision and can no longer apply
    return true;
  }
}
