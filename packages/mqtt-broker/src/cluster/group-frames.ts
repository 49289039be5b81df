// The frames about share groups. One broker hands out the messages of all groups (shared-subscriptions/group-coordinator.ts). The
// other brokers tell it of their members, and it lends messages to these:
//
//   21 member    JSON: GroupNews          where the group's messages are handed out, of a member elsewhere
//   22 counted   JSON: GroupMembership    the answer to one that has come: the group's place in the log is kept
//   23 lent      u32 number, u8 flags, u32 subscription identifier, u16 shard, u64 offset, u16 length of the client id, client id,
//                stored-message.ts        a message for that client
//   6  lent      the same at QoS 0, without a number: nobody hears what becomes of it
//   24 returned  u32 number, u8 outcome   what has become of it
//
// Flags: the member's QoS 03, retain as published 04, it has a subscription identifier 08, the message lies in a
// message shard 10.

import { assert } from '@robustmq/stdx/assert';
import type { SubscriptionTerms } from '../delivery/session-delivery.js';
import type { StoredAt } from '../log/stored-at.js';
import { encodeStoredMessage } from '../log/stored-message.js';
import { MqttError } from '../protocol/errors.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import { object, text, wholeNumber } from '../session/written-fields.js';

export interface GroupName {
  readonly group: string;
  readonly filter: string;
}

/** The membership of one client in a share group. */
export interface GroupMembership extends GroupName {
  readonly clientId: string;
}

/**
 * `new`: nothing was stored for the group for this member's sake before.
 * `room`: so many messages of QoS 1 and 2 a client takes at one time; 0 while it has no connection.
 * `all`: these were all members that the broker had when it began to tell.
 */
export type GroupNews =
  | (GroupMembership & {
      readonly is: 'come';
      readonly age: 'new' | 'known';
      readonly lifetime: 'transient' | 'durable';
      readonly qos: QoS;
      readonly retainAsPublished: boolean;
      readonly subscriptionIdentifier: number | undefined;
      readonly room: number;
    })
  | (GroupMembership & { readonly is: 'gone' })
  | { readonly is: 'room'; readonly clientId: string; readonly room: number }
  | { readonly is: 'all' };

export interface LentMessage {
  /** 0: the lender is not told what becomes of the message. */
  readonly number: number;
  readonly clientId: string;
  readonly terms: SubscriptionTerms;
  readonly at: StoredAt | undefined;
  /** A view of the frame. */
  readonly stored: Buffer;
}

/**
 * `done`: the client has the message, or no client may have it any more. `declined`: the client may not read the topic,
 * and others may.
 */
export type LoanOutcome = 'done' | 'returned' | 'declined';

const OUTCOMES: readonly LoanOutcome[] = ['done', 'returned', 'declined'];
const Flag = { qos: 0x03, retainAsPublished: 0x04, identifier: 0x08, stored: 0x10 } as const;
assert(Object.values(Flag).reduce((sum, bits) => sum + bits, 0) === 0x1f, 'each flag has bits of its own');
const HEAD_BYTES = 21;

export const encodeNews = (news: GroupNews): Buffer => Buffer.from(JSON.stringify(news));
export const encodeMembership = ({ group, filter, clientId }: GroupMembership): Buffer =>
  Buffer.from(JSON.stringify({ group, filter, clientId }));

/** Errors: TypeError, SyntaxError. */
export function decodeNews(content: Buffer): GroupNews {
  const fields = object(JSON.parse(content.toString('utf8')), 'member');
  const is = fields['is'];
  if (is === 'all') return { is };
  const clientId = text(fields['clientId'], 'clientId');
  if (is === 'room') return { is, clientId, room: wholeNumber(fields['room'], 'room') };
  const member = membershipOf(fields);
  if (is === 'gone') return { is, ...member };
  const identifier = fields['subscriptionIdentifier'];
  return {
    is: 'come',
    ...member,
    age: fields['age'] === 'new' ? 'new' : 'known',
    lifetime: fields['lifetime'] === 'durable' ? 'durable' : 'transient',
    qos: Math.min(wholeNumber(fields['qos'], 'qos'), 2) as QoS, // of 0 to 2
    retainAsPublished: fields['retainAsPublished'] === true,
    subscriptionIdentifier: identifier === undefined ? undefined : wholeNumber(identifier, 'identifier'),
    room: wholeNumber(fields['room'], 'room'),
  };
}

/** Errors: TypeError, SyntaxError. */
export const decodeMembership = (content: Buffer): GroupMembership =>
  membershipOf(object(JSON.parse(content.toString('utf8')), 'member'));

function membershipOf(fields: Readonly<Record<string, unknown>>): GroupMembership {
  const [clientId, group, filter] = ['clientId', 'group', 'filter'].map((name) => text(fields[name], name));
  return { clientId: clientId ?? '', group: group ?? '', filter: filter ?? '' };
}

export function encodeLent(
  message: OutgoingMessage,
  { number, clientId, terms, at }: Omit<LentMessage, 'stored'>,
): Buffer {
  const [identifier] = terms.subscriptionIdentifiers ?? [];
  assert((terms.subscriptionIdentifiers?.length ?? 0) <= 1, 'a shared subscription has one identifier at most');
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head.writeUInt32BE(number, 0);
  head[4] =
    terms.qos |
    (terms.retainAsPublished ? Flag.retainAsPublished : 0) |
    (identifier === undefined ? 0 : Flag.identifier) |
    (at === undefined ? 0 : Flag.stored);
  head.writeUInt32BE(identifier ?? 0, 5);
  head.writeUInt16BE(at?.shard ?? 0, 9);
  head.writeBigUInt64BE(BigInt(at?.offset ?? 0), 11);
  const name = Buffer.from(clientId);
  head.writeUInt16BE(name.length, 19);
  return Buffer.concat([head, name, encodeStoredMessage(message)]);
}

/** Errors: RangeError. */
export function decodeLent(content: Buffer): LentMessage {
  const flags = content.readUInt8(4);
  const to = HEAD_BYTES + content.readUInt16BE(19);
  const shard = content.readUInt16BE(9);
  const offset = Number(content.readBigUInt64BE(11));
  return {
    number: content.readUInt32BE(0),
    clientId: content.toString('utf8', HEAD_BYTES, to),
    terms: {
      qos: (flags & Flag.qos) as QoS, // as it was written
      retainAsPublished: (flags & Flag.retainAsPublished) !== 0,
      subscriptionIdentifiers: (flags & Flag.identifier) === 0 ? undefined : [content.readUInt32BE(5)],
    },
    at: (flags & Flag.stored) === 0 ? undefined : { shard, offset },
    stored: content.subarray(to),
  };
}

export function encodeOutcome(number: number, outcome: LoanOutcome): Buffer {
  const bytes = Buffer.allocUnsafe(5);
  bytes.writeUInt32BE(number, 0);
  bytes[4] = OUTCOMES.indexOf(outcome);
  return bytes;
}

/** Errors: PROTOCOL_ERROR, RangeError. */
export function decodeOutcome(content: Buffer): { readonly number: number; readonly outcome: LoanOutcome } {
  const outcome = OUTCOMES[content.readUInt8(4)];
  if (outcome === undefined)
    throw new MqttError('PROTOCOL_ERROR', 'another broker tells of a lent message what is not understood here');
  return { number: content.readUInt32BE(0), outcome };
}
