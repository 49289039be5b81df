import { assert } from '@robustmq/stdx/assert';
import { type KeyRange, rangeContains } from './key-range.js';
import type { MvccStore } from './mvcc-store.js';
import { RangeIndex } from './range-index.js';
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
 *
 * A change visits only the watchers of its keys. The cursors of the others follow the hub's revision.
 */
export class WatchHub {
  readonly #store: () => MvccStore;
  readonly #watchers = new Set<Watcher>();
  readonly #byRange = new RangeIndex<Watcher>();
  /** The watchers have been notified of all changes through this revision. */
  #notifiedRevision = 0;
  #nextId = 0;

  /** `store` is a function, because installing a snapshot replaces the store. */
  constructor(store: () => MvccStore) {
    this.#store = store;
  }

  get watchers(): number {
    return this.#watchers.size;
  }

  /**
   * Starts a watch at `fromRevision`, by default the next revision. After take() has returned nothing, `wake` is called
   * when it has something to return.
   */
  open(range: KeyRange, fromRevision: number | undefined, wake: () => void): Watcher {
    const { revision } = this.#store();
    if (this.#watchers.size === 0) this.#notifiedRevision = revision; // a state is loaded without changed()
    const watcher = new Watcher({
      id: this.#nextId++,
      range,
      from: fromRevision ?? revision + 1,
      wake,
      store: this.#store,
      notifiedRevision: () => this.#notifiedRevision,
      closed: () => {
        if (this.#watchers.delete(watcher)) this.#byRange.delete(watcher);
      },
    });
    this.#watchers.add(watcher);
    this.#byRange.add(watcher);
    return watcher;
  }

  /** Wakes the affected watchers, oldest first. Call it after applying changes or replacing the state. */
  changed(): void {
    if (this.#watchers.size === 0) return;
    const store = this.#store();
    const woken: Watcher[] = [];
    for (const watcher of this.#affected(store)) if (watcher.notify()) woken.push(watcher);
    this.#notifiedRevision = store.revision;
    for (const watcher of woken.sort((a, b) => a.id - b.id)) watcher.wake();
  }

  #affected(store: MvccStore): ReadonlySet<Watcher> {
    const from = this.#notifiedRevision + 1;
    if (from < store.compactedRevision) return this.#watchers; // the changed keys are no longer known
    const affected = new Set<Watcher>();
    for (let revision = from; revision <= store.revision; revision++)
      for (const { key } of store.change(revision) ?? []) this.#byRange.collect(key, affected);
    return affected;
  }
}

export interface TakeLimits {
  readonly versions: number;
  /** The total size of keys and values. */
  readonly bytes: number;
}

interface WatcherInit {
  readonly id: number;
  readonly range: KeyRange;
  readonly from: number;
  readonly wake: () => void;
  readonly store: () => MvccStore;
  readonly notifiedRevision: () => number;
  readonly closed: () => void;
}

export class Watcher {
  readonly id: number;
  readonly range: KeyRange;
  readonly #init: WatcherInit;
  #nextRevision: number;
  /** While it is idle, no change between #nextRevision and the hub's revision affects the watcher. */
  #state: 'idle' | 'behind' | 'closed' = 'behind';

  constructor(init: WatcherInit) {
    assert(init.from >= 0, 'a watch begins at a revision');
    this.id = init.id;
    this.range = init.range;
    this.#init = init;
    this.#nextRevision = init.from;
    this.#skipOthers();
  }

  /** The cursor. All earlier changes have been consumed. */
  get nextRevision(): number {
    if (this.#state !== 'idle') return this.#nextRevision;
    return Math.max(this.#nextRevision, this.#init.notifiedRevision() + 1);
  }

  wake(): void {
    this.#init.wake();
  }

  /** Stops the cursor at the first new change to a watched key. Returns whether the watcher must be woken. */
  notify(): boolean {
    if (this.#state !== 'idle') return false;
    this.#nextRevision = this.nextRevision;
    this.#skipOthers();
    return this.#state !== 'idle';
  }

  /**
   * Consumes the next changes. Once a limit is reached, it stops after the current revision, so a revision is never
   * split.
   */
  take(limits: TakeLimits): WatchTake {
    const store = this.#init.store();
    this.#nextRevision = this.nextRevision;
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
    this.#skipOthers();
    if (versions.length === 0) return { take: 'nothing' };
    return { take: 'changes', versions, revision: revision - 1 };
  }

  close(): void {
    this.#nextRevision = this.nextRevision;
    this.#state = 'closed';
    this.#init.closed();
  }

  /** Advances the cursor past changes to unwatched keys, so that their compaction does not end the watch. */
  #skipOthers(): void {
    if (this.#state === 'closed') return;
    const store = this.#init.store();
    this.#state = 'behind';
    if (this.#nextRevision < store.compactedRevision) return;
    for (; this.#nextRevision <= store.revision; this.#nextRevision++)
      for (const { key } of store.change(this.#nextRevision) ?? []) if (rangeContains(this.range, key)) return;
    this.#state = 'idle';
  }
}
