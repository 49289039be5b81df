// The node-wide memory budget for messages queued for clean sessions, enforced by backpressure on publishers.
//
// A single slow subscriber must not delay publishers for long, so its own queue is bounded (subscriber-queue.ts). Many
// slow subscribers together can exhaust the node's memory, so publishers are paused before the budget is used up
// (limits/backpressure-gate.ts). If they resume and exceed the budget, the largest queues lose their oldest messages,
// which are counted. A message counts once, however many queues hold it.

import { BackpressureGate, type BackpressureKinds, type PausablePublisher } from '../../limits/backpressure-gate.js';
import type { QueueBurstPolicy } from '../../limits/payload-limits.js';
import { OutboundMemoryPool } from '../../network/buffers/outbound-memory-pool.js';
import { SMALL_BYTES_MAX } from '../../protocol/frame-reader.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { QueueSizes } from './queue-sizes.js';
import { TightCopier } from './tight-copier.js';

/** Overhead of one queue entry, in bytes. */
const ENTRY_BYTES = 128;
/** Queues may exceed their default limits while together they take at most this part of the budget. */
const SPARE_SHARE = 1 / 2;
const NO_BURSTS: QueueBurstPolicy = { burstBytes: 0, isByteLimitSet: true, isMessageLimitSet: true };

export class QueueMemoryBudget {
  readonly kinds: BackpressureKinds;
  readonly bursts: QueueBurstPolicy;
  readonly copier: TightCopier;
  readonly sizes = new QueueSizes();
  /** The payload for which a large message is counted, because a download may replace it by an equal one. */
  readonly #largePayloads = new Map<OutgoingMessage, Buffer>();
  readonly bytesMax: number;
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
    this.copier = new TightCopier(kinds.queues.clock);
    this.#sockets = sockets;
    this.bytesMax = bytesMax;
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

  /** Whether a queue may exceed its default limits by this much memory. */
  hasSpare(bytes: number): boolean {
    return this.bytes + bytes <= this.bytesMax * SPARE_SHARE;
  }

  /** Like hasSpare(), but takes the memory from larger queues that exceed their own limits. */
  makeSpareFor(message: OutgoingMessage, queueBytes: number): boolean {
    while (!this.hasSpare(message.isQueued ? 0 : message.memoryBytes)) {
      const largest = this.sizes.largestAbove(queueBytes + message.memoryBytes);
      if (largest?.exceedsLimits !== true) return false;
      largest.dropOldest();
    }
    return true;
  }

  /**
   * Reserves memory for a message, and detaches it from its read buffer. If there is none, queues that are larger than
   * `queueBytes` lose theirs. Returns `full` if the message must be dropped.
   */
  reserve(message: OutgoingMessage, queueBytes: number): 'room' | 'full' {
    // The limit is exceeded by one message at most.
    while (this.#sockets.usedBytes >= this.bytesMax) {
      const largest = this.sizes.largestAbove(queueBytes + message.memoryBytes);
      if (largest === undefined) return 'full';
      largest.dropOldest();
    }
    message.own();
    if (message.payload.length > SMALL_BYTES_MAX && !message.isQueued)
      while (this.bytes >= this.bytesMax || !this.#sockets.downloads.accepts(message.payload))
        if (!this.dropForLarge(message, queueBytes)) return 'full';
    this.#count(message, 1);
    return 'room';
  }

  /** Drops one message of a larger queue to make room for a large payload. Returns false if that would not help. */
  dropForLarge(message: OutgoingMessage, queueBytes: number): boolean {
    const largest = this.sizes.largestAbove(queueBytes + message.memoryBytes);
    if (largest === undefined || (this.bytes < this.bytesMax && !largest.hasLargePayload)) return false;
    largest.dropOldest();
    return true;
  }

  /** Releases the memory reserved by reserve(). */
  release(message: OutgoingMessage): void {
    this.#count(message, -1);
  }

  #count(message: OutgoingMessage, sign: 1 | -1): void {
    const isOnlyQueue = message.countQueue(sign);
    const { objectWeight = 1 } = this.bursts;
    const surcharge = (objectWeight - 1) * (ENTRY_BYTES + (isOnlyQueue ? message.objectBytes : 0));
    const bytes = ENTRY_BYTES + (isOnlyQueue ? message.memoryBytes : 0) + Math.ceil(surcharge);
    this.bytes += sign * bytes;
    this.#sockets.queuedBytes += sign * bytes;
    if (isOnlyQueue && message.payload.length > SMALL_BYTES_MAX) this.#countAsDownload(message, sign);
    const change = this.#sockets.usedBytes - this.#backlog.bytes;
    if (change > 0) this.#backlog.add(change, 0);
    else this.#backlog.remove(-change, 0);
  }

  #countAsDownload(message: OutgoingMessage, sign: 1 | -1): void {
    const payload = this.#largePayloads.get(message) ?? message.payload;
    this.#sockets.queuedBytes -= sign * payload.length;
    this.#sockets.queuedPayloadBytes += sign * payload.length;
    if (sign === 1) {
      this.#largePayloads.set(message, payload);
      this.#sockets.holdPayload(payload, 'queue');
    } else {
      this.#largePayloads.delete(message);
      this.#sockets.releasePayload(payload, 'queue');
    }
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
    this.copier.close();
  }
}
