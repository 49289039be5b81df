import type { Offset, ShardId } from './record.js';
import type { EndListener } from './shard-storage.js';

export interface EndListenersOptions {
  /** Called when a shard gets its first listener. */
  readonly onFirst?: (shard: ShardId) => void;
  /** Called when a shard's last listener is removed. */
  readonly onNone?: (shard: ShardId) => void;
}

interface Listened {
  readonly listeners: Set<EndListener>;
  /** The last log end reported to the listeners. */
  reported: number;
}

/** Notifies listeners when a shard's log end advances. The owner supplies the log ends. */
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

  /** Returns the log end that was last reported to the shard's listeners, or 0 if it has none. */
  toldOf(shard: ShardId): number {
    return this.#listened.get(shard)?.reported ?? 0;
  }

  /** Adds a listener, and returns an unsubscribe function. */
  listen(shard: ShardId, listener: EndListener): () => void {
    const known = this.#listened.get(shard);
    const listened = known ?? { listeners: new Set(), reported: 0 };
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

  /** Notifies a shard's listeners if the log end has advanced. */
  grew(shard: ShardId, end: number): void {
    const listened = this.#listened.get(shard);
    if (!listened || end <= listened.reported) return;
    listened.reported = end;
    for (const listener of [...listened.listeners]) listener(end as Offset); // supplied by the driver
  }
}
