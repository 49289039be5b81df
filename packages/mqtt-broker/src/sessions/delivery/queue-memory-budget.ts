// The node-wide memory budget for messages queued for clean sessions. A message counts once, however many queues hold it.
//
//   - Before the budget is used up, the publishers that add to a queue are paused (limits/backpressure-gate.ts). A stalled
//     queue does not count toward that, and a queue that holds most of the memory pauses only its own publishers.
//   - When it is used up, the stalled queues lose their oldest messages, and then the largest (queue-ranking.ts).

import { BackpressureGate, type BackpressureKinds, type PausablePublisher } from '../../limits/backpressure-gate.js';
import type { QueuePolicy } from '../../limits/payload-limits.js';
import { OutboundMemoryPool } from '../../network/buffers/outbound-memory-pool.js';
import { SMALL_BYTES_MAX } from '../../protocol/frame-reader.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { type Losers, QueueRanking, type RankedQueue } from './queue-ranking.js';
import { TightCopier } from './tight-copier.js';

/** Overhead of one queue entry, in bytes. */
const ENTRY_BYTES = 128;
/**
 * Large payloads beyond the default limit of their queue may take this part of the budget. More would pause the
 * publishers of other large messages, and take the memory of stored downloads (download-budget.ts).
 */
const LARGE_SHARE = 1 / 2;
/**
 * Callers that can wait do so from this part of the budget on, by whether their queue is within its default limits. The
 * rest is for the publishers that cannot.
 */
const CALLERS_SHARE = { own: 3 / 4, spare: 1 / 3 } as const;
const STRICT_LIMITS: QueuePolicy = { isByteLimitSet: true, isMessageLimitSet: true };

export class QueueMemoryBudget {
  readonly kinds: BackpressureKinds;
  readonly policy: QueuePolicy;
  readonly copier: TightCopier;
  readonly ranking: QueueRanking;
  /** The payload for which a large message is counted, because a download may replace it by an equal one. */
  readonly #largePayloads = new Map<OutgoingMessage, Buffer>();
  readonly bytesMax: number;
  readonly #sockets: OutboundMemoryPool;
  /** Bytes in moving queues and socket buffers. */
  readonly #backlog: BackpressureGate;
  /** The last message that was added to a full backlog, and that backlog. */
  #crowding: { readonly message: OutgoingMessage; readonly backlog: BackpressureGate } | undefined;
  /** The last message that was offered to a queue while `#backlog` was full. */
  #crowdingNode: OutgoingMessage | undefined;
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
    policy = STRICT_LIMITS,
  ) {
    this.kinds = kinds;
    this.policy = policy;
    this.ranking = new QueueRanking(kinds.queues.clock);
    this.copier = new TightCopier(kinds.queues.clock);
    this.#sockets = sockets;
    this.bytesMax = bytesMax;
    this.#backlog = new BackpressureGate(kinds.queues, { bytesMax, messagesMax: Number.POSITIVE_INFINITY });
  }

  get application(): OutboundMemoryPool['application'] {
    return this.#sockets.application;
  }

  set application(application: OutboundMemoryPool['application']) {
    this.#sockets.application = application;
  }

  /** Whether pauseIfTight() needs to be called. Checked for every message. */
  get isTight(): boolean {
    return this.#crowding !== undefined || this.#crowdingNode !== undefined || this.#sockets.downloads.isCrowded;
  }

  /** Returns whether a caller that can wait should do so, instead of adding this much memory to a queue. */
  isShortForCallers(bytes: number, room: keyof typeof CALLERS_SHARE): boolean {
    const bytesMax = this.bytesMax * CALLERS_SHARE[room] - bytes;
    if (this.bytes <= bytesMax) return false;
    this.ranking.findStalled();
    return this.bytes - this.ranking.stalledBytes > bytesMax;
  }

  /** Returns whether a larger queue holds most of the memory of the moving ones. */
  isDominated({ memoryBytes }: RankedQueue): boolean {
    const largest = this.ranking.largestAbove(memoryBytes);
    return largest !== undefined && largest.memoryBytes > (this.bytes - this.ranking.stalledBytes) / 2;
  }

  /** Returns whether the next message of this queue would cost it a message. */
  isExhaustedFor(queue: RankedQueue): boolean {
    const isShort =
      this.#sockets.usedBytes >= this.bytesMax ||
      (queue.hasLargePayload && !this.#fitsLarge(queue.memoryBytes / queue.length));
    return isShort && (this.ranking.loserTo(queue, 0, 'any') ?? queue) === queue;
  }

  /** Makes room for a large payload that exceeds the default limit of its queue. Returns false if there is none. */
  makeRoomForLarge(message: OutgoingMessage, queue: RankedQueue): boolean {
    while (!this.#fitsLarge(message.isQueued ? 0 : message.payload.length))
      if (!this.#dropFor(message, queue, 'with large payload')) return false;
    return true;
  }

  #fitsLarge(bytes: number): boolean {
    return this.#sockets.queuedPayloadBytes + bytes <= this.bytesMax * LARGE_SHARE;
  }

  /**
   * Makes room for a message, if necessary at the cost of a queue, and detaches it from its read buffer. Returns false
   * if the message must be dropped.
   */
  makeRoomFor(message: OutgoingMessage, queue: RankedQueue): boolean {
    // The limit is exceeded by one message at most.
    while (this.#sockets.usedBytes >= this.bytesMax) if (!this.#dropFor(message, queue, 'any')) return false;
    message.own();
    if (message.payload.length > SMALL_BYTES_MAX && !message.isQueued)
      while (this.bytes >= this.bytesMax || !this.#sockets.downloads.accepts(message.payload))
        if (!this.dropForLarge(message, queue)) return false;
    return true;
  }

  /** Drops one queued message to make room for a large payload. Returns false if that would not help. */
  dropForLarge(message: OutgoingMessage, queue: RankedQueue | undefined): boolean {
    return this.#dropFor(message, queue, this.bytes < this.bytesMax ? 'with large payload' : 'any');
  }

  #dropFor(message: OutgoingMessage, queue: RankedQueue | undefined, losers: Losers): boolean {
    const loser = this.ranking.loserTo(queue, message.memoryBytes, losers);
    loser?.dropOldest();
    return loser !== undefined;
  }

  /** Must be called after the message was added to the queue, or with -1 removed from it. */
  count(message: OutgoingMessage, queue: RankedQueue, sign: 1 | -1): void {
    const { ranking } = this;
    const isOnlyQueue = message.countQueue(sign);
    const { objectWeight = 1 } = this.policy;
    const entryBytes = Math.ceil(objectWeight * ENTRY_BYTES);
    const messageBytes =
      message.memoryBytes + (objectWeight > 1 ? Math.ceil((objectWeight - 1) * message.objectBytes) : 0);
    const bytes = entryBytes + (isOnlyQueue ? messageBytes : 0);
    this.bytes += sign * bytes;
    this.#sockets.queuedBytes += sign * bytes;
    if (isOnlyQueue && message.payload.length > SMALL_BYTES_MAX) this.#countAsDownload(message, sign);
    if (sign === 1) ranking.onAdded(queue, entryBytes + messageBytes);
    else ranking.onRemoved(queue, entryBytes + messageBytes);
    const { usedBytes } = this.#sockets;
    if (sign === 1 && usedBytes > this.bytesMax / 2) ranking.findStalled(); // before the backlog can be full
    const change = Math.max(0, usedBytes - ranking.stalledBytes) - this.#backlog.bytes;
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

  /** Like pauseIfFull(), for a message that was offered to a queue. The node's backlog may pause its publisher too. */
  pauseIfQueuesFull(message: OutgoingMessage, queue: RankedQueue, backlog: BackpressureGate): void {
    if (!backlog.isFull && !this.#backlog.isFull) return;
    this.ranking.findStalled();
    if (queue.isStalled) return;
    this.pauseIfFull(message, backlog);
    if (this.#backlog.isFull && !this.isDominated(queue)) this.#crowdingNode = message;
  }

  /** Pauses the publisher if memory is low. Must be called after its message has been dispatched. */
  pauseIfTight(
    publisher: PausablePublisher,
    message: OutgoingMessage,
    { isStored }: { readonly isStored: boolean },
  ): void {
    const crowding = this.#crowding;
    const isCrowdingNode = this.#crowdingNode === message;
    this.#crowding = undefined;
    this.#crowdingNode = undefined;
    if (message.payload.length > SMALL_BYTES_MAX) {
      if (isStored) return; // a slow download must not delay the persistent subscribers
      if (!message.retain) this.#sockets.downloads.pauseIfCrowded(publisher, message.payload, this.kinds.downloads);
    }
    if (crowding?.message === message) crowding.backlog.holdIfFull(publisher);
    if (isCrowdingNode) this.#backlog.holdIfFull(publisher);
  }

  close(): void {
    this.#backlog.close();
    this.copier.close();
  }
}
