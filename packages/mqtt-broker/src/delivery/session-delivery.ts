import type { StoredAt } from '../log/stored-at.js';
import type { WireProfile } from '../protocol/encode.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import type { ReasonCode } from '../protocol/reason-codes.js';
import type { SessionPort } from './client-port.js';

/** How one client wants a message: its matching subscriptions merged (routing/subscription-index.ts). */
export interface SubscriptionTerms {
  readonly qos: QoS;
  readonly retainAsPublished: boolean;
  readonly subscriptionIdentifiers: readonly number[] | undefined;
}

/** Stands for the shard of delayed messages, which no session reads: message shards are fewer. */
export const DELAYED_SHARD = 0xffff;

/** The link of a session, as far as messages are sent on it. */
export interface DeliveryLink {
  readonly port: SessionPort;
  readonly profile: WireProfile;
}

/** Told by a member what becomes of the messages that a share group has assigned to it. */
export interface AssignmentOwner {
  /** The member has it, or it can never be delivered: the assignment ends. */
  settled(at: StoredAt | undefined): void;
  /** The member is gone without having acknowledged it: it goes to another. */
  returned(assignment: Assignment): void;
}

/** A message of a shared subscription that one member has to deliver. */
export interface Assignment {
  readonly owner: AssignmentOwner;
  readonly message: OutgoingMessage;
  readonly terms: SubscriptionTerms;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
  /**
   * What to do when the connection is lost: `return` the message for another member, or `keep` it until its client
   * comes back.
   */
  readonly onDetach: 'return' | 'keep';
  /** Set for a message of QoS 0 that is dropped unless a congested member queues it. */
  readonly isBurst?: boolean;
}

/**
 * The way of QoS 1 and 2 messages to one client: packet ids, window, resend. Two kinds: in memory for a
 * session that ends with its connection (transient-delivery.ts), from the log for one that outlives it
 * (durable-delivery.ts).
 */
export interface SessionDelivery {
  /**
   * The part of `room` that share groups and replays may use: the client's messages from them are bounded in bytes as
   * well.
   */
  readonly roomForAssignments: number;
  /** A connection is there, and its CONNACK is on its way. */
  start(link: DeliveryLink): void;
  /** The client has closed, and what it sent is still served: its acks count, and nothing more is sent to it. */
  leave(): void;
  detach(): void;
  /** The session is over: everything held is given up. */
  end(): void;
  /** Delivers a message of QoS 1 or 2 that was not stored. */
  deliver(message: OutgoingMessage, terms: SubscriptionTerms): void;
  deliverStored(message: OutgoingMessage, terms: SubscriptionTerms, at: StoredAt): void;
  /** `refused` when the client cannot take one more now: the group asks another member. */
  deliverAssigned(assignment: Assignment): 'taken' | 'refused';
  /** Access rules have changed: what waits in memory for topics the client may not read any more is dropped. */
  revoke(mayRead: (topicName: string) => boolean): void;
  onPuback(packetId: number, reason: ReasonCode): void;
  onPubrec(packetId: number, reason: ReasonCode): void;
  onPubcomp(packetId: number): void;
  onWritable(): void;
  /** How many more QoS 1 and 2 messages may be sent now. */
  readonly room: number;
  readonly inflight: number;
  /** Messages that were not sent yet. Counting them takes a moment: only for people who ask. */
  readonly waiting: Waiting;
  /**
   * When the oldest message that waits was published, in milliseconds since 1970; undefined where nothing waits, or
   * nothing near the beginning is for the client. Errors: StorageError.
   */
  oldestWaiting(): Promise<number | undefined>;
}

export interface Waiting {
  /** How many messages wait; for those in the log an estimate that is never too low. */
  readonly messages: number;
  /** True when the next message is dropped. */
  readonly isFull: boolean;
}
