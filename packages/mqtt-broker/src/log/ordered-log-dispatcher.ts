// Dispatches the messages of each shard in offset order, regardless of which broker appended them.
//
// If all earlier messages have been dispatched, a local message is dispatched as soon as it is stored, without a read.
// If peers have appended earlier messages, the shard is read to its end, once for all sessions of this broker.

import { assert } from '@robustmq/stdx/assert';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { CachedPageReader } from './cached-page-reader.js';
import type { DispatchedOffsets } from './dispatched-offsets.js';
import type { StoredAt } from './message-position.js';
import { type LogConsumer, ShardReader } from './shard-reader.js';
import type { UnreadRange } from './unread-offset-tracker.js';

export interface OrderedLogDispatcherDeps {
  readonly reader: CachedPageReader;
  readonly dispatched: DispatchedOffsets;
  /** Receives the next message of a shard. */
  readonly onRead: (message: OutgoingMessage, at: StoredAt, nowMs: number) => void;
}

/** Decides for each stored record whether it is dispatched immediately or after earlier records. */
export class OrderedLogDispatcher {
  readonly #deps: OrderedLogDispatcherDeps;
  /** One reader for each shard to which peers have appended since startup. */
  readonly #reading = new Map<number, ShardConsumer>();

  constructor(deps: OrderedLogDispatcherDeps) {
    this.#deps = deps;
  }

  /**
   * Called when a local message is stored. Returns `now` if the caller must dispatch it, or `later` if it will be
   * passed to onRead in offset order.
   */
  onStored(at: StoredAt): 'now' | 'later' {
    const { dispatched } = this.#deps;
    const next = { shard: at.shard, offset: at.offset + 1 };
    if (at.offset === dispatched.endOf(at.shard)) {
      dispatched.moveTo(next);
      return 'now';
    }
    this.onGrown(next);
    return 'later';
  }

  /** Skips a record that no client receives. If all earlier records have been dispatched, this saves a read. */
  pass({ shard, offset }: StoredAt): void {
    const { dispatched } = this.#deps;
    if (offset === dispatched.endOf(shard)) dispatched.moveTo({ shard, offset: offset + 1 });
  }

  /** Called when peers have appended messages up to this position, exclusive. */
  onGrown({ shard, offset }: StoredAt): void {
    this.#deps.dispatched.recordEnd({ shard, offset });
    const reading = this.#reading.get(shard) ?? new ShardConsumer(shard, this.#deps);
    this.#reading.set(shard, reading);
    reading.readTo(offset);
  }

  close(): void {
    for (const reading of this.#reading.values()) reading.close();
  }
}

class ShardConsumer implements LogConsumer {
  readonly consumer = 'broker';
  readonly #shard: number;
  readonly #deps: OrderedLogDispatcherDeps;
  readonly #reader: ShardReader;
  #to = 0;

  constructor(shard: number, deps: OrderedLogDispatcherDeps) {
    this.#shard = shard;
    this.#deps = deps;
    this.#reader = new ShardReader(deps.reader, this);
  }

  readTo(offset: number): void {
    this.#to = Math.max(this.#to, offset);
    this.#reader.start();
  }

  close(): void {
    this.#to = 0;
    this.#reader.cancelRetry();
  }

  next(): UnreadRange | undefined {
    const offset = this.#deps.dispatched.endOf(this.#shard);
    return offset < this.#to ? { shard: this.#shard, offset, to: this.#to } : undefined;
  }

  endOfRange(): number | undefined {
    return this.next()?.to;
  }

  offer(message: OutgoingMessage, at: StoredAt, nowMs: number): 'taken' {
    assert(at.shard === this.#shard, 'a record must belong to the reader’s shard');
    // Already dispatched, because its append completed while the page was being read.
    if (at.offset < this.#deps.dispatched.endOf(at.shard)) return 'taken';
    this.moveTo({ shard: at.shard, offset: at.offset + 1 });
    this.#deps.onRead(message, at, nowMs);
    return 'taken';
  }

  moveTo(at: StoredAt): void {
    const { dispatched } = this.#deps;
    // Local messages may have advanced the offset beyond this page.
    if (at.offset > dispatched.endOf(at.shard)) dispatched.moveTo(at);
  }
}
