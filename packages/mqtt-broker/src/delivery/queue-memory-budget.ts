// The node-wide memory budget for messages queued for clean sessions, enforced by backpressure on publishers.
//
// A single slow subscriber must not delay publishers for long, so its own queue is bounded (subscriber-queue.ts). Many
// slow subscribers together can exhaust the node's memory, so publishers are paused before the budget is used up
// (limits/backlog.ts). If they resume and exceed the budget, messages are dropped and counted.

import { Backlog, type BacklogKinds, type PausablePublisher } from '../limits/backlog.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { OutboundMemoryPool } from './outbound-memory-pool.js';

/** Overhead of one queue entry, in bytes. A message is counted once for each queue that holds it. */
const ENTRY_BYTES = 128;

export class QueueMemoryBudget {
  readonly kinds: BacklogKinds;
  readonly #bytesMax: number;
  readonly #sockets: OutboundMemoryPool;
  /** Bytes in subscriber queues and socket buffers. */
  readonly #backlog: Backlog;
  /** The last message that was added to a full backlog, and that backlog. */
  #crowding: { readonly message: OutgoingMessage; readonly backlog: Backlog } | undefined;
  /** Bytes in queues. */
  bytes = 0;
  /**
   * The origin of the message being dispatched. A publisher on a peer broker keeps sending until the pause request
   * reaches that broker. The messages that arrive meanwhile are not dropped.
   */
  arriving: 'from here' | 'from afar' = 'from here';

  /** `sockets` tracks unsent socket bytes, which count against the same budget. */
  constructor(bytesMax: number, kinds: BacklogKinds, sockets = new OutboundMemoryPool(kinds.queues.clock, bytesMax)) {
    this.kinds = kinds;
    this.#sockets = sockets;
    this.#bytesMax = bytesMax;
    this.#backlog = new Backlog(kinds.queues, { bytesMax, messagesMax: Number.POSITIVE_INFINITY });
  }

  /** Whether pauseIfTight() needs to be called. Checked for every message. */
  get isTight(): boolean {
    return this.#crowding !== undefined || this.#backlog.isFull;
  }

  /** Reserves memory for a message. Returns `full` if the message must be dropped. */
  reserve(messageBytes: number): 'room' | 'full' {
    if (this.bytes + this.#sockets.bytes >= this.#bytesMax) return 'full'; // exceeded by one message at most
    this.#count(messageBytes + ENTRY_BYTES);
    return 'room';
  }

  /** Releases the memory reserved by reserve(). */
  release(messageBytes: number): void {
    this.#count(-messageBytes - ENTRY_BYTES);
  }

  #count(bytes: number): void {
    this.bytes += bytes;
    this.#sockets.queuedBytes = this.bytes;
    const change = this.bytes + this.#sockets.bytes - this.#backlog.bytes;
    if (change > 0) this.#backlog.add(change, 0);
    else this.#backlog.remove(-change, 0);
  }

  /** Records that a message's publisher must be paused, if the subscriber's backlog is full. */
  pauseIfFull(message: OutgoingMessage, backlog: Backlog): void {
    if (backlog.isFull) this.#crowding = { message, backlog };
  }

  /** Pauses the publisher if memory is low. Must be called after its message has been dispatched. */
  pauseIfTight(publisher: PausablePublisher, message: OutgoingMessage): void {
    const crowding = this.#crowding;
    this.#crowding = undefined;
    if (crowding?.message === message) crowding.backlog.holdIfFull(publisher);
    this.#backlog.holdIfFull(publisher);
  }

  close(): void {
    this.#backlog.close();
  }
}
