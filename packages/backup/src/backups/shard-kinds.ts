// Classifies shards by name (docs/contributing/formats.md), and counts the messages in them.

import { StoredMessage } from '@robustmq/mqtt-broker/cluster';
import type { StoredRecord } from '@robustmq/storage-adapter';

/** `messages` includes streams. A `cache` can be rebuilt, and is not backed up. */
export type ShardKind = 'session-log' | 'delayed' | 'messages' | 'retained' | 'dead-letters' | 'cache' | 'other';

const KINDS: ReadonlyMap<string | undefined, ShardKind> = new Map([
  ['session-log', 'session-log'],
  ['delayed', 'delayed'],
  ['messages', 'messages'],
  ['message-shards', 'messages'],
  ['streams', 'messages'],
  ['at', 'messages'],
  ['retained', 'retained'],
  ['dead-letters', 'dead-letters'],
  ['cache', 'cache'],
]);

export function kindOf(shard: string): ShardKind {
  return KINDS.get(/^mqtt\/[^/]+\/([^/]+)/.exec(shard)?.[1]) ?? 'other';
}

export const isStream = (shard: string): boolean => /^mqtt\/[^/]+\/streams\//.test(shard);

/**
 * Returns the storages other than the journal that hold messages of streams or storage rules
 * (storage/log/stream-shard-assignment.ts).
 */
export function otherStoragesOf(shards: readonly { readonly name: string }[]): string[] {
  const storages = shards.flatMap(({ name }) => /^mqtt\/[^/]+\/streams\/[^.]*\.([^.]+)$/.exec(name)?.[1] ?? []);
  return [...new Set(storages)].filter((storage) => storage !== 'journal');
}

export interface MessageCounts {
  readonly messages: number;
  readonly retained: number;
  readonly delayed: number;
  /** How many of the above have exceeded their Message Expiry Interval. */
  readonly expired: number;
}

export class MessageCounter {
  readonly #nowMs: number;
  readonly #keepsAges: boolean;
  /** The age of each retained message, or 0 if no maximum age would delete it. */
  readonly #agesMs = new Map<string, number>();
  #messages = 0;
  #expiredMessages = 0;
  /** Whether the latest record of each key has expired. */
  readonly #keyed = { retained: new Map<string, boolean>(), delayed: new Map<string, boolean>() };

  constructor(nowMs: number, { keepsAges = false } = {}) {
    this.#keepsAges = keepsAges;
    this.#nowMs = nowMs;
  }

  add(shard: string, records: readonly StoredRecord[]): void {
    const kind = kindOf(shard);
    if (kind === 'messages') {
      this.#messages += records.length;
      for (const { payload } of records) if (this.#isExpired(payload)) this.#expiredMessages++;
    } else if (kind === 'retained' || kind === 'delayed') {
      for (const { key, payload } of records) {
        if (payload.length === 0) this.#keyed[kind].delete(`${shard} ${key}`);
        else this.#keyed[kind].set(`${shard} ${key}`, this.#isExpired(payload));
        if (kind === 'retained' && this.#keepsAges) this.#agesMs.set(`${shard} ${key}`, this.#ageMsOf(payload));
      }
    }
  }

  get counts(): MessageCounts {
    const { retained, delayed } = this.#keyed;
    const expired = this.#expiredMessages + [...retained.values(), ...delayed.values()].filter(Boolean).length;
    return { messages: this.#messages, retained: retained.size, delayed: delayed.size, expired };
  }

  /** Needs `keepsAges`. 0 stands for no limit. */
  retainedOlderThan(ageMsMax: number): number {
    return ageMsMax === 0 ? 0 : [...this.#agesMs.values()].filter((ageMs) => ageMs >= ageMsMax).length;
  }

  #ageMsOf(payload: Buffer): number {
    if (payload.length === 0 || this.#isExpired(payload)) return 0;
    try {
      const { topicName, publisherId, publishedAtMs } = new StoredMessage(payload);
      if (topicName.startsWith('$presence/') && publisherId === '') return 0; // exempt from the maximum age
      return this.#nowMs - publishedAtMs;
    } catch {
      return 0; // the broker reports an unreadable message
    }
  }

  #isExpired(payload: Buffer): boolean {
    try {
      return (new StoredMessage(payload).expiresAtMs ?? Number.POSITIVE_INFINITY) <= this.#nowMs;
    } catch {
      return false; // the broker reports an unreadable message
    }
  }
}
