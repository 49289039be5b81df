// Decides when a message shard is compacted. A round reads the whole shard, so rounds follow its growth. Pure.

import { MiB } from '@robustmq/stdx/byte-size';

export interface ShardSample {
  readonly nowMs: number;
  readonly end: number;
  readonly bytes: number;
  /** The growth after which the size limit deletes messages or the disk rejects them. May be negative. */
  readonly headroomBytes: number;
  /** Whether appends are rejected for lack of space. */
  readonly isDiskFull?: boolean;
}

export interface DueRound {
  /** `urgent`: a quarter of the headroom is used, and the rest must outlast the round. `critical`: little of it is left. */
  readonly priority: 'routine' | 'urgent' | 'critical';
  readonly horizon: number;
  /** The shard's cumulative growth at the horizon. */
  readonly appendedBytes: number;
}

const GROWTH_BYTES_MIN = 16 * MiB;
/** A backlog can be delivered without any growth, so a shard of this size is also compacted by time. */
const DAILY = { bytesMin: MiB, intervalMs: 86_400_000 } as const;
/** How often a shard that does not grow is sampled. Other files can use up a short headroom at any time. */
const IDLE_SAMPLE_MS = { ample: 60_000, short: 2_000 } as const;
/**
 * The pause between the rounds of a shard without headroom that hardly grows, as a multiple of the last round's duration.
 * On a full disk, publishers are rejected until a round notices that a backlog was delivered or deleted.
 */
const IDLE_PAUSE = { nearLimit: { factor: 100, msMin: 10_000 }, diskFull: { factor: 4, msMin: 2_000 } } as const;
/** The pause after a round that freed little, because the shard holds a real backlog. */
const FUTILE_PAUSE = { factor: 4, msMax: 30_000 } as const;

export class CompactionSchedule {
  readonly #intervalMs: number;
  #last: ShardSample | undefined;
  #appendedBytes = 0;
  /** The horizon of the next routine round, which leaves recent messages time to be delivered and trimmed. */
  #mark: (ShardSample & { readonly appendedBytes: number }) | undefined;
  #round = { appendedBytes: 0, endedMs: Number.NEGATIVE_INFINITY, tookMs: 0, pauseMs: 0 };

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  needsSample(end: number, nowMs: number): boolean {
    const last = this.#last;
    if (last?.end !== end || this.#isUrgent(last)) return true;
    const idleMs = IDLE_SAMPLE_MS[last.headroomBytes < 16 * last.bytes ? 'short' : 'ample'];
    return nowMs - last.nowMs >= Math.min(this.#intervalMs, idleMs);
  }

  /** Records a sample, and returns the round that is due, if any. */
  observe(sample: ShardSample): DueRound | undefined {
    const { nowMs, end, bytes, headroomBytes } = sample;
    this.#appendedBytes += Math.max(0, bytes - (this.#last?.bytes ?? 0));
    this.#last = sample;
    const appendedBytes = this.#appendedBytes;
    const idleMs = nowMs - this.#round.endedMs;
    if (idleMs < this.#round.pauseMs) return undefined;
    if (this.#isUrgent(sample))
      return { priority: headroomBytes <= bytes / 4 ? 'critical' : 'urgent', horizon: end, appendedBytes };
    const mark = this.#mark;
    if (mark !== undefined && nowMs - mark.nowMs < this.#intervalMs) return undefined;
    this.#mark = { ...sample, appendedBytes };
    if (mark === undefined) return undefined;
    const grownBytes = Math.min(mark.bytes, mark.appendedBytes - this.#round.appendedBytes);
    const isDue =
      grownBytes >= Math.max(GROWTH_BYTES_MIN, mark.bytes / 2) ||
      (bytes >= DAILY.bytesMin && idleMs >= DAILY.intervalMs);
    return isDue ? { priority: 'routine', horizon: mark.end, appendedBytes: mark.appendedBytes } : undefined;
  }

  /** `after` is a sample at the end of the round, which began with the previous sample. */
  completed({ appendedBytes }: DueRound, after: ShardSample, unneededBytes: number): void {
    const before = this.#last ?? after;
    const tookMs = after.nowMs - before.nowMs;
    const isFutile = Math.max(unneededBytes, before.bytes - after.bytes) < before.bytes / 16;
    const pauseMs = isFutile ? Math.min(FUTILE_PAUSE.msMax, FUTILE_PAUSE.factor * tookMs) : 0;
    this.#round = { appendedBytes, endedMs: after.nowMs, tookMs, pauseMs };
    // The deletions hide the growth during the round.
    if (after.end > before.end) this.#appendedBytes += Math.max(0, after.bytes - before.bytes + unneededBytes);
    if (this.#mark) this.#mark = { ...this.#mark, bytes: Math.min(this.#mark.bytes, after.bytes) };
    this.#last = after;
  }

  #isUrgent(sample: ShardSample): boolean {
    const { appendedBytes, endedMs, tookMs } = this.#round;
    if (sample.bytes === 0) return false;
    const grownBytes = Math.min(sample.bytes, this.#appendedBytes - appendedBytes);
    if (grownBytes >= Math.max(sample.headroomBytes / 3, sample.bytes / 64)) return true;
    const { factor, msMin } = IDLE_PAUSE[sample.isDiskFull ? 'diskFull' : 'nearLimit'];
    return sample.headroomBytes <= sample.bytes / 16 && sample.nowMs - endedMs >= Math.max(msMin, factor * tookMs);
  }
}
