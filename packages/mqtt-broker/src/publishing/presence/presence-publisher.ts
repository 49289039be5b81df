// Publishes the events of the presence log as retained messages, and drops those that are late. It runs on one broker
// at a time, so no other write can come between the comparison with the retained message and the publish.

import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { readRecords } from '../../storage/losses/read-skipping-lost-records.js';
import type { RetainedStore } from '../retained/store/retained-store.js';
import { decodeEvent, isNewer, type PresenceEvent, presenceTopic, retainedEvent } from './presence-event.js';

export interface PresencePublisherDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly retained: Pick<RetainedStore, 'get' | 'settledSoon'>;
  readonly publish: (message: LocalMessage) => Promise<void>;
  readonly signal: AbortSignal;
}

/** A page is published in one event-loop iteration, which takes a few milliseconds. */
const PAGE = { maxRecords: 512, maxBytes: 1024 * 1024 } as const;
/** The periodic checks restore the state that lost events described. */
const IGNORE_LOSSES = { messagesLost: () => {} };

export class PresencePublisher {
  readonly #deps: PresencePublisherDeps;
  readonly #shard: ShardId;
  /** All events below this offset are published. */
  #next: Offset | undefined;
  #trimmed = 0;
  /**
   * An event below this offset may be retained although subscribers have missed it, because an earlier attempt stored
   * only one of its two records. Undefined at first and after a failure.
   */
  #attempted: number | undefined;
  #publishing: Promise<void> | undefined;

  constructor(shard: ShardId, deps: PresencePublisherDeps) {
    this.#shard = shard;
    this.#deps = deps;
  }

  /** Publishes the events below `end`. Calls may overlap. Errors: StorageError. */
  async publishTo(end: number): Promise<void> {
    while (this.#next === undefined || this.#next < end) {
      this.#deps.signal.throwIfAborted();
      this.#publishing ??= this.#publishPage().finally(() => {
        this.#publishing = undefined;
      });
      await this.#publishing;
    }
  }

  /** Deletes the published events, so that a successor starts after them. Errors: StorageError. */
  async trim(): Promise<void> {
    const next = this.#next;
    if (next === undefined || next <= this.#trimmed) return;
    await this.#deps.storage.trim(this.#shard, next);
    this.#trimmed = next;
  }

  /** Returns the offset from which to read. Errors: StorageError. */
  async #resume(): Promise<Offset> {
    const { storage, retained } = this.#deps;
    if (this.#attempted !== undefined && this.#next !== undefined) return this.#next;
    if ((await retained.settledSoon()) === 'some')
      throw new StorageError('UNAVAILABLE', 'the newest retained messages are not known yet');
    const { logStart, end } = await storage.describeShard(this.#shard);
    this.#attempted = end;
    this.#trimmed = logStart;
    return this.#next === undefined || this.#next < logStart ? logStart : this.#next;
  }

  async #publishPage(): Promise<void> {
    const { storage, clock, retained, publish, signal } = this.#deps;
    const published: Promise<void>[] = [];
    try {
      await nextTurn(clock);
      const from = await this.#resume();
      const { records, next } = await readRecords({ storage, losses: IGNORE_LOSSES }, this.#shard, { from, ...PAGE });
      signal.throwIfAborted();
      const newest = new Map<string, PresenceEvent>();
      for (const { payload, offset } of records) {
        const event = decodeEvent(payload);
        if (event === undefined) continue;
        const topicName = presenceTopic(event.clientId);
        const stored = newest.has(topicName) ? undefined : retained.get(topicName);
        const mayBeMissed = offset < (this.#attempted ?? 0) && stored?.payload.equals(payload) === true;
        if (!mayBeMissed && !isNewer(event, newest.get(topicName) ?? retainedEvent(stored))) continue;
        newest.set(topicName, event);
        published.push(publish({ topicName, payload, qos: 1, retain: true }));
      }
      await Promise.all(published);
      this.#next = next;
    } catch (error) {
      await Promise.allSettled(published);
      this.#attempted = undefined;
      throw error;
    }
  }
}
