import type { WireProfile } from '../../protocol/encode.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { RangesByShard } from '../../storage/log/offset-ranges.js';
import type { ReplayProgress } from './saved-inflight.js';
import type { SessionPort } from './session-connection-interface.js';

/**
 * The delivery options of a message for one client, merged from its matching subscriptions
 * (sessions/routing/subscription-index.ts).
 */
export interface SubscriptionGrant {
  readonly qos: QoS;
  readonly retainAsPublished: boolean;
  readonly subscriptionIdentifiers: readonly number[] | undefined;
}

/** Reserved number for the shard of delayed messages, which no session reads. Message shards have lower numbers. */
export const DELAYED_SHARD = 0xffff;

/** The part of a session's connection that delivery needs. */
export interface DeliveryLink {
  readonly port: SessionPort;
  readonly profile: WireProfile;
}

/** A negative acknowledgement, with its Reason String. */
export interface Rejection {
  readonly cause: 'rejected';
  readonly code: ReasonCode;
  readonly text: string | undefined;
  /** Set if a handler of work() has failed, which never discards the message. */
  readonly handler?: 'retryable' | 'permanent';
}

const REJECTION_TEXT_MAX = 1024;

/** The text becomes part of an MQTT string, so it loses the characters that those exclude. */
export const rejectionText = (text: string | undefined): string | undefined =>
  text?.slice(0, REJECTION_TEXT_MAX).replace(/[\p{Cc}\p{Cs}\p{NChar}]+/gu, ' ');

/** Returns undefined for a success. */
export function rejectionOf(code: ReasonCode, text?: string): Rejection | undefined {
  return isFailure(code) ? { cause: 'rejected', code, text: rejectionText(text) } : undefined;
}

export function handlerRejection(handler: NonNullable<Rejection['handler']>, text: string): Rejection {
  return { cause: 'rejected', code: ReasonCode.unspecifiedError, text: rejectionText(text), handler };
}

/** Why a message is settled without being handled. `abandoned`: it has QoS 2, and ended with its session. */
export type Undelivered = Rejection | { readonly cause: 'abandoned' } | { readonly cause: 'expired' };

/**
 * The member's connection ended with the message in flight. `orderly`: it ended with DISCONNECT. `crashed`: the member
 * was a worker of work(), and its broker has vanished.
 */
export interface ConnectionLoss {
  readonly cause: 'disconnected' | 'timeout' | 'orderly' | 'crashed';
  /** The number of messages that may have caused it. */
  readonly suspects: number;
  /** Whether this was the member's oldest message. */
  readonly isOldest: boolean;
  /** The Reason String of the member's DISCONNECT. */
  readonly text?: string | undefined;
}

/** Why one member cannot get a message: a hook or rule withholds it, or it exceeds the Maximum Packet Size. */
export type Exclusion = 'withheld' | 'tooLarge';

/** `full`: nothing has happened, and the message may be offered again. `dropped`: it exceeds a limit, and is recorded. */
export type DirectOutcome = 'taken' | 'full' | 'dropped';

/** Asks the member's broker to follow a message until it is acknowledged (share-groups/members/member-inbox.ts). */
export interface Monitoring {
  /** 0 for no timeout. */
  readonly timeoutMs: number;
  /** Set for a suspect: how many messages the member may have in flight, including this one. */
  readonly batchMax?: number | undefined;
  /** How long `batchMax` may hold back other messages. */
  readonly isolationMs?: number | undefined;
  /** The number of earlier deliveries that failed. Default: 0. */
  readonly failures?: number | undefined;
  /** Set with `addsProperties`, and for a job outside the log. Otherwise the id follows from the position. */
  readonly jobId?: string | undefined;
  /** Whether the member gets the id and the attempt as user properties. */
  readonly addsProperties?: true | undefined;
  /**
   * Set for a declared queue or a group with keys, whose next coordinator must learn of the message. Also set at QoS 2 if
   * the group has dead letters, which a persistent session stores itself.
   */
  readonly group?: { readonly group: string; readonly filter: string } | undefined;
}

/** Receives the outcome of messages that a share group or a replay has assigned to a client. */
export interface AssignmentOwner {
  /** Returns whether a restart would deliver the message again although it is settled. Default: false. */
  mayRepeat?(at: StoredAt | undefined): boolean;
  /** Called when the member has received the message, or the message can never be delivered. */
  settled(at: StoredAt | undefined, undelivered?: Undelivered): void;
  /** Called when a monitored QoS 2 message has become the session's own. It must not be reassigned if it is returned. */
  transferred?(): void;
  /** Called when the member disconnected without acknowledging the message, or may not read it (`declined`). */
  returned(assignment: Assignment, why?: ConnectionLoss | 'declined'): void;
  /** Called when the member with this client id turns out to be unable to get a message that was taken for it. */
  excluded?(clientId: string, why: Exclusion): void;
  /** Whether a disconnect returns a replay's assignments, because another subscription delivers their messages now. */
  isSuperseded?: boolean;
  /** Defined for a replay that has not ended. */
  readonly progress?: ReplayProgress | undefined;
}

export const NO_OWNER: AssignmentOwner = { settled: () => {}, returned: () => {} };

/** Stores a message as a dead letter. Rejects if the broker closes or the group loses its delivery limit first. */
export type DeadLetterWriter = (rejection: Rejection) => Promise<void>;

/** A message that a share group or a replay has given to one client, and whose outcome it awaits. */
export type Assignment = GroupAssignment | ReplayAssignment;

/**
 * A message of a share group. Another member can get it if this one is excluded, or disconnects before it has
 * acknowledged it at QoS 1.
 */
export interface GroupAssignment {
  readonly kind: 'group';
  readonly owner: AssignmentOwner;
  readonly message: OutgoingMessage;
  readonly terms: SubscriptionGrant;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
  /**
   * True for a QoS 0 message that a congested member may queue within its burst allowance. If no member does, the
   * message is dropped.
   */
  readonly isBurst?: boolean;
  readonly monitoring?: Monitoring | undefined;
  /** Set on the dispatching broker for a message that it hands over when it stops. */
  readonly queue?: { readonly group: string; readonly filter: string } | undefined;
  /** Set for a persistent member at QoS 2, once all brokers have the feature `namedHandshakes`. */
  readonly source?: AssignmentSource | undefined;
}

/** The share group of an assignment, which the member's session log names (sessions/state/transferred-offsets.ts). */
export interface AssignmentSource {
  /** `<group>/<filter>` */
  readonly group: string;
  /** Returns whether its dispatcher has been replaced. The successor assigns the message again, so it must not be sent. */
  isRevoked(): boolean;
  /** The client's broker has stopped with this assignment, or its outcome is known again. Only on the dispatching broker. */
  setInDoubt?(clientId: string, isInDoubt: boolean): void;
}

/**
 * A message of a replay. No other client can get it, so it stays in flight while the client is offline, and is settled
 * if the client is excluded.
 */
export interface ReplayAssignment {
  readonly kind: 'replay';
  readonly owner: AssignmentOwner;
  readonly message: OutgoingMessage;
  readonly terms: SubscriptionGrant;
  readonly at: StoredAt;
}

/** A point in a session's queue: an offset for each shard, or for a clean session one count of messages. */
export type QueueEnd = readonly number[];

/** `refused`: the client cannot take the message now. Only a shared message has an exclusion. */
export type OfferOutcome = 'taken' | 'refused' | Exclusion;

/**
 * Delivers QoS 1 and 2 messages to one client, including packet ids, flow control and resends. Clean sessions queue in
 * memory (clean-session-delivery.ts), and persistent sessions read from the log (persistent-session-delivery.ts).
 */
export interface SessionDelivery {
  /**
   * Like `capacity`, but for share groups and replays. It is 0 while their in-flight messages exceed the byte limit.
   */
  readonly assignmentCapacity: number;
  /** Whether one more assignment would use the second half of the send window, or of that byte limit. */
  readonly isHalfAssigned: boolean;
  /** Attaches a new connection, after its CONNACK has been written. */
  start(link: DeliveryLink): void;
  /**
   * Called when the client has closed its connection. Acks already received are still processed, but nothing more is
   * sent.
   */
  leave(): void;
  /** The number of queued messages that leave() has discarded. */
  readonly cleared?: number;
  detach(): void;
  /** Ends the session and releases all its messages. */
  end(): void;
  /** Delivers a message of QoS 1 or 2 that was not stored. */
  deliver(message: OutgoingMessage, terms: SubscriptionGrant): void;
  /** Like deliver(), for a sender that can wait for room in the send window or the queue. */
  deliverDirect(message: OutgoingMessage, terms: SubscriptionGrant): DirectOutcome;
  deliverStored(message: OutgoingMessage, terms: SubscriptionGrant, at: StoredAt): void;
  /** Sends a subscription's retained message at QoS 1 or 2, which is never queued. In its turn, it passes congestion. */
  deliverRetained(message: OutgoingMessage, terms: SubscriptionGrant): 'taken' | 'refused';
  /** While retained messages wait, they take turns with the other messages in the send window. */
  setRetainedWaiting(isWaiting: boolean): void;
  /** Returns `refused` if the client has no capacity. The group then tries another member. */
  deliverAssigned(assignment: Assignment): OfferOutcome;
  queueEnd(): QueueEnd;
  /** Returns whether every message before an earlier queueEnd() has been sent or discarded. */
  hasSent(end: QueueEnd): boolean;
  /** Returns the topics of the messages in memory that this connection has yet to send. Undefined is an unknown topic. */
  unsentTopics(): Partial<Record<'resends' | 'queued', Iterable<string | undefined>>>;
  /** For a queue in memory, returns the share of its limit that it would use with these messages too. */
  usageWith?(messages: number, bytes: number): number;
  /** Drops messages queued in memory that the client may no longer read. Called after an ACL change. */
  revoke(mayRead: (topicName: string) => boolean): void;
  /** Yields the messages in memory that the session, or their share group, may send again. */
  copies(): Iterable<MessageCopy>;
  /** Removes the matching messages from a queue in memory, and returns their number. */
  dropQueued?(matches: (message: OutgoingMessage) => boolean): number;
  onPuback(packetId: number, reason: ReasonCode, text?: string): void;
  onPubrec(packetId: number, reason: ReasonCode, text?: string): void;
  onPubcomp(packetId: number): void;
  onWritable(): void;
  /** Number of further QoS 1 and 2 messages that may be sent now. */
  readonly capacity: number;
  readonly inflight: number;
  /** The unsent backlog. It is costly to count, so use it only for administrative queries. */
  readonly waiting: Waiting;
  /**
   * Returns the publish time of the oldest queued message, in Unix milliseconds. Returns undefined if the backlog is
   * empty or its first records do not match the client. A persistent session includes its in-flight messages.
   * Errors: StorageError.
   */
  oldestWaiting(): Promise<number | undefined>;
  /** Locates the messages that the client has yet to acknowledge. Use it only for administrative queries. */
  contents(): QueueContents;
}

/** A message in memory, which an erasure must reach. `at` is set if its holder knows it to be in the log. */
export interface MessageCopy {
  readonly message: OutgoingMessage;
  readonly at?: StoredAt | undefined;
}

/** A message that is in memory, or else in the log at `at`. */
export interface HeldMessage {
  readonly message: OutgoingMessage | undefined;
  readonly at?: StoredAt | undefined;
  readonly terms: SubscriptionGrant | undefined;
  /** The QoS of the delivery. */
  readonly qos: QoS;
}

export interface QueueContents {
  readonly inflight: readonly HeldMessage[];
  /** The number of in-flight messages of which only the packet id is known. */
  readonly unlistedInflight: number;
  readonly inMemory: Pick<readonly HeldMessage[], 'length' | 'at'>;
  /** Ranges of the log that may hold queued messages. */
  readonly unread: RangesByShard;
  /** Returns the delivery options of a message in `unread`, or undefined if it is not queued for the client. */
  readonly grantFor: (message: OutgoingMessage, at: StoredAt) => SubscriptionGrant | undefined;
}

export interface Waiting {
  /** Number of queued messages. For messages in the log this is an upper bound. */
  readonly messages: number;
  /** True if the next message would be dropped. */
  readonly isFull: boolean;
}
