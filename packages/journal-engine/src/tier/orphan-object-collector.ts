// Deletes objects that no segment record refers to, such as those of interrupted uploads. It cannot tell them from the
// objects of another cluster, so it runs only with the option isTierExclusive.
//
// Invariant: an object is deleted only if it is a day old by the store's clock, and a linearizable metadata read after
// the listing finds no reference to it. An upload that old is never recorded (tiering-scheduler.ts).

import { type Clock, timeAgo } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import type { ObjectStore } from '../segment/object-store.js';
import { parseTierKey, TIER_PREFIX } from '../segment/tier-object-keys.js';

export const ORPHAN_AGE_MS = 24 * 3_600_000;
/** Listing is billed per thousand keys, so it runs rarely. */
const COLLECT_EVERY_MS = 6 * 3_600_000;
const PAGE_KEYS = 1_000;

export interface OrphanCollectorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: ObjectStore;
  readonly registry: JournalMetadataStore;
}

export class OrphanObjectCollector {
  readonly #deps: OrphanCollectorDeps;
  #collectedAtMs = Number.NEGATIVE_INFINITY;
  removed = 0;

  constructor(deps: OrphanCollectorDeps) {
    this.#deps = deps;
  }

  /** Collects orphans if the interval has passed. Throws object store or metadata errors. */
  async collectIfDue(): Promise<void> {
    const { clock } = this.#deps;
    if (clock.now() - this.#collectedAtMs < COLLECT_EVERY_MS) return;
    await this.#collect();
    this.#collectedAtMs = clock.now();
  }

  async #collect(): Promise<void> {
    const { clock, store, logger } = this.#deps;
    const storedBeforeMs = timeAgo(clock, ORPHAN_AGE_MS);
    for (let after: string | undefined; ; ) {
      const page = await store.list(TIER_PREFIX, { max: PAGE_KEYS, ...(after === undefined ? {} : { after }) });
      const old = page.filter(({ modifiedMs }) => modifiedMs < storedBeforeMs);
      const gone = await this.#orphansAmong(old.map(({ key }) => key)); // the metadata is read after the listing
      if (gone.length > 0) {
        await store.delete(gone);
        this.removed += gone.length;
        logger.info({ objects: gone.length }, 'deleted orphaned objects');
      }
      after = page.at(-1)?.key;
      if (page.length < PAGE_KEYS) return;
    }
  }

  /** Returns the unreferenced keys. Foreign keys are ignored. */
  async #orphansAmong(keys: readonly string[]): Promise<string[]> {
    const named = new Map<string, boolean>();
    const gone: string[] = [];
    for (const key of keys) {
      const parsed = parseTierKey(key);
      if (!parsed) continue;
      const { objects, shardUid, epoch } = parsed;
      const isNamed = named.get(objects) ?? (await this.#isNamed(objects, shardUid, epoch));
      named.set(objects, isNamed);
      if (!isNamed) gone.push(key);
    }
    return gone;
  }

  async #isNamed(objects: string, shardUid: number, epoch: number): Promise<boolean> {
    const found = await this.#deps.registry.findSegment(shardUid, epoch);
    return found?.record.tier?.objects === objects;
  }
}
