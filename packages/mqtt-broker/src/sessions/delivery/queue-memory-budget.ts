// The node-wide memory budget for messages queued for clean sessions, enforced by backpressure on publishers.
//
// A single slow subscriber must not delay publishers for long, so its own queue is bounded (subscriber-queue.ts). Many
// slow subscribers together can exhaust the node's memory, so publishers are paused before the budget is used up
// (limits/backpressure-gate.ts). If they resume and exceed the budget, messages are dropped and counted.

import { BackpressureGate, type BackpressureKinds, type PausablePublisher } from '../../limits/backpressure-gate.js';
import type { QueueBurstPolicy } from '../../limits/payload-limits.js';
import { SHARED_FRAME_BYTES } from '../../network/buffers/flush-scheduler.js';
import { OutboundMemoryPool } from '../../network/buffers/outbound-memory-pool.js';
import { SMALL_BYTES_MAX } from '../../protocol/frame-reader.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';

/** Overhead of one queue entry, in bytes. */
const ENTRY_BYTES = 128;
const NO_BURSTS: QueueBurstPolicy = { burstBytes: 0, isByteLimitSet: true, isMessageLimitSet: true };

export class QueueMemoryBudget {
  readonly kinds: BackpressureKinds;
  readonly bursts: QueueBurstPolicy;
  /** The number of queues that hold each message. Small messages count for every queue, as they do in sockets. */
  readonly #holders = new Map<OutgoingMessage, { readonly payload: Buffer; queues: number }>();
  readonly #bytesMax: number;
  readonly #sockets: OutboundMemoryPool;
  /** Bytes in subscriber queues and socket buffers. */
  readonly #backlog: BackpressureGate;
  /** The last message that was added to a full backlog, and that backlog. */
  #crowding: { readonly message: OutgoingMessage; readonly backlog: BackpressureGate } | undefined;
  /** Bytes in queues. */
  bytes = 0;
  /**
   * Whether the message being dispatched came from a peer. A publisher there keeps sending until the pause request
   * reaches that broker. The messages that arrive meanwhile are not dropped.
   */
  isMessageFromPeer = false;

  /** `sockets` tracks unsent socket bytes, which count against the same budget. */
  constructor(
    bytesMax: number,
    kinds: BackpressureKinds,
    sockets = new OutboundMemoryPool(kinds.queues.clock, bytesMax),
    bursts = NO_BURSTS,
  ) {
    this.kinds = kinds;
    this.bursts = bursts;
    this.#sockets = sockets;
    this.#bytesMax = bytesMax;
    this.#backlog = new BackpressureGate(kinds.queues, { bytesMax, messagesMax: Number.POSITIVE_INFINITY });
  }

  /** Whether pauseIfTight() needs to be called. Checked for every message. */
  get isTight(): boolean {
    return this.#crowding !== undefined || this.#backlog.isFull || this.#sockets.downloads.isCrowded;
  }

  /** The most that one client's burst may take now. */
  get burstShare(): number {
    return this.#sockets.deferredShare(0);
  }

  /** Reserves memory for a message, and detaches it from its read buffer. Returns `full` if it must be dropped. */
  reserve(message: OutgoingMessage): 'room' | 'full' {
    if (this.#sockets.usedBytes >= this.#bytesMax) return 'full'; // exceeded by one message at most
    message.own();
    const { payload } = message;
    const isLarge = payload.length > SMALL_BYTES_MAX && !this.#holders.has(message);
    if (isLarge && (this.bytes >= this.#bytesMax || !this.#sockets.downloads.accepts(payload))) return 'full';
    this.#count(message, 1);
    return 'room';
  }

  /** Releases the memory reserved by reserve(). */
  release(message: OutgoingMessage): void {
    this.#count(message, -1);
  }

  /** Returns the payload if this is the first queue to hold the message, or the last to release it. */
  #countHolder(message: OutgoingMessage, sign: 1 | -1): Buffer | undefined {
    const held = this.#holders.get(message) ?? { payload: message.payload, queues: 0 };
    held.queues += sign;
    if (held.queues === 0) this.#holders.delete(message);
    else if (sign === 1 && held.queues === 1) this.#holders.set(message, held);
    else return undefined;
    return held.payload;
  }

  #count(message: OutgoingMessage, sign: 1 | -1): void {
    const { heldBytes } = message;
    const payload = heldBytes < SHARED_FRAME_BYTES ? message.payload : this.#countHolder(message, sign);
    const bytes = ENTRY_BYTES + (payload === undefined ? 0 : heldBytes);
    this.bytes += sign * bytes;
    this.#sockets.queuedBytes += sign * bytes;
    if (payload !== undefined && payload.length > SMALL_BYTES_MAX) {
      this.#sockets.queuedBytes -= sign * payload.length; // it counts as a download
      if (sign === 1) this.#sockets.holdPayload(payload, 'queue');
      else this.#sockets.releasePayload(payload, 'queue');
    }
    const change = this.#sockets.usedBytes - this.#backlog.bytes;
    if (change > 0) this.#backlog.add(change, 0);
    else this.#backlog.remove(-change, 0);
  }

  /** Records that a message's publisher must be paused, if the subscriber's backlog is full. */
  pauseIfFull(message: OutgoingMessage, backlog: BackpressureGate): void {
    if (backlog.isFull) this.#crowding = { message, backlog };
  }

  /** Pauses the publisher if memory is low. Must be called after its message has been dispatched. */
  pauseIfTight(
    publisher: PausablePublisher,
    message: OutgoingMessage,
    { isStored }: { readonly isStored: boolean },
  ): void {
    const crowding = this.#crowding;
    this.#crowding = undefined;
    if (message.payload.length > SMALL_BYTES_MAX) {
      if (isStored) return; // a slow download must not delay the persistent subscribers
      if (!message.retain) this.#sockets.downloads.pauseIfCrowded(publisher, message.payload, this.kinds.downloads);
    }
    if (crowding?.message === message) crowding.backlog.holdIfFull(publisher);
    this.#backlog.holdIfFull(publisher);
  }

  close(): void {
    this.#backlog.close();
  }
}
