// Detects lost, duplicate and reordered messages per stream. A stream is the messages from one publisher to one
// subscriber.
//
// While messages arrive in order, only one number is stored per stream. Skipped sequence numbers are tracked
// individually, up to TRACKED_GAPS_MAX. A message that fills an untracked gap counts as a duplicate.

const TRACKED_GAPS_MAX = 500_000;

export type FirstMessage = 'zero' | 'any';

export class MessageLossDetector {
  /** For each stream, the next expected sequence number: one more than the highest seen so far. */
  readonly #next: Float64Array;
  readonly #skipped = new Map<number, Set<number>>();
  #skippedCount = 0;
  unique = 0;
  duplicates = 0;
  /** Messages that first arrived after a higher sequence number. */
  outOfOrder = 0;
  /** Messages that were skipped and have not arrived since. */
  missing = 0;

  constructor(streams: number, first: FirstMessage) {
    this.#next = new Float64Array(streams).fill(first === 'zero' ? 0 : Number.NaN);
  }

  /** Records a message, and returns whether it is new in its stream. */
  record(stream: number, sequence: number): 'first' | 'repeated' {
    const next = this.#next[stream] as number; // the caller stays below `streams`
    if (sequence === next) {
      this.#next[stream] = sequence + 1;
      this.unique++;
      return 'first';
    }
    return this.#recordOutOfSequence(stream, { sequence, next });
  }

  #recordOutOfSequence(stream: number, { sequence, next }: { sequence: number; next: number }): 'first' | 'repeated' {
    if (Number.isNaN(next) || sequence > next) {
      if (sequence > next) this.#skip(stream, { from: next, to: sequence });
      this.#next[stream] = sequence + 1;
      this.unique++;
      return 'first';
    }
    if (this.#skipped.get(stream)?.delete(sequence) !== true) {
      this.duplicates++;
      return 'repeated';
    }
    this.#skippedCount--;
    this.missing--;
    this.outOfOrder++;
    this.unique++;
    return 'first';
  }

  #skip(stream: number, { from, to }: { from: number; to: number }): void {
    this.missing += to - from;
    const tracked = Math.min(to - from, TRACKED_GAPS_MAX - this.#skippedCount);
    if (tracked <= 0) return;
    const skipped = this.#skipped.get(stream) ?? new Set();
    this.#skipped.set(stream, skipped);
    // track the newest, which may still arrive
    for (let sequence = to - tracked; sequence < to; sequence++) skipped.add(sequence);
    this.#skippedCount += tracked;
  }
}
