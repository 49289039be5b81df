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
 * (log/stream-shard-assignment.ts).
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
  readonly #retainedAgeMsMax: number;
  /** The retained messages that have not expired, but exceed the maximum age. */
  readonly #tooOld = new Set<string>();
  #messages = 0;
  #expiredMessages = 0;
  /** Whether the latest record of each key has expired. */
  readonly #keyed = { retained: new Map<string, boolean>(), delayed: new Map<string, boolean>() };

  /** `retainedAgeMsMax` is 0 for no limit. */
  constructor(nowMs: number, retainedAgeMsMax = 0) {
    this.#retainedAgeMsMax = retainedAgeMsMax;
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
        if (kind === 'retained' && this.#isTooOld(payload)) this.#tooOld.add(`${shard} ${key}`);
        else this.#tooOld.delete(`${shard} ${key}`);
      }
    }
  }

  get counts(): MessageCounts {
    const { retained, delayed } = this.#keyed;
    const expired = this.#expiredMessages + [...retained.values(), ...delayed.values()].filter(Boolean).length;
    return { messages: this.#messages, retained: retained.size, delayed: delayed.size, expired };
  }

  get retainedTooOld(): number {
    return this.#tooOld.size;
  }

  #isTooOld(payload: Buffer): boolean {
    if (this.#retainedAgeMsMax === 0 || payload.length === 0 || this.#isExpired(payload)) return false;
    try {
      const { topicName, publisherId, publishedAtMs } = new StoredMessage(payload);
      if (topicName.startsWith('$presence/') && publisherId === '') return false; // exempt from the maximum age
      return publishedAtMs + this.#retainedAgeMsMax <= this.#nowMs;
    } catch {
      return false; // the broker reports an unreadable message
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
