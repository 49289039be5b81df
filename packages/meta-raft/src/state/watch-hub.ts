import { assert } from '@robustmq/stdx/assert';
import { type KeyRange, rangeContains } from './key-range.js';
import type { MvccStore } from './mvcc-store.js';
import type { Version } from './record-codec.js';

export type WatchTake =
  /** All changes to the watched keys from the cursor through `revision`, as complete revisions in order. */
  | { readonly take: 'changes'; readonly versions: readonly Version[]; readonly revision: number }
  /** The cursor is past the newest revision. */
  | { readonly take: 'nothing' }
  /** The next changes were compacted. */
  | { readonly take: 'compacted'; readonly compactedRevision: number };

/**
 * Notifies watchers of changes. There is no per-watcher queue: each watcher is a cursor into the history. A watcher
 * that is too slow gets a compaction error instead of silently missing changes.
 */
export class WatchHub {
  readonly #store: () => MvccStore;
  readonly #watchers = new Set<Watcher>();

  /** `store` is a function, because installing a snapshot replaces the store. */
  constructor(store: () => MvccStore) {
    this.#store = store;
  }

  get watchers(): number {
    return this.#watchers.size;
  }

  /**
   * Starts a watch at `fromRevision`, by default the next revision. `wake` is called when take() may return something.
   */
  open(range: KeyRange, fromRevision: number | undefined, wake: () => void): Watcher {
    const from = fromRevision ?? this.#store().revision + 1;
    const watcher = new Watcher({
      range,
      from,
      wake,
      store: this.#store,
      closed: () => this.#watchers.delete(watcher),
    });
    this.#watchers.add(watcher);
    return watcher;
  }

  /** Wakes the affected watchers. Call it after applying changes or replacing the state. */
  changed(): void {
    for (const watcher of this.#watchers) if (watcher.skipOthers() === 'more') watcher.wake();
  }
}

export interface TakeLimits {
  readonly versions: number;
  /** The total size of keys and values. */
  readonly bytes: number;
}

interface WatcherInit {
  readonly range: KeyRange;
  readonly from: number;
  readonly wake: () => void;
  readonly store: () => MvccStore;
  readonly closed: () => void;
}

export class Watcher {
  readonly range: KeyRange;
  readonly #init: WatcherInit;
  #nextRevision: number;

  constructor(init: WatcherInit) {
    assert(init.from >= 0, 'a watch begins at a revision');
    this.range = init.range;
    this.#init = init;
    this.#nextRevision = init.from;
  }

  /** The cursor. All earlier changes have been consumed. */
  get nextRevision(): number {
    return this.#nextRevision;
  }

  wake(): void {
    this.#init.wake();
  }

  /**
   * Advances the cursor past changes to unwatched keys, so that a change wakes only the affected watchers. Returns
   * whether take() has anything to return.
   */
  skipOthers(): 'more' | 'nothing' {
    const store = this.#init.store();
    if (this.#nextRevision < store.compactedRevision) return 'more';
    for (; this.#nextRevision <= store.revision; this.#nextRevision++)
      for (const { key } of store.change(this.#nextRevision) ?? []) if (rangeContains(this.range, key)) return 'more';
    return 'nothing';
  }

  /**
   * Consumes the next changes. Once a limit is reached, it stops after the current revision, so a revision is never
   * split.
   */
  take(limits: TakeLimits): WatchTake {
    const store = this.#init.store();
    if (this.#nextRevision < store.compactedRevision) {
      return { take: 'compacted', compactedRevision: store.compactedRevision };
    }
    const versions: Version[] = [];
    let revision = this.#nextRevision;
    let bytes = 0;
    for (; revision <= store.revision && versions.length < limits.versions && bytes < limits.bytes; revision++) {
      // Revision 0 has no change.
      for (const version of store.change(revision) ?? []) {
        if (!rangeContains(this.range, version.key)) continue;
        versions.push(version);
        bytes += version.bytes;
      }
    }
    this.#nextRevision = revision;
    if (versions.length === 0) return { take: 'nothing' };
    return { take: 'changes', versions, revision: revision - 1 };
  }

  close(): void {
    this.#init.closed();
  }
}
