import type { ReasonCode } from '../../protocol/reason-codes.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { Refusal } from '../../storage/log/storage-reason-code.js';

/** The pending acks of one connection, in packet order (ack-queue.ts). */
export interface OrderedAcks {
  /** Must be called when the result of a pending ack becomes known. */
  release(): void;
  /** Rejects a packet that was not stored. */
  fail(ack: PendingAck, refusal: Refusal): void;
  /** Closes the connection without an ack, so that the client resends. */
  disconnect(reason: ReasonCode, text?: string): void;
}

/** The ack of a QoS 1 or 2 PUBLISH that is waiting for storage. */
export interface PendingAck {
  readonly packetId: number;
  readonly qos: 1 | 2;
  /** The ack's reason code. Undefined until the result is known. */
  answer: ReasonCode | undefined;
  /** Why the packet is refused, if the reason code does not say it. */
  refusal?: string | undefined;
  /** Set if the connection is closed in place of this ack, so that the client resends the packet. */
  closes?: boolean;
  /** Set if the packet is refused although its message may be stored. */
  mayBeStored?: boolean;
  /** Set while the answer is withheld, because a silent peer has not confirmed the message. */
  awaitsPeer?: boolean;
  /** The position of the message, once it is stored. */
  readonly at?: StoredAt | undefined;
  /** The queue that holds this ack. If the client reconnects, the new connection's queue takes over. */
  acks: OrderedAcks | undefined;
  /**
   * Set if the client reuses the packet id before this message is stored. Recovery may find both the old and the new
   * message. It must know that the client no longer expects an ack for the old one.
   */
  onForgottenStored?: ((at: StoredAt) => void) | undefined;
}
