// Caches the highest generation of each consumer group. Transactions compare the cached revision, so a stale or evicted
// entry only costs a retry.

import { type Compare, condition, type Operation, type OperationResult } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { JOURNAL_KEYS } from '../model/meta-records.js';

/** Maximum cached groups. Groups without a generation are not cached. */
const CACHED_MAX = 10_000;

interface Known {
  readonly generation: number;
  readonly revision: number;
}

const NONE: Known = { generation: 0, revision: 0 };

export class GroupGenerationCache {
  /** Least recently updated first. */
  readonly #known = new Map<string, Known>();

  newestOf(group: string): number {
    return (this.#known.get(group) ?? NONE).generation;
  }

  /** Returns a condition that holds while the group's generation is unchanged. */
  isUnchanged(group: string): Compare {
    const { revision } = this.#known.get(group) ?? NONE;
    return condition(JOURNAL_KEYS.generationOf(group), 'modRevision', '==', revision);
  }

  readOperation(group: string): Operation {
    return { get: { key: JOURNAL_KEYS.generationOf(group) } };
  }

  /** Caches the result of the read operation for the group's generation. */
  applyResult(group: string, result: OperationResult | undefined): void {
    const kv = result && 'get' in result ? result.get.kvs[0] : undefined;
    this.cache(group, kv && { generation: Number(kv.value.toString()), revision: kv.modRevision });
  }

  cache(group: string, known: Known | undefined): void {
    this.#known.delete(group);
    if (!known) return;
    assert(known.generation >= 0, 'a generation is not negative');
    this.#known.set(group, known);
    const [longest] = this.#known.keys();
    if (this.#known.size > CACHED_MAX && longest !== undefined) this.#known.delete(longest);
  }
}
