import { LRUCache } from 'lru-cache';
import { FLAPPING_OPTIONS, type OptionsOf, resolveOptions } from './option-tables.js';

/** @interface */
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
  /** Bounded by `maxSize`, because `max` would allocate all entries in advance. */
  readonly #watched = new LRUCache<string, { readonly sinceMs: number; ends: number }>({
    maxSize: WATCHED_MAX,
    sizeCalculation: () => 1,
  });

  constructor(options: ResolvedFlappingOptions) {
    this.#options = options;
  }

  /** Records the disconnect of an admitted client, and returns whether the client is flapping. */
  ended(clientId: string, nowMs: number): { readonly isFlapping: boolean } {
    const { disconnectsMax, windowMs } = this.#options;
    if (disconnectsMax === 0) return { isFlapping: false };
    const known = this.#watched.get(clientId);
    if (known === undefined || nowMs - known.sinceMs >= windowMs) {
      this.#watched.set(clientId, { sinceMs: nowMs, ends: 1 });
      return { isFlapping: false };
    }
    known.ends++;
    if (known.ends <= disconnectsMax) return { isFlapping: false };
    this.#watched.delete(clientId); // counting restarts after the ban
    return { isFlapping: true };
  }
}
