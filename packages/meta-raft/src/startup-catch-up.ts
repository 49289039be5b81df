// Waits at startup until there is a leader and this node has caught up. As long as there is progress, the wait has no
// time limit.
//
// Many new writes may arrive during a slow read barrier, and ordinary reads would time out waiting for them. The
// barrier is therefore repeated until it completes quickly.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import type { RaftGroup } from './driver/raft-group.js';
import { MetaError } from './errors.js';

/** The interval between progress checks. */
const CHECK_INTERVAL_MS = 1_000;
/**
 * If this many snapshots are aborted with nothing applied in between, further snapshots no longer count as progress.
 */
const ABORTED_SNAPSHOTS_MAX = 3;

/** The part of a Raft group that catching up uses. */
export type LaggingGroup = Pick<RaftGroup<unknown>, 'readBarrier' | 'status' | 'snapshots'>;

export interface CatchUpOptions {
  readonly clock: Clock;
  /** The wait fails after this long without progress. */
  readonly silenceMsMax: number;
  /** The node has caught up once a read barrier completes within this time. */
  readonly readMsMax: number;
  readonly signal: AbortSignal | undefined;
  /** Called at most once a second with a progress message, or with undefined while there is no leader. */
  readonly onProgress: (text: string | undefined) => void;
}

/** Rejects with DEADLINE if there is no progress, with the signal's reason, or like readBarrier(). */
export async function catchUp(groups: readonly LaggingGroup[], options: CatchUpOptions): Promise<void> {
  const { clock, silenceMsMax, readMsMax, signal, onProgress } = options;
  using silence = new LinkedAbortController(signal);
  const positions = groups.map((group) => new Position(group));
  const positionOfAll = () => positions.map((position) => position.read()).join();
  let seen = positionOfAll();
  let movedMs = clock.now();
  const check = () => {
    const position = positionOfAll();
    if (position !== seen) {
      seen = position;
      movedMs = clock.now();
      onProgress(describeProgress(groups));
    }
    const leftMs = movedMs + silenceMsMax - clock.now();
    if (leftMs > 0) timer = clock.setTimer(Math.min(CHECK_INTERVAL_MS, leftMs), check);
    else silence.abort(new MetaError('DEADLINE', describeStall(silenceMsMax, positions)));
  };
  let timer = clock.setTimer(Math.min(CHECK_INTERVAL_MS, silenceMsMax), check);
  const limits = { timeoutMs: Number.POSITIVE_INFINITY, signal: silence.signal };
  try {
    for (let isBehind = true; isBehind; ) {
      const start = { atMs: clock.now(), position: positionOfAll() };
      await Promise.all(groups.map((group) => group.readBarrier(limits)));
      isBehind = clock.now() - start.atMs > readMsMax && positionOfAll() !== start.position;
    }
  } finally {
    timer.cancel();
  }
}

/** Tracks a group's progress. */
class Position {
  readonly #group: LaggingGroup;
  #appliedIndex = -1;
  #failedBefore = 0;

  constructor(group: LaggingGroup) {
    this.#group = group;
  }

  /** The number of aborted snapshots since the applied index last advanced. */
  get aborted(): number {
    return this.#group.snapshots.failed - this.#failedBefore;
  }

  /** Returns a fingerprint that changes whenever entries or snapshot data are received or applied. */
  read(): string {
    const { appliedIndex, lastLog } = this.#group.status();
    const { failed, incoming } = this.#group.snapshots;
    if (appliedIndex !== this.#appliedIndex) {
      this.#appliedIndex = appliedIndex;
      this.#failedBefore = failed;
    }
    const { phase, bytes } = (this.aborted < ABORTED_SNAPSHOTS_MAX ? incoming : undefined) ?? {};
    return [appliedIndex, lastLog.index, phase, bytes].join(' ');
  }
}

function describeStall(silenceMsMax: number, positions: readonly Position[]): string {
  const aborted = positions.reduce((sum, position) => sum + position.aborted, 0);
  if (aborted < ABORTED_SNAPSHOTS_MAX) return `Nothing was received from a leader for ${silenceMsMax} ms.`;
  return (
    `The metadata snapshot transfer was aborted ${aborted} times. Check the log of the leader. This node needs ` +
    'enough disk space for the whole snapshot, and a stable connection.'
  );
}

function describeProgress(groups: readonly LaggingGroup[]): string | undefined {
  for (const { snapshots } of groups) {
    const { phase, bytes = 0 } = snapshots.incoming ?? {};
    const size = `${Math.round(bytes / MiB)} MiB`;
    if (phase === 'arrives') return `receiving a metadata snapshot, ${size} so far`;
    if (phase === 'is installed') return `installing a metadata snapshot, ${size} so far`;
  }
  if (groups.some((group) => group.status().leader === undefined)) return undefined; // replaying the local log
  const applied = groups.reduce((sum, group) => sum + group.status().appliedIndex, 0);
  return `applying metadata changes, ${applied} so far`;
}
