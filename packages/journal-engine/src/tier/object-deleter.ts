// Deletes the objects of removed segments. Each such segment has a tier tombstone in the metadata until its objects are
// gone, so a failed deletion is retried, also after a restart and by another node.
//
// Invariant: only objects that this cluster has uploaded, and no longer refers to, are deleted.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { TierTombstone } from '../model/meta-records.js';
import type { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import { digestInSidecar } from '../segment/index-sidecar.js';
import type { ObjectStore } from '../segment/object-store.js';
import { indexKey, keysOf, parseTierKey } from '../segment/tier-object-keys.js';

const DELETE_BATCH_KEYS = 1_000;

export interface ObjectDeleterDeps {
  readonly logger: Logger;
  readonly store: ObjectStore;
  readonly registry: JournalMetadataStore;
}

export class ObjectDeleter {
  readonly #deps: ObjectDeleterDeps;
  readonly #runs = new SerialQueue();
  #isRequested = false;

  constructor(deps: ObjectDeleterDeps) {
    this.#deps = deps;
  }

  /** Starts deleting in the background. Failures are left to the next round of tiering, which reports them. */
  request(): void {
    if (this.#isRequested) return;
    this.#isRequested = true;
    void this.#runs
      .run(() => {
        this.#isRequested = false;
        return this.#deleteAll();
      })
      .catch((error: unknown) => this.#deps.logger.debug(`objects are deleted later: ${errorMessage(error)}`));
  }

  /** Throws object store or metadata errors. */
  run(): Promise<void> {
    return this.#runs.run(() => this.#deleteAll());
  }

  /** Resolves when the requested deletions have completed or failed. */
  async idle(): Promise<void> {
    await this.#runs.settled();
  }

  async #deleteAll(): Promise<void> {
    const { registry, store } = this.#deps;
    for (const tombstone of await registry.tierTombstones()) {
      const { objects } = tombstone;
      const parsed = parseTierKey(indexKey(objects));
      // The tombstones of a shard are written before its deletion, which may fail.
      if (!parsed || (await registry.findSegment(parsed.shardUid, parsed.epoch))?.record.tier?.objects === objects)
        continue;
      if (parsed.hasUploader || (await this.#isStillOwn(tombstone))) {
        const parts = keysOf(tombstone, tombstone.bytes).slice(0, -1);
        for (let at = 0; at < parts.length; at += DELETE_BATCH_KEYS)
          await store.delete(parts.slice(at, at + DELETE_BATCH_KEYS));
        await store.delete([indexKey(objects)]); // last, because a retry reads it
      }
      await registry.clearTierTombstone(objects);
    }
  }

  /** Another cluster may have deleted objects whose keys name no uploader, and stored its own under the same keys. */
  async #isStillOwn({ objects, digest }: TierTombstone): Promise<boolean> {
    const sidecar = await this.#deps.store.read(indexKey(objects));
    return sidecar !== undefined && digestInSidecar(sidecar) === digest;
  }
}
