// The kinds of messages that a persistent session has in flight. The kind says where a message came from, and so who
// learns of its acknowledgement, and who sends it again after a crash (../README.md).

import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type {
  Assignment,
  AssignmentOwner,
  GroupAssignment,
  Monitoring,
  Rejection,
  ReplayAssignment,
  SubscriptionGrant,
} from './delivery-interfaces.js';

interface Handshake {
  readonly packetId: number;
  readonly qos: 1 | 2;
  /** Undefined if a resend reads it from the log. */
  message: OutgoingMessage | undefined;
  /** Undefined for an entry restored after a restart, until its message is read. */
  topicName?: string;
  /** The retained QoS 0 message of its topic that followed it. It also follows a resend, which is the older value. */
  followedBy?: { readonly message: OutgoingMessage; readonly terms: SubscriptionGrant };
  /**
   * Delivery options for a resend. Undefined for an entry restored after a restart, whose options are looked up again.
   */
  terms: SubscriptionGrant | undefined;
  /** See QoS2SnapshotEntry. */
  readonly subscription: number | undefined;
  /** Whether it is recorded as discarded. It keeps its packet id, because the client may still acknowledge it. */
  isDropped?: boolean;
  /** Set from its restoration until its first resend. Earlier messages may be unread until then. */
  isRestored?: boolean;
  /** Whether the current connection has yet to send it again. Until then, it takes no send quota. */
  isResendDue?: boolean;
  /** unsent → sent → releasing → released; `unsent` and `releasing` wait for the session log. */
  stage: 'unsent' | 'sent' | 'releasing' | 'released';
  /** A crashed broker may have sent the message under another packet id, so DUP is set. [MQTT-3.3.1-1] */
  readonly mayBeDuplicate: boolean;
  /** Whether the session log write for the current stage failed. */
  hasLogWriteFailed: boolean;
  /** What it counts toward the node's limit. */
  readonly bytes: number;
}

/** The state of a group's QoS 2 message that the session has taken over, and that may still need a dead letter. */
interface DeadLetterState {
  /** The monitored assignment, until the handshake or the connection ends. */
  monitored?: GroupAssignment | undefined;
  /** Outlives `monitored`, so that a resend knows its group. */
  monitoring?: Monitoring;
  /** A negative PUBREC that arrived before the message was read for its resend. */
  earlyRejection?: Rejection;
  /** Resolves when the dead letter of a rejected message is stored. */
  deadLetter?: Promise<void>;
}

/** A stored message that matches the session's own subscriptions. Only this kind holds back the session's cursor. */
interface SubscriptionEntry extends Handshake {
  readonly kind: 'subscription';
  readonly at: StoredAt;
  readonly assignment: undefined;
}

/**
 * A message that was given to this client directly, and not through the log: a retained message, or one from a plug-in.
 * A QoS 2 handshake that a restart or a rewind has separated from its message has this kind too, and ends with PUBREL.
 */
interface DirectEntry extends Handshake {
  readonly kind: 'direct';
  readonly at: undefined;
  readonly assignment: undefined;
}

/** A message that a share group has assigned. */
interface GroupEntry extends Handshake, DeadLetterState {
  readonly kind: 'group';
  /** Undefined if the group had it only in memory. */
  readonly at: StoredAt | undefined;
  /** Cleared when the session takes over a QoS 2 message. */
  assignment: GroupAssignment | undefined;
}

/** A message that a replay has read from its stream. */
interface ReplayEntry extends Handshake {
  readonly kind: 'replay';
  readonly at: StoredAt;
  /** Cleared when the session takes over a QoS 2 message. A restored message has none. */
  assignment: ReplayAssignment | undefined;
  /** The replay of a restored QoS 1 message, once it has resumed. */
  replay?: AssignmentOwner;
}

/**
 * A QoS 2 message that a share group or a replay assigned before a restart or migration. Its `subscription` decides
 * how it is resent. Without one, the first matching subscription does.
 */
interface RestoredAssignmentEntry extends Handshake, DeadLetterState {
  readonly kind: 'restoredAssignment';
  readonly at: StoredAt;
  readonly assignment: undefined;
}

/** The writable form of Inflight. Only DurableInflight changes an entry. */
export type InflightEntry = SubscriptionEntry | DirectEntry | GroupEntry | ReplayEntry | RestoredAssignmentEntry;
export type Inflight = Readonly<InflightEntry>;

export type DeadLetterCandidate = GroupEntry | RestoredAssignmentEntry;

/** Returns whether it is, or may be, a stored message of a share group. */
export const mayNeedDeadLetter = (entry: Inflight): entry is Readonly<DeadLetterCandidate> & { at: StoredAt } =>
  entry.kind === 'restoredAssignment' || (entry.kind === 'group' && entry.at !== undefined);

/** Returns the assignment whose owner awaits the acknowledgement. */
export const openAssignmentOf = (entry: Inflight): Assignment | undefined =>
  entry.assignment ?? (mayNeedDeadLetter(entry) ? entry.monitored : undefined);

/** Returns the share group or replay that awaits the acknowledgement. */
export const ownerOf = (entry: Inflight): AssignmentOwner | undefined =>
  openAssignmentOf(entry)?.owner ?? (entry.kind === 'replay' ? entry.replay : undefined);

export const awaitsResend = ({ isRestored, stage }: Inflight): boolean => isRestored === true && stage === 'sent';

/** After PUBREC, the client has the message. */
export const isUnreceived = ({ stage }: Inflight): boolean => stage === 'unsent' || stage === 'sent';
