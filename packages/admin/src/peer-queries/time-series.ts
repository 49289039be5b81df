// A time series in ring buffers: 15 minutes in 5-second steps, one hour in 30-second steps, and one day in 5-minute
// steps. It uses 24 KB.

export const SPANS = {
  '15min': { everyMs: 5_000, steps: 180 },
  hour: { everyMs: 30_000, steps: 130 },
  day: { everyMs: 300_000, steps: 288 },
} as const;
export type Span = keyof typeof SPANS;

/** Truncates a clock difference to whole steps, so that shifted steps stay aligned. */
export const wholeSteps = (differenceMs: number, span: Span): number =>
  Math.trunc(differenceMs / SPANS[span].everyMs) * SPANS[span].everyMs;

/** The aggregate of one step. */
export interface TimeSeriesStep {
  /** The start of the step. It is a multiple of the step length, so that the steps of different nodes align. */
  readonly atMs: number;
  /** The mean. */
  readonly value: number;
  readonly least: number;
  readonly most: number;
  /** The number of samples. */
  readonly count: number;
}

export function mergeSteps(one: TimeSeriesStep | undefined, other: TimeSeriesStep): TimeSeriesStep {
  if (one === undefined) return other;
  const count = one.count + other.count;
  return {
    atMs: Math.min(one.atMs, other.atMs),
    value: (one.value * one.count + other.value * other.count) / count,
    least: Math.min(one.least, other.least),
    most: Math.max(one.most, other.most),
    count,
  };
}

export class TimeSeries {
  readonly #rings = { '15min': new Ring(SPANS['15min']), hour: new Ring(SPANS.hour), day: new Ring(SPANS.day) };

  add(value: number, atMs: number): void {
    this.#rings['15min'].add(value, atMs);
    this.#rings.hour.add(value, atMs);
    this.#rings.day.add(value, atMs);
  }

  /** Returns the steps that have samples, oldest first. */
  steps(span: Span, nowMs: number): TimeSeriesStep[] {
    return [...this.#rings[span].steps(nowMs)];
  }

  /** Returns the steps of the last day. Each period has the finest resolution that is available for it. */
  allSteps(nowMs: number): TimeSeriesStep[] {
    /**
     * Returns the time at which to switch from the longer span to the shorter one: the first step boundary of the
     * longer span that lies within the shorter span.
     */
    const fromMs = (shorter: Span, longer: Span): number => {
      const { everyMs, steps } = SPANS[shorter];
      return Math.ceil((nowMs - everyMs * (steps - 1)) / SPANS[longer].everyMs) * SPANS[longer].everyMs;
    };
    const hourMs = fromMs('hour', 'day');
    const minutesMs = fromMs('15min', 'hour');
    return [
      ...this.steps('day', nowMs).filter(({ atMs }) => atMs < hourMs),
      ...this.steps('hour', nowMs).filter(({ atMs }) => atMs >= hourMs && atMs < minutesMs),
      ...this.steps('15min', nowMs).filter(({ atMs }) => atMs >= minutesMs),
    ];
  }
}

/** The values per step: step number, sum, minimum, maximum and count. */
const WIDTH = 5;

class Ring {
  readonly #everyMs: number;
  readonly #length: number;
  readonly #rows: Float64Array;

  constructor({ everyMs, steps }: (typeof SPANS)[Span]) {
    this.#everyMs = everyMs;
    this.#length = steps;
    this.#rows = new Float64Array(steps * WIDTH);
  }

  add(value: number, atMs: number): void {
    const step = Math.floor(atMs / this.#everyMs);
    const slot = (step % this.#length) * WIDTH;
    const [known, sum = 0, least = 0, most = 0, count = 0] = this.#rows.subarray(slot, slot + WIDTH);
    this.#rows.set(
      known === step && count > 0
        ? [step, sum + value, Math.min(least, value), Math.max(most, value), count + 1]
        : [step, value, value, value, 1],
      slot,
    );
  }

  *steps(nowMs: number): Generator<TimeSeriesStep> {
    const newest = Math.floor(nowMs / this.#everyMs);
    for (let step = newest - this.#length + 1; step <= newest; step++) {
      const slot = (step % this.#length) * WIDTH;
      const [known, sum = 0, least = 0, most = 0, count = 0] = this.#rows.subarray(slot, slot + WIDTH);
      if (known === step && count > 0) yield { atMs: step * this.#everyMs, value: sum / count, least, most, count };
    }
  }
}
