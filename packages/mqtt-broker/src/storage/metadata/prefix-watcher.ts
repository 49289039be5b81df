// Reports the keys under a metadata prefix and all changes to them. The listener caches the values that it needs.
// While the metadata service is unreachable, the last known state stays in effect.

import type { KeyValue, MetaClient, WatchEvent } from '@robustmq/meta-raft/client';
import { type KeyUpdate, readAndWatch } from '@robustmq/meta-raft/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';

export interface PrefixWatcherDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called first with all entries, and then with each set of changes. */
  readonly onChange: (changes: Changes, from: ChangesFrom) => void;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Entries from a `read` may be old. Entries from a `watch` were just written. */
export type ChangesFrom = 'read' | 'watch';

/** Changed values by key, without the prefix; undefined for a key that was deleted. */
export type Changes = ReadonlyMap<string, Buffer | undefined>;

export class PrefixWatcher {
  readonly #prefix: string;
  readonly #deps: PrefixWatcherDeps;
  readonly #abort = new AbortController();
  #keys = new Set<string>();
  #failure: string | undefined;

  private constructor(prefix: string, deps: PrefixWatcherDeps) {
    this.#prefix = prefix;
    this.#deps = deps;
  }

  /** Resolves after the initial read. Errors: MetaError. */
  static async open(prefix: string, deps: PrefixWatcherDeps): Promise<PrefixWatcher> {
    const watched = new PrefixWatcher(prefix, deps);
    const { meta, clock, onProgress } = deps;
    let isOpen = false;
    const updates = readAndWatch(
      meta,
      { prefix },
      {
        clock,
        signal: watched.#abort.signal,
        onProgress: (keys) => isOpen || onProgress?.(`reading ${prefix} from the metadata, ${keys} keys so far`),
      },
    );
    const { value: first } = await updates.next();
    if (first.kind === 'failure') throw first.error;
    watched.#apply(first);
    isOpen = true;
    // Never rejects: readAndWatch() yields each failure, also one that is thrown into it, and reads again.
    void watched.#follow(updates);
    return watched;
  }

  /** The cause and the remedy while the entries cannot be brought up to date. */
  get problem(): string | undefined {
    if (this.#failure === undefined) return undefined;
    return `this broker cannot bring ${this.#prefix} up to date, and uses what it last read: ${this.#failure}`;
  }

  close(): void {
    this.#abort.abort();
  }

  async #follow(updates: AsyncGenerator<KeyUpdate>): Promise<void> {
    for await (const update of updates) {
      try {
        this.#apply(update);
      } catch (error) {
        this.#onFailure(error);
        await updates.throw(error); // the listener may have missed a change, so the keys are read again
      }
    }
  }

  #apply(update: KeyUpdate): void {
    if (update.kind === 'read') this.#onRead(update.entries);
    else if (update.kind === 'watch') this.#onEvents(update.events);
    else this.#onFailure(update.error);
  }

  #onRead(entries: Map<string, KeyValue>): void {
    const changes = new Map<string, Buffer | undefined>();
    for (const { key, value } of entries.values()) changes.set(key.slice(this.#prefix.length), value);
    entries.clear();
    const keys = new Set(changes.keys());
    for (const key of this.#keys) if (!keys.has(key)) changes.set(key, undefined);
    this.#keys = keys;
    this.#failure = undefined;
    this.#deps.onChange(changes, 'read');
  }

  #onEvents(events: readonly WatchEvent[]): void {
    let changes = new Map<string, Buffer | undefined>();
    for (const event of events) {
      const key = (event.type === 'put' ? event.kv.key : event.key).slice(this.#prefix.length);
      if (changes.has(key)) {
        this.#deps.onChange(changes, 'watch'); // the listener sees every value of a key
        changes = new Map();
      }
      changes.set(key, event.type === 'put' ? event.kv.value : undefined);
      if (event.type === 'put') this.#keys.add(key);
      else this.#keys.delete(key);
    }
    this.#deps.onChange(changes, 'watch');
  }

  #onFailure(error: unknown): void {
    if (this.#failure === undefined)
      this.#deps.logger.warn(
        { prefix: this.#prefix, error: errorMessage(error) },
        'cannot watch the metadata; retrying',
      );
    this.#failure = errorMessage(error);
  }
}
