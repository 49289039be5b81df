import { assert } from '@robustmq/stdx/assert';
import { FLAPPING_OPTIONS, type OptionsOf, resolveOptions } from './option-tables.js';

export type FlappingOptions = OptionsOf<typeof FLAPPING_OPTIONS>;

export type ResolvedFlappingOptions = Readonly<Required<FlappingOptions>>;

/** Errors: INVALID_OPTION. */
export const resolveFlapping = (given: FlappingOptions): ResolvedFlappingOptions =>
  resolveOptions(FLAPPING_OPTIONS, given, 'flapping.');

/** Maximum number of tracked client ids. At the limit, the least recently disconnected one is evicted. */
const WATCHED_MAX = 65_536;

/** Counts disconnects per client id, in fixed windows that start at the first disconnect. */
export class FlapDetector {
  readonly #options: ResolvedFlappingOptions;
  readonly #watched = new Map<string, { readonly sinceMs: number; ends: number }>();

  constructor(options: ResolvedFlappingOptions) {
    this.#options = options;
  }

  /** Records the disconnect of an admitted client, and returns whether the client is flapping. */
  ended(clientId: string, nowMs: number): 'flapping' | 'calm' {
    const { disconnectsMax, windowMs } = this.#options;
    if (disconnectsMax === 0) return 'calm';
    const known = this.#watched.get(clientId);
    this.#watched.delete(clientId); // reinserted below to keep LRU order
    if (known === undefined || nowMs - known.sinceMs >= windowMs) {
      const { done, value: oldest } = this.#watched.keys().next();
      if (this.#watched.size >= WATCHED_MAX && done !== true) this.#watched.delete(oldest);
      this.#watched.set(clientId, { sinceMs: nowMs, ends: 1 });
      assert(this.#watched.size <= WATCHED_MAX, 'tracked client ids must stay bounded');
      return 'calm';
    }
    known.ends++;
    if (known.ends > disconnectsMax) return 'flapping'; // not reinserted: counting restarts after the ban
    this.#watched.set(clientId, known);
    return 'calm';
  }
}
