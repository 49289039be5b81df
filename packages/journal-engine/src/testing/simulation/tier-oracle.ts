// Checks the metadata of tiered segments against the object store (tier/tiering-scheduler.ts):
//
//   - As long as a record lists a location, all its objects exist and match the segment.
//   - After a day, the store holds no other objects.
//
// shard-history-checker.ts checks the reads from the object store.

import { assert } from '@robustmq/stdx/assert';
import type { SegmentRecord } from '../../model/meta-records.js';
import { Segment } from '../../segment/segment.js';
import { keysOf, parseTierKey } from '../../segment/tier-object-keys.js';
import { verifySegment } from '../../segment/verify-segment.js';
import type { Chain } from './journal-oracle.js';
import type { SimObjectStore } from './sim-object-store.js';

export class TierOracle {
  readonly #objects: SimObjectStore;
  /** The locations whose content has been verified. Objects are immutable, so each location is verified only once. */
  readonly #compared = new Set<string>();

  constructor(objects: SimObjectStore) {
    this.#objects = objects;
  }

  /** The number of segments that were ever in the store. */
  get tiered(): number {
    return this.#compared.size;
  }

  /**
   * Checks that the store has all objects of every tiered segment. The check does not advance the simulation, so the
   * store cannot change while the check runs.
   */
  async check(chains: Iterable<Chain>): Promise<void> {
    for (const { record, segments } of chains)
      for (const segment of segments) if (segment.tier) await this.#checkLocation(record.uid, segment);
  }

  /** Returns the keys of unreferenced objects that were stored before a time. */
  orphans(chains: Iterable<Chain>, storedBeforeMs: number): readonly string[] {
    const named = new Set<string | undefined>();
    for (const { segments } of chains) for (const { tier } of segments) named.add(tier?.objects);
    const { keys, objects } = this.#objects.memory;
    const isOld = (key: string) => (objects.get(key)?.modifiedMs ?? storedBeforeMs) < storedBeforeMs;
    return keys.filter((key) => isOld(key) && !named.has(parseTierKey(key)?.objects));
  }

  async #checkLocation(shardUid: number, segment: SegmentRecord): Promise<void> {
    const { tier, epoch, generation, base, bytes = 0 } = segment;
    if (!tier) return;
    const parts = keysOf(tier, bytes).map((key) => this.#objects.stored(key));
    const found = parts.filter((part) => part !== undefined);
    assert(found.length === parts.length, `${found.length} of ${parts.length} objects of ${tier.objects} are there`);
    if (this.#compared.has(tier.objects)) return;
    const file = Buffer.concat(found.slice(0, -1)); // the last object is the sidecar
    const there = { read: async (_name: string, into: Uint8Array, at: number) => file.copy(into, 0, at) };
    const name = new Segment({ shardUid, epoch, generation }, base);
    assert(await verifySegment(there, name, segment), `the objects of ${tier.objects} are not the segment`);
    this.#compared.add(tier.objects);
  }
}
