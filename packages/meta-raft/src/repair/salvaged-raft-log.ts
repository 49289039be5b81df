// Salvages entries from a damaged Raft log. This is safe only for a single node, because a cluster member may have
// acknowledged the lost entries.

import { type Disk, salvageLog } from '@robustmq/wal';
import type { Entry, HardState, LogPosition } from '../core/types.js';
import type { GroupId } from '../driver/group-id.js';
import { decodeLogParts, type LogPart } from '../storage/raft-log-frame-codec.js';

export interface DamagedFile {
  readonly path: string;
  /** A description of the damage. */
  readonly why: string;
}

interface SalvagedGroup {
  readonly entries: Map<number, Entry>;
  lastIndex: number;
  term: number;
}

export class SalvagedRaftLog {
  readonly damaged: DamagedFile[] = [];
  /** True if the end of the log is lost. The number of lost entries is unknown. */
  isTruncated = false;
  readonly #groups = new Map<GroupId, SalvagedGroup>();

  static async read(disk: Disk, directory: string): Promise<SalvagedRaftLog> {
    const log = new SalvagedRaftLog();
    for await (const step of salvageLog(disk, directory)) {
      if (step.kind === 'frame') for (const part of decodeLogParts(step.frame.payload)) log.#take(part);
      else if (step.kind === 'no-checkpoint')
        log.damaged.push({ path: step.path, why: 'it no longer records where the log starts' });
      else if (step.kind === 'cut') {
        log.damaged.push({ path: step.path, why: step.why });
        log.isTruncated = true;
      } else {
        const [place] = step.places;
        const why = place ? `damaged from byte ${place.position} on` : `${step.frames} writes are missing`;
        log.damaged.push({ path: place?.path ?? directory, why });
      }
    }
    return log;
  }

  get groups(): readonly GroupId[] {
    return [...this.#groups.keys()];
  }

  /** Splits the entries after a position into the contiguous ones (`kept`) and those after a gap (`lost`). */
  entriesAfter(
    group: GroupId,
    { index }: LogPosition,
  ): { readonly kept: readonly Entry[]; readonly lost: readonly Entry[]; readonly missing: number } {
    const later = [...(this.#groups.get(group)?.entries.values() ?? [])]
      .filter((entry) => entry.index > index)
      .sort((a, b) => a.index - b.index);
    const gap = later.findIndex((entry, at) => entry.index !== index + 1 + at);
    if (gap < 0) return { kept: later, lost: [], missing: 0 };
    const lost = later.slice(gap);
    return { kept: later.slice(0, gap), lost, missing: (lost.at(-1)?.index ?? 0) - index - later.length };
  }

  hardStateAt(group: GroupId, { index, term }: LogPosition): HardState {
    return { term: Math.max(term, this.#groups.get(group)?.term ?? 0), votedFor: undefined, commitIndex: index };
  }

  #take({ group, reset, base, entries, hardState }: LogPart): void {
    const known = this.#groups.get(group) ?? { entries: new Map<number, Entry>(), lastIndex: 0, term: 0 };
    this.#groups.set(group, known);
    // As in replay, a write replaces all entries from its first index on.
    const from = reset ? reset.index + 1 : entries[0]?.index;
    if (from !== undefined) {
      for (; known.lastIndex >= from; known.lastIndex--) known.entries.delete(known.lastIndex);
      known.lastIndex = entries.at(-1)?.index ?? known.lastIndex;
    }
    for (const entry of entries) known.entries.set(entry.index, entry);
    known.term = Math.max(
      known.term,
      reset?.term ?? 0,
      base?.term ?? 0,
      hardState?.term ?? 0,
      entries.at(-1)?.term ?? 0,
    );
  }
}
