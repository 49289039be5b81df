import { assert } from '@robustmq/stdx/assert';
import type { RangeAnswer, RangeQuery, SortTarget } from './command.js';
import { CompactKeyVersion } from './compact-key-version.js';
import type { KeyBytes, KeyRange } from './key-range.js';
import { KeySorter } from './key-sorter.js';
import { OrderedIndex } from './ordered-index.js';
import type { RecordWriter } from './record-change-sink.js';
import {
  type Draft,
  encodeVersion,
  type LeaseId,
  type LiveVersion,
  type StoredVersion,
  VERSION_RECORD_BYTES_MIN,
  type Version,
  versionRecordKey,
} from './record-codec.js';
import { FILTERED_KEYS_MAX, isOmittedBy } from './value-filter.js';

/** All versions of one revision, ordered by sub number. */
export type Change = readonly CompactKeyVersion[];

/** The heap overhead of a version, excluding key and value. */
const VERSION_BYTES = 300;

/** Estimates a version's heap usage. */
function heapBytesOf(version: CompactKeyVersion): number {
  return VERSION_BYTES + version.bytes;
}

function storedBytesOf(version: CompactKeyVersion): number {
  return VERSION_RECORD_BYTES_MIN + version.bytes;
}

/** Estimates the heap that a key's latest version needs. It includes the version that a deletion would add. */
function liveBytesOf(version: CompactKeyVersion | undefined): number {
  return version && isLive(version) ? heapBytesOf(version) + VERSION_BYTES : 0;
}

/**
 * The in-memory MVCC store. It holds every version since the last compaction, indexed by key for reads and by revision
 * for watches.
 *
 * Control-plane state is small and read-mostly, and startup reads all of it for validation anyway. In memory, a read
 * needs no round trip to another thread. The state must fit in the heap, so service/history-compactor.ts limits the
 * size of the history.
 *
 * Each change that writes increments the revision. The versions of one change share that revision, and the field `sub`
 * numbers them from 0.
 */
export class MvccStore {
  readonly #recordWriter: RecordWriter;
  /** The latest version of each key, linked to its older versions. */
  readonly #keys = new OrderedIndex<CompactKeyVersion>();
  /** The keys in `#keys` whose latest version is a deletion. */
  readonly #deleted = new OrderedIndex<true>();
  /** The changes of all revisions from #changesFrom onward. As in etcd, the empty store has revision 1. */
  #changes: CompactKeyVersion[][] = [[]];
  #changesFrom = 1;
  #revision = 1;
  #compactedRevision = 0;
  #liveKeys = 0;
  #liveBytes = 0;
  #storedBytes = 0;
  /** The estimated heap usage of the versions in #changes. */
  #historyBytes = 0;
  /** The loaded versions that are not in #keys yet. */
  readonly #loaded = new KeySorter<CompactKeyVersion>();

  constructor(recordWriter: RecordWriter) {
    this.#recordWriter = recordWriter;
  }

  /** The latest revision; 1 for an empty store. */
  get revision(): number {
    return this.#revision;
  }

  /** Reads and watches below this revision are rejected. */
  get compactedRevision(): number {
    return this.#compactedRevision;
  }

  /** The number of existing keys. */
  get liveKeys(): number {
    return this.#liveKeys;
  }

  /** The estimated heap that the existing keys need. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** A lower bound of the size of all retained versions on disk. */
  get storedBytes(): number {
    return this.#storedBytes;
  }

  /** The estimated heap usage of the changes since the last compaction. */
  get historyBytes(): number {
    return this.#historyBytes;
  }

  /**
   * Returns the compaction revision that leaves at most `bytes` of history. The latest revision is always retained,
   * even if it alone exceeds `bytes`.
   */
  revisionLeaving(bytes: number): number {
    let revision = this.#compactedRevision;
    for (let left = this.#historyBytes; left > bytes && revision < this.#revision; revision++)
      for (const version of this.change(revision) ?? []) left -= heapBytesOf(version);
    return revision;
  }

  current(key: KeyBytes): LiveVersion | undefined {
    const newest = this.#keys.get(key);
    return newest && isLive(newest) ? newest : undefined;
  }

  /** Returns the key's version at a revision, if the key existed then and that version is retained. */
  at(key: KeyBytes, revision: number): LiveVersion | undefined {
    return newestUpTo(this.#keys.get(key), revision);
  }

  /** Visits, in order, the keys in a range that exist at a revision (0 for the latest). */
  walk(range: KeyRange, revision: number, visit: (version: LiveVersion) => 'go-on' | 'stop'): void {
    this.#keys.walk(range, (newest) => {
      const version = newestUpTo(newest, revision === 0 ? Number.MAX_SAFE_INTEGER : revision);
      return version ? visit(version) : 'go-on';
    });
  }

  /** Reads a range. The caller has checked that the revision is neither compacted nor in the future. */
  range(query: RangeQuery): RangeAnswer {
    const { limit } = query;
    const matching: LiveVersion[] = [];
    // Without sorting, return the first `limit` keys and only count the rest.
    const keepAll = query.sort !== undefined || limit === 0;
    const known = this.#countNow(query);
    if (known !== undefined && query.omit) return this.#filteredPage(query, isOmittedBy(query.omit), known);
    let count = 0;
    let beyond = 0;
    this.walk(query.range, query.revision, (version) => {
      // Stop early, so that pagination visits each key only once.
      if (known !== undefined && matching.length === limit) return 'stop';
      count++;
      if (query.returns === 'count' || !withinBounds(version, query)) return 'go-on';
      if (keepAll || matching.length < limit) matching.push(version);
      else beyond++;
      return 'go-on';
    });
    if (query.sort) sortVersions(matching, query.sort.by, query.sort.order);
    const kvs = limit > 0 ? matching.slice(0, limit) : matching;
    const answered = query.returns === 'keys' ? kvs.map(withoutValue) : kvs;
    if (known !== undefined) return { kvs: answered, count: known, more: known > kvs.length };
    return { kvs: answered, count, more: beyond > 0 || matching.length > kvs.length };
  }

  /** Returns the last examined key in any case, because the next page starts after it. */
  #filteredPage(query: RangeQuery, isOmitted: (value: string | Buffer) => boolean, count: number): RangeAnswer {
    const kvs: LiveVersion[] = [];
    const last = Math.min(count, FILTERED_KEYS_MAX);
    let examined = 0;
    this.#keys.walk(query.range, (version) => {
      const { storedValue = '' } = version;
      if (!isLive(version)) return 'go-on';
      if (++examined === last || !isOmitted(storedValue)) kvs.push(version);
      return examined === last || kvs.length === query.limit ? 'stop' : 'go-on';
    });
    return { kvs: query.returns === 'keys' ? kvs.map(withoutValue) : kvs, count, more: examined < count };
  }

  /**
   * Counts the keys that match a paginated query without visiting them. Returns undefined if the query needs a scan.
   */
  #countNow({ range, revision, limit, sort, modRevision, createRevision, returns }: RangeQuery): number | undefined {
    const isNow = revision === 0 || revision === this.#revision;
    const isBounded = [modRevision, createRevision].some((bounds) => bounds && bounds.min + bounds.max > 0);
    if (!isNow || limit === 0 || returns === 'count' || sort || isBounded) return undefined;
    return this.#keys.countIn(range) - this.#deleted.countIn(range);
  }

  /** Returns a revision's change, or undefined if the revision is in the future or compacted. */
  change(revision: number): Change | undefined {
    return this.#changes[revision - this.#changesFrom];
  }

  /** Starts a change. All its writes share one revision, and the revision advances only if something is written. */
  write(): ChangeWriter {
    return new ChangeWriter(this.#revision + 1, {
      current: (key) => this.current(key),
      append: (draft) => this.#append(draft),
    });
  }

  /**
   * Discards the versions that reads at `revision` do not need. The caller has checked compacted < revision <= latest.
   */
  compact(revision: number): void {
    assert(revision > this.#compactedRevision && revision <= this.#revision, 'compaction moves forward within history');
    const touched = new Set<KeyBytes>();
    for (let r = this.#changesFrom; r <= revision; r++) {
      for (const version of this.change(r) ?? [])
        if (version.before !== undefined || !isLive(version)) touched.add(version.key);
    }
    this.#compactedRevision = revision;
    for (const key of touched) this.#prune(key, revision);
    // Retain the change at `revision`, so that watches from there are complete.
    for (const change of this.#changes.splice(0, revision - this.#changesFrom))
      for (const version of change) this.#historyBytes -= heapBytesOf(version);
    this.#changesFrom = revision;
  }

  /** Loads one stored version. Versions must arrive in record key order. */
  load(stored: StoredVersion): void {
    assert(stored.modRevision >= this.#revision, 'stored versions come in order');
    this.#recordWriter.count(stored.crc);
    const version = new CompactKeyVersion(stored, stored.crc, undefined);
    this.#loaded.add(version);
    this.#storedBytes += storedBytesOf(version);
    this.#revision = version.modRevision;
    if (version.modRevision >= this.#changesFrom) this.#record(version);
  }

  /**
   * Indexes the versions after the last load(), and yields after each short step. They arrive in revision order, so one
   * sort is much cheaper than a search for each.
   */
  *indexLoaded(): Generator<void> {
    assert(this.#keys.size === 0, 'only an empty store is loaded');
    let newest: CompactKeyVersion | undefined;
    const indexNewest = (): void => {
      if (newest === undefined) return;
      this.#keys.append(newest.key, newest);
      this.#liveBytes += liveBytesOf(newest);
      if (isLive(newest)) this.#liveKeys++;
      else this.#deleted.append(newest.key, true);
    };
    yield* this.#loaded.drain((version) => {
      if (newest?.key === version.key) version.follow(newest);
      else indexNewest();
      newest = version;
    });
    indexNewest();
  }

  /** Sets the compacted revision. Call it before the first load(). */
  loadCompacted(revision: number): void {
    this.#compactedRevision = revision;
    this.#changesFrom = Math.max(1, revision);
    this.#changes = [];
    this.#revision = 0;
  }

  /** Sets the latest revision, which may have no record. Call it after indexLoaded(). */
  finishLoading(revision: number): void {
    assert(this.#loaded.isEmpty, 'the loaded versions are indexed');
    assert(revision >= this.#revision, 'no stored version is newer than the stored revision');
    this.#revision = revision;
    while (this.#changes.length < revision - this.#changesFrom + 1) this.#changes.push([]);
  }

  #append(draft: Draft<Version>): Version {
    const record = encodeVersion(draft);
    this.#recordWriter.put(versionRecordKey(draft.modRevision, draft.sub), record);
    const version = this.#index(draft, record.crc);
    this.#storedBytes += storedBytesOf(version);
    this.#revision = version.modRevision;
    this.#record(version);
    return version;
  }

  #record(version: CompactKeyVersion): void {
    this.#historyBytes += heapBytesOf(version);
    const at = version.modRevision - this.#changesFrom;
    const change = this.#changes[at];
    if (change) {
      change.push(version);
      return;
    }
    // Loading skips revisions whose versions were all compacted. Fill the gap with empty changes.
    while (this.#changes.length < at) this.#changes.push([]);
    this.#changes.push([version]);
  }

  /** Makes a version the key's latest. */
  #index(draft: Draft<StoredVersion>, crc: number): CompactKeyVersion {
    const before = this.#keys.get(draft.key);
    const version = new CompactKeyVersion(draft, crc, before);
    this.#keys.set(version.key, version);
    this.#liveBytes += liveBytesOf(version) - liveBytesOf(before);
    const existed = before !== undefined && isLive(before);
    if (isLive(version)) this.#deleted.delete(version.key);
    else this.#deleted.set(version.key, true);
    if (isLive(version) !== existed) this.#liveKeys += existed ? -1 : 1;
    return version;
  }

  /**
   * Prunes a key's versions at or below the compacted revision. The latest of them is kept, so that reads and watches
   * at the compacted revision stay complete. As an exception, a deletion from before the compacted revision is pruned
   * too.
   */
  #prune(key: KeyBytes, revision: number): void {
    let above: CompactKeyVersion | undefined;
    let first = this.#keys.get(key);
    while (first !== undefined && first.modRevision > revision) {
      above = first;
      first = first.before;
    }
    assert(first !== undefined, 'a key of a change has a version from then');
    const gone = first.modRevision < revision && !isLive(first);
    const forgotten: CompactKeyVersion[] = [];
    for (let version = gone ? first : first.before; version !== undefined; version = version.before)
      forgotten.push(version);
    for (const version of forgotten.reverse()) {
      this.#recordWriter.delete(versionRecordKey(version.modRevision, version.sub), version.crc);
      this.#storedBytes -= storedBytesOf(version);
    }
    if (!gone) first.before = undefined;
    else if (above !== undefined) above.before = undefined;
    else {
      this.#keys.delete(key);
      this.#deleted.delete(key);
    }
  }
}

interface ChangeTarget {
  readonly current: (key: KeyBytes) => LiveVersion | undefined;
  readonly append: (draft: Draft<Version>) => Version;
}

/** Writes the versions of one change. Each is immediately visible to reads. */
export class ChangeWriter {
  readonly revision: number;
  readonly #target: ChangeTarget;
  #sub = 0;

  constructor(revision: number, target: ChangeTarget) {
    this.revision = revision;
    this.#target = target;
  }

  get writes(): number {
    return this.#sub;
  }

  put(key: KeyBytes, value: Buffer, lease: LeaseId | undefined): Version {
    const before = this.#target.current(key);
    return this.#target.append({
      key,
      modRevision: this.revision,
      sub: this.#sub++,
      createRevision: before?.createRevision ?? this.revision,
      version: (before?.version ?? 0) + 1,
      lease,
      value,
    });
  }

  /** Deletes a key. The caller has checked that it exists. */
  delete(key: KeyBytes): Version {
    const sub = this.#sub++;
    return this.#target.append({
      key,
      modRevision: this.revision,
      sub,
      createRevision: 0,
      version: 0,
      lease: undefined,
      value: undefined,
    });
  }
}

const NO_VALUE = Buffer.alloc(0);

/** Returns whether a version is not a deletion, without reading its value. */
export function isLive<One extends Version>(version: One): version is One & LiveVersion {
  return version.version > 0;
}

function withoutValue({ key, modRevision, sub, createRevision, version, lease, crc }: LiveVersion): LiveVersion {
  return { key, modRevision, sub, createRevision, version, lease, value: NO_VALUE, crc };
}

/** Returns the newest version at or below a revision, unless that is a deletion. */
function newestUpTo(newest: CompactKeyVersion | undefined, revision: number): LiveVersion | undefined {
  let version = newest;
  while (version !== undefined && version.modRevision > revision) version = version.before;
  return version !== undefined && isLive(version) ? version : undefined;
}

function withinBounds(version: LiveVersion, query: RangeQuery): boolean {
  return inside(version.modRevision, query.modRevision) && inside(version.createRevision, query.createRevision);
}

function inside(revision: number, bounds: { readonly min: number; readonly max: number } | undefined): boolean {
  if (!bounds) return true;
  return (bounds.min === 0 || revision >= bounds.min) && (bounds.max === 0 || revision <= bounds.max);
}

function sortVersions(versions: LiveVersion[], by: SortTarget, order: 'ascending' | 'descending'): void {
  const direction = order === 'ascending' ? 1 : -1;
  versions.sort((a, b) => direction * compareBy(by, a, b));
}

function compareBy(by: SortTarget, a: LiveVersion, b: LiveVersion): number {
  if (by === 'value') return Buffer.compare(a.value, b.value);
  if (by === 'key') return a.key < b.key ? -1 : a.key > b.key ? 1 : 0;
  return a[by] - b[by];
}
