import { assert } from '@robustmq/stdx/assert';
import type { Entry, HardState, LogPosition } from '../core/types.js';
import type { GroupId } from '../driver/group-id.js';
import type { LogPart } from './raft-log-frame-codec.js';

const FRESH: HardState = { term: 0, votedFor: undefined, commitIndex: 0 };

/**
 * Mirrors one group's on-disk log, and tracks the WAL frame of each entry. The entry objects are shared with the core,
 * so the mirror costs two array slots per entry.
 *
 * Entries are consecutive. If the base is known, they start right after it.
 *
 * During replay, the entries of reclaimed frames may be missing, and the base is then unknown. A later reset or base
 * record makes the missing entries obsolete and provides the base. Such a record must appear before the replay ends.
 */
export class LogEntryWalIndex {
  readonly group: GroupId;
  #base: LogPosition | undefined;
  #phase: 'replayed' | 'open';
  #entries: Entry[] = [];
  /** The frame sequence in which each entry was last written; non-decreasing. */
  #sequences: number[] = [];
  #bytes = 0;
  hardState: HardState = FRESH;

  /** `base` is undefined if the replay starts mid-log. A later base frame provides it. */
  constructor(group: GroupId, base: LogPosition | undefined) {
    this.group = group;
    this.#base = base;
    this.#phase = base ? 'open' : 'replayed';
  }

  /** Ends the replay. From now on, gaps are errors. */
  opened(): void {
    this.#phase = 'open';
  }

  get base(): LogPosition | undefined {
    return this.#base;
  }

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** The size of the payloads. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The oldest frame that holds a live entry; undefined if the log is empty. */
  get firstSequence(): number | undefined {
    return this.#sequences[0];
  }

  /**
   * Applies one group's part of a frame. Throws RangeError if it does not fit the log, which means that the file is
   * damaged.
   */
  apply(part: LogPart, sequence: number): void {
    if (part.reset) {
      this.#cut(0);
      this.#base = part.reset;
    }
    if (part.base) this.#forget(part.base);
    const [first] = part.entries;
    if (first) this.#append(part.entries, first, sequence);
    if (part.hardState) this.hardState = part.hardState;
  }

  #append(entries: readonly Entry[], first: Entry, sequence: number): void {
    const from = this.#entries[0]?.index ?? (this.#base ? this.#base.index + 1 : first.index);
    let keep = first.index - from;
    if (keep < 0 && this.#base) throw new RangeError(`entry ${first.index} precedes the log, which starts at ${from}`);
    if (keep > this.#entries.length) {
      if (this.#phase === 'open')
        throw new RangeError(`entry ${first.index} follows entry ${from + this.#entries.length - 1}`);
      this.#base = undefined; // a later part provides it
      keep = 0;
    }
    this.#cut(Math.max(0, keep));
    assert((this.#sequences.at(-1) ?? 0) <= sequence, 'frame sequences do not decrease');
    for (const entry of entries) {
      this.#entries.push(entry);
      this.#sequences.push(sequence);
      this.#bytes += entry.payload.length;
    }
  }

  /** Keeps the first `count` entries. */
  #cut(count: number): void {
    for (const entry of this.#entries.splice(count)) this.#bytes -= entry.payload.length;
    this.#sequences.length = count;
  }

  #forget(through: LogPosition): void {
    const first = this.#entries[0]?.index ?? through.index + 1;
    if (first > through.index + 1) {
      // This base is from an earlier compaction, and entries after it are missing. The base of a later compaction will
      // follow.
      if (!this.#base) return;
      throw new RangeError(`the log begins at ${first}, its base is ${through.index}`);
    }
    const gone = Math.min(this.#entries.length, through.index + 1 - first);
    for (const entry of this.#entries.splice(0, gone)) this.#bytes -= entry.payload.length;
    this.#sequences.splice(0, gone);
    this.#base = through;
  }
}
