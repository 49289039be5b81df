import type { Offset, ShardId } from './record.js';
import type { EndListener } from './shard-storage.js';

export interface EndListenersOptions {
  /** Called when a shard gets its first listener. */
  readonly onFirst?: (shard: ShardId) => void;
  /** Called when a shard has lost its last listener. */
  readonly onNone?: (shard: ShardId) => void;
}

interface Listened {
  readonly listeners: Set<EndListener>;
  /** The end that listeners were told last. */
  told: number;
}

/** Tells listeners how far shards have grown. Where the ends come from is the owner's business. */
export class EndListeners {
  readonly #options: EndListenersOptions;
  readonly #listened = new Map<ShardId, Listened>();

  constructor(options: EndListenersOptions = {}) {
    this.#options = options;
  }

  /** The shards that have listeners. */
  get shards(): ShardId[] {
    return [...this.#listened.keys()];
  }

  has(shard: ShardId): boolean {
    return this.#listened.has(shard);
  }

  /** Returns what ends the listening. */
  listen(shard: ShardId, listener: EndListener): () => void {
    const known = this.#listened.get(shard);
    const listened = known ?? { listeners: new Set(), told: 0 };
    listened.listeners.add(listener);
    if (!known) {
      this.#listened.set(shard, listened);
      this.#options.onFirst?.(shard);
    }
    return () => {
      listened.listeners.delete(listener);
      if (listened.listeners.size > 0 || this.#listened.get(shard) !== listened) return;
      this.#listened.delete(shard);
      this.#options.onNone?.(shard);
    };
  }

  /** Tells the listeners of a shard its end, unless they know it or a larger one. */
  grew(shard: ShardId, end: number): void {
    const listened = this.#listened.get(shard);
    if (!listened || end <= listened.told) return;
    listened.told = end;
    for (const listener of [...listened.listeners]) listener(end as Offset); // whoever knows the shard's end gave it
  }
}
