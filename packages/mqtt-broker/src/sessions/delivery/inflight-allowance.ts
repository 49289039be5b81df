// One session's part of the node's limit on messages in flight. Beyond it, messages wait in the log or in their share
// group. No publisher is paused, and nothing is dropped.
//
// A message in flight keeps its packet id, so its memory cannot be taken back from a client that has stopped answering.
// Parts of the limit are therefore kept from such clients:
//
//   | The node's total is below | A further message is sent                                                      |
//   | any total                 | to a session with fewer than OWN_MESSAGES in flight, so that each one proceeds |
//   | COMMON_SHARE              | to every session                                                               |
//   | RESUMED_SHARE             | before the first ack of a late connection that began with messages in flight   |
//   | PROVEN_SHARE              | within twice the most messages that were in flight at one of the client's acks |
//   | halfway to the limit      | before the first ack of any other late connection, from the total at its start |
//
// A connection is *late* if it began when the total was above LATE_SHARE. A client that acknowledges in batches thus
// gets a full window for its first batch, and keeps the window that it has shown to need.
//
// Clients that were fast before they stopped can fill all of that. So a reserve beside the limit goes by current acks
// alone: while memory is short, a client may have twice as many messages in flight as it has just acknowledged.
//
// Offline sessions can hold any of these parts until they expire. So every session is also served while the connected
// ones together have less than ONLINE_SHARE of what the offline ones leave.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { INLINE_PAYLOAD_BYTES_MAX } from '../../protocol/publish-frame.js';

/** The measured memory of a message in flight that was read from the log, without its topic. */
const ENTRY_BYTES = 320;
/** What the limit assumes for a message with its topic. */
const TYPICAL_BYTES = 448;
/** These belong to the memory of a session, which the memory alarm bounds. */
const OWN_MESSAGES = 16;
/** A limit must be this many times a session's own messages. Under a smaller one, a session has fewer. */
const OWN_PARTS_MIN = 512;
const LATE_SHARE = 1 / 4;
const COMMON_SHARE = 1 / 2;
const RESUMED_SHARE = 5 / 8;
const PROVEN_SHARE = 3 / 4;
/** Small, because the last devices of a failing fleet take this part again whenever another one goes offline. */
const ONLINE_SHARE = 1 / 8;
const RESERVE_SHARE = 1 / 8;
/** Acks are counted for this long, and remain current for as long again, so that the log can be read. */
const ACK_PERIOD_MS = 1000;
/** A client that waits for a full batch sends no ack that would resume its delivery. */
const RETRY_MS = 1000;

/** The total of a node, which all of its sessions share. */
export interface InflightMemory {
  bytes: number;
  /** The part of `bytes` that belongs to connected sessions. */
  onlineBytes: number;
  /** The bytes in the reserve, which are not part of `bytes`. */
  reserveBytes: number;
  readonly bytesMax: number;
  readonly ownMessages: number;
  /** One full window. Only late connections may exceed the limit, and together by this much. */
  readonly windowBytes: number;
  readonly clock: Clock;
  /** Called periodically for each client that waits. */
  readonly onWaiting: (clientId: string) => void;
}

export function createInflightMemory(
  { inflightNodeBytesMax: bytesMax, inflightMax }: Record<'inflightNodeBytesMax' | 'inflightMax', number>,
  { clock, onWaiting }: Pick<InflightMemory, 'clock' | 'onWaiting'>,
): InflightMemory {
  const ownMessages = Math.max(1, Math.min(OWN_MESSAGES, Math.floor(bytesMax / OWN_PARTS_MIN / TYPICAL_BYTES)));
  const windowBytes = inflightMax * TYPICAL_BYTES;
  return { bytes: 0, onlineBytes: 0, reserveBytes: 0, bytesMax, ownMessages, windowBytes, clock, onWaiting };
}

/** Returns whether a connection that begins now is late. */
export const isLate = ({ bytes, bytesMax }: InflightMemory): boolean => bytes >= bytesMax * LATE_SHARE;

/** Returns what a message in flight counts if only its topic stays in memory. */
export const entryBytesOf = (topicName = ''): number => ENTRY_BYTES + topicName.length;

/** Like entryBytesOf(), for a message that stays in memory. A large payload is shared, and has its own limits. */
export function keptBytesOf({ memoryBytes, payload }: OutgoingMessage): number {
  return ENTRY_BYTES + memoryBytes - Math.max(0, payload.length - INLINE_PAYLOAD_BYTES_MAX);
}

interface AllowanceOwner {
  readonly queue: string;
  /** Called when a message that was refused may be sent. */
  onWritable(): void;
}

export class InflightAllowance {
  readonly #node: InflightMemory;
  readonly #owner: AllowanceOwner;
  #messages = 0;
  /** Negative while the session is within its own part. */
  #excessBytes: number;
  /** Its part of the reserve, which is not part of `#excessBytes`. */
  #reserveBytes = 0;
  #provenMessages = 0;
  /** The acks since `#acksSinceMs`. They are counted only while memory is short. */
  #acks = 0;
  #acksSinceMs = Number.NEGATIVE_INFINITY;
  #isOnline = false;
  /** The node's total up to which this connection is served before its first ack. 0 unless it is late. */
  #firstBytesMax = 0;
  #retry: Timer | undefined;

  constructor(node: InflightMemory, owner: AllowanceOwner) {
    this.#node = node;
    this.#owner = owner;
    this.#excessBytes = -node.ownMessages * TYPICAL_BYTES;
  }

  /** Returns whether another message may be sent. If not, the owner is told when it may. Requires a connection. */
  admits(): boolean {
    if (this.#hasRoom || this.#mayUseReserve) return true;
    this.#retry ??= this.#node.clock.setTimer(RETRY_MS, () => {
      this.#retry = undefined;
      if (this.admits()) this.#owner.onWritable();
      else this.#node.onWaiting(this.#owner.queue);
    });
    return false;
  }

  get #hasRoom(): boolean {
    const { bytes, onlineBytes, bytesMax, ownMessages } = this.#node;
    if (this.#messages < ownMessages || bytes < bytesMax * COMMON_SHARE || bytes < this.#firstBytesMax) return true;
    if (onlineBytes < (bytesMax - bytes + onlineBytes) * ONLINE_SHARE) return true;
    return this.#messages < this.#provenMessages && bytes < bytesMax * PROVEN_SHARE;
  }

  get #mayUseReserve(): boolean {
    if (this.#messages >= 2 * this.#acks) return false;
    const { reserveBytes, bytesMax, windowBytes, clock } = this.#node;
    const isCurrent = clock.now() - this.#acksSinceMs < 2 * ACK_PERIOD_MS;
    return isCurrent && reserveBytes < Math.max(bytesMax * RESERVE_SHARE, windowBytes);
  }

  /** Adds a message, or with -1 removes it. The reserve is taken last, and returned first. */
  count(bytes: number, sign: 1 | -1): void {
    const before = this.#excessBytes;
    let reserved = 0;
    if (sign === -1) reserved = Math.min(bytes, this.#reserveBytes);
    else if (this.#acks > 0 && !this.#hasRoom) reserved = bytes;
    this.#reserveBytes += sign * reserved;
    this.#node.reserveBytes += sign * reserved;
    this.#messages += sign;
    this.#excessBytes += sign * (bytes - reserved);
    const change = Math.max(0, this.#excessBytes) - Math.max(0, before);
    this.#node.bytes += change;
    if (this.#isOnline) this.#node.onlineBytes += change;
  }

  onConnected(): void {
    this.#setOnline(true);
  }

  #setOnline(isOnline: boolean): void {
    if (isOnline !== this.#isOnline) this.#node.onlineBytes += (isOnline ? 1 : -1) * Math.max(0, this.#excessBytes);
    this.#isOnline = isOnline;
  }

  onLateConnection(): void {
    const { bytes, bytesMax, windowBytes, ownMessages } = this.#node;
    // A whole fleet may be late, so it must leave room for those that connect after it.
    const from = Math.min(bytes, bytesMax);
    const lateBytesMax = from + Math.max((bytesMax - from) / 2, windowBytes);
    this.#firstBytesMax = this.#messages >= ownMessages ? bytesMax * RESUMED_SHARE : lateBytesMax;
  }

  /** Must be called before the message is removed. */
  onAck(): void {
    this.#firstBytesMax = 0;
    this.#provenMessages = Math.max(this.#provenMessages, 2 * this.#messages);
    const { bytes, bytesMax, clock } = this.#node;
    if (bytes < bytesMax * COMMON_SHARE) return;
    const nowMs = clock.now();
    if (nowMs - this.#acksSinceMs >= ACK_PERIOD_MS) {
      this.#acks = 0;
      this.#acksSinceMs = nowMs;
    }
    this.#acks++;
  }

  onDisconnected(): void {
    this.#setOnline(false);
    this.#firstBytesMax = 0;
    this.#acks = 0;
    this.#retry?.cancel();
    this.#retry = undefined;
  }
}
