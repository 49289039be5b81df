// Encodes the frames for share groups. One broker, the group coordinator, dispatches the messages of all groups
// (shared-subscriptions/group-coordinator.ts). Its peers report their members, and the coordinator assigns messages to
// those members:
//
//   21 member              JSON: GroupUpdate, with the names in WIRE_KINDS, and `capacity` as `room`
//   22 memberConfirmed     JSON: GroupMembership; confirms a new member after the group's cursor is persisted
//   23 assignment          u32 number, u8 flags, u32 subscription identifier, u16 shard, u64 offset, u16 length of the
//                          client id, client id, stored-message.ts
//   6  volatileAssignment  like 23, for QoS 0; it has no number and no outcome is reported
//   24 assignmentOutcome   u32 number, u8 outcome; `withheld` is `done` followed by a byte 1, which older brokers ignore
//
// Flags: 0x03 the member's QoS, 0x04 Retain As Published, 0x08 has a subscription identifier, 0x10 the message is
// stored in a message shard, 0x20 monitored, 0x40 a suspect. A monitored message has u32 connection and u32 timeout in
// ms before the client id. It is sent only to a member that was reported with a `connection`, and only it can have an
// outcome above 2. An outcome from 0x80 is the member's reason code.

import { assert } from '@robustmq/stdx/assert';
import type { DeliveryFailure, Monitoring, Rejection, SubscriptionGrant } from '../delivery/delivery-interfaces.js';
import type { StoredAt } from '../log/message-position.js';
import { encodeStoredMessage } from '../log/stored-message.js';
import { MqttError } from '../protocol/errors.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import { FIRST_FAILURE, type ReasonCode } from '../protocol/reason-codes.js';
import { object, text, wholeNumber } from '../session/json-field-validators.js';

export interface GroupName {
  readonly group: string;
  readonly filter: string;
}

/** The membership of one client in a share group. */
export interface GroupMembership extends GroupName {
  readonly clientId: string;
}

/**
 * A membership update for the coordinator.
 *   - `new`: no message has been stored for the group on behalf of this member yet.
 *   - `capacity`: the client's send window for QoS 1 and 2 messages; 0 while it is offline.
 *   - `connection`: changes when the client reconnects or unsubscribes.
 *   - `copy`: the update is for a broker other than the coordinator, and is not confirmed.
 *   - `all`: marks the end of the broker's initial member snapshot.
 */
export type GroupUpdate =
  | (GroupMembership & {
      readonly is: 'joined';
      readonly age: 'new' | 'known' | 'copy';
      readonly lifetime: 'transient' | 'durable';
      readonly qos: QoS;
      readonly retainAsPublished: boolean;
      readonly subscriptionIdentifier: number | undefined;
      readonly capacity: number;
      readonly connection?: number | undefined;
    })
  /** `cause` is set if an operator's change removed the member. Earlier versions ignore it. */
  | (GroupMembership & { readonly is: 'left'; readonly cause?: string | undefined })
  | {
      readonly is: 'capacity';
      readonly clientId: string;
      readonly capacity: number;
      readonly connection?: number | undefined;
    }
  | { readonly is: 'all' };

export interface ForwardedMessage {
  /** 0 if no outcome is reported to the coordinator. */
  readonly number: number;
  readonly clientId: string;
  readonly terms: SubscriptionGrant;
  readonly at: StoredAt | undefined;
  readonly connection?: number | undefined;
  readonly monitoring?: Monitoring | undefined;
  /** A view of the frame. */
  readonly stored: Buffer;
}

/**
 * `done`: the message was delivered, or must not be delivered to any client. `declined`: this client is not authorized
 * to read the topic, but other members may be. `withheld`: a hook keeps this message from this client.
 */
export type ForwardOutcome = 'done' | 'returned' | 'withheld' | 'transferred' | DeliveryFailure | Rejection;

const OUTCOMES: readonly ForwardOutcome[] = [
  'done',
  'returned',
  'declined',
  'suspected',
  'disconnected',
  'timeout',
  'abandoned',
  'transferred',
];
const Flag = {
  qos: 0x03,
  retainAsPublished: 0x04,
  identifier: 0x08,
  stored: 0x10,
  monitored: 0x20,
  suspect: 0x40,
} as const;
assert(Object.values(Flag).reduce((sum, bits) => sum + bits, 0) === 0x7f, 'flags must not share bits');
const HEAD_BYTES = 21;
const MONITORED_HEAD_BYTES = HEAD_BYTES + 8;

const WIRE_KINDS = { joined: 'come', left: 'gone', capacity: 'room', all: 'all' } as const;

export function encodeGroupUpdate(update: GroupUpdate): Buffer {
  const renamed = 'capacity' in update && { capacity: undefined, room: update.capacity };
  return Buffer.from(JSON.stringify({ ...update, is: WIRE_KINDS[update.is], ...renamed }));
}

export const encodeMembership = ({ group, filter, clientId }: GroupMembership): Buffer =>
  Buffer.from(JSON.stringify({ group, filter, clientId }));

/** Errors: TypeError, SyntaxError. */
export function decodeGroupUpdate(content: Buffer): GroupUpdate {
  const fields = object(JSON.parse(content.toString('utf8')), 'member');
  const is = fields['is'];
  if (is === 'all') return { is };
  const clientId = text(fields['clientId'], 'clientId');
  const connection = fields['connection'] === undefined ? undefined : wholeNumber(fields['connection'], 'connection');
  if (is === WIRE_KINDS.capacity)
    return { is: 'capacity', clientId, connection, capacity: wholeNumber(fields['room'], 'room') };
  const member = membershipOf(fields);
  if (is === WIRE_KINDS.left)
    return { is: 'left', ...member, ...('cause' in fields && { cause: text(fields['cause'], 'cause') }) };
  const identifier = fields['subscriptionIdentifier'];
  return {
    is: 'joined',
    ...member,
    connection,
    age: fields['age'] === 'new' || fields['age'] === 'copy' ? fields['age'] : 'known',
    lifetime: fields['lifetime'] === 'durable' ? 'durable' : 'transient',
    qos: Math.min(wholeNumber(fields['qos'], 'qos'), 2) as QoS, // 0 to 2
    retainAsPublished: fields['retainAsPublished'] === true,
    subscriptionIdentifier: identifier === undefined ? undefined : wholeNumber(identifier, 'identifier'),
    capacity: wholeNumber(fields['room'], 'room'),
  };
}

/** Errors: TypeError, SyntaxError. */
export const decodeMembership = (content: Buffer): GroupMembership =>
  membershipOf(object(JSON.parse(content.toString('utf8')), 'member'));

function membershipOf(fields: Readonly<Record<string, unknown>>): GroupMembership {
  const [clientId, group, filter] = ['clientId', 'group', 'filter'].map((name) => text(fields[name], name));
  return { clientId: clientId ?? '', group: group ?? '', filter: filter ?? '' };
}

export function encodeForwarded(
  message: OutgoingMessage,
  { number, clientId, terms, at, connection, monitoring }: Omit<ForwardedMessage, 'stored'>,
): Buffer {
  const [identifier] = terms.subscriptionIdentifiers ?? [];
  assert((terms.subscriptionIdentifiers?.length ?? 0) <= 1, 'a shared subscription must have at most one identifier');
  const isMonitored = monitoring !== undefined && connection !== undefined;
  const nameAt = isMonitored ? MONITORED_HEAD_BYTES : HEAD_BYTES;
  const nameBytes = Buffer.byteLength(clientId);
  const stored = encodeStoredMessage(message);
  const bytes = Buffer.allocUnsafe(nameAt + nameBytes + stored.length);
  bytes.writeUInt32BE(number, 0);
  bytes[4] =
    terms.qos |
    (terms.retainAsPublished ? Flag.retainAsPublished : 0) |
    (identifier === undefined ? 0 : Flag.identifier) |
    (at === undefined ? 0 : Flag.stored);
  bytes.writeUInt32BE(identifier ?? 0, 5);
  bytes.writeUInt16BE(at?.shard ?? 0, 9);
  bytes.writeUInt32BE(Math.floor((at?.offset ?? 0) / 2 ** 32), 11);
  bytes.writeUInt32BE((at?.offset ?? 0) >>> 0, 15);
  bytes.writeUInt16BE(nameBytes, 19);
  if (isMonitored) {
    bytes[4] |= Flag.monitored | (monitoring.isSuspect ? Flag.suspect : 0);
    bytes.writeUInt32BE(connection, HEAD_BYTES);
    bytes.writeUInt32BE(monitoring.timeoutMs, HEAD_BYTES + 4);
  }
  bytes.write(clientId, nameAt);
  bytes.set(stored, nameAt + nameBytes);
  return bytes;
}

/** Errors: RangeError. */
export function decodeForwarded(content: Buffer): ForwardedMessage {
  const flags = content.readUInt8(4);
  const isMonitored = (flags & Flag.monitored) !== 0;
  const nameAt = isMonitored ? MONITORED_HEAD_BYTES : HEAD_BYTES;
  const to = nameAt + content.readUInt16BE(19);
  const shard = content.readUInt16BE(9);
  const offset = content.readUInt32BE(11) * 2 ** 32 + content.readUInt32BE(15);
  return {
    number: content.readUInt32BE(0),
    clientId: content.toString('utf8', nameAt, to),
    terms: {
      qos: (flags & Flag.qos) as QoS, // encoded from a QoS
      retainAsPublished: (flags & Flag.retainAsPublished) !== 0,
      subscriptionIdentifiers: (flags & Flag.identifier) === 0 ? undefined : [content.readUInt32BE(5)],
    },
    at: (flags & Flag.stored) === 0 ? undefined : { shard, offset },
    connection: isMonitored ? content.readUInt32BE(HEAD_BYTES) : undefined,
    monitoring: isMonitored
      ? { timeoutMs: content.readUInt32BE(HEAD_BYTES + 4), isSuspect: (flags & Flag.suspect) !== 0 }
      : undefined,
    stored: content.subarray(to),
  };
}

export function encodeOutcome(number: number, outcome: ForwardOutcome): Buffer {
  if (outcome === 'withheld') return Buffer.concat([encodeOutcome(number, 'done'), Buffer.of(1)]);
  const bytes = Buffer.allocUnsafe(5);
  bytes.writeUInt32BE(number, 0);
  bytes[4] = typeof outcome === 'number' ? outcome : OUTCOMES.indexOf(outcome);
  return bytes;
}

/** Errors: PROTOCOL_ERROR, RangeError. */
export function decodeOutcome(content: Buffer): { readonly number: number; readonly outcome: ForwardOutcome } {
  const code = content.readUInt8(4);
  const named = content[5] === 1 ? 'withheld' : OUTCOMES[code];
  const outcome = code >= FIRST_FAILURE ? (code as ReasonCode) : named; // the peer's decoder has checked it
  if (outcome === undefined)
    throw new MqttError('PROTOCOL_ERROR', 'a peer sent an unknown outcome for a forwarded message');
  return { number: content.readUInt32BE(0), outcome };
}
