// Per-minute rates as exponentially weighted averages over 1, 5 and 15 minutes, like Mosquitto's `$SYS/broker/load`
// topics (mosquitto(8), Broker status).

import { assert } from '@robustmq/stdx/assert';

const MINUTE_MS = 60_000;
const SPANS = { '1min': MINUTE_MS, '5min': 5 * MINUTE_MS, '15min': 15 * MINUTE_MS } as const;
type Span = keyof typeof SPANS;
const SPAN_NAMES = Object.keys(SPANS) as readonly Span[]; // its own keys

interface Load {
  total: number;
  readonly averages: Record<Span, number>;
}

export class LoadAverages {
  readonly #loads = new Map<string, Load>();
  #atMs: number;

  constructor(nowMs: number) {
    this.#atMs = nowMs;
  }

  /** Returns the averages by `<name>/<span>`, with two decimals. `totals` are cumulative counts since startup. */
  readings(totals: Readonly<Record<string, number>>, nowMs: number): Record<string, string> {
    const passedMs = nowMs - this.#atMs;
    assert(passedMs >= 0, 'the clock must be monotonic');
    this.#atMs = nowMs;
    const readings: Record<string, string> = {};
    for (const [name, total] of Object.entries(totals)) {
      const load = this.#loads.get(name) ?? { total: 0, averages: { '1min': 0, '5min': 0, '15min': 0 } };
      this.#loads.set(name, load);
      const perMinute = passedMs === 0 ? 0 : ((total - load.total) * MINUTE_MS) / passedMs;
      if (passedMs > 0) load.total = total;
      for (const span of SPAN_NAMES) {
        const kept = Math.exp(-passedMs / SPANS[span]);
        load.averages[span] = perMinute + kept * (load.averages[span] - perMinute);
        readings[`${name}/${span}`] = load.averages[span].toFixed(2);
      }
    }
    return readings;
  }
}
