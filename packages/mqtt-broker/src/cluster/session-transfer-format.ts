// The state of a session that migrates between brokers: its persisted record and its in-flight state. Messages remain
// in the log; only their positions are transferred.

import { assert } from '@robustmq/stdx/assert';
import type { QoS2SnapshotEntry, QoS2Stage } from '../sessions/delivery/qos2-snapshot-entry.js';
import type { SavedInflight } from '../sessions/delivery/saved-inflight.js';
import { list, text, wholeNumber } from '../sessions/state/json-field-validators.js';
import { decodeSavedInflight, encodeSavedInflight } from '../sessions/state/saved-inflight-format.js';
import { decodeSessionRecord, encodeSessionRecord, type SessionRecord } from '../sessions/state/session-record.js';
import {
  decodeSubscription,
  encodeSubscription,
  type SubscriptionRecord,
} from '../sessions/state/subscription-record.js';
import type { UnreadRange } from '../storage/log/unread-offset-tracker.js';

export interface TransferredSession {
  readonly record: SessionRecord;
  /** The revision of the stored record, or undefined if unknown. */
  readonly revision: number | undefined;
  readonly subscriptions: readonly SubscriptionRecord[];
  /**
   * An offset per message shard. The client has received all messages below it, except those listed in the other
   * fields.
   */
  readonly ends: readonly number[];
  /** Ranges below `ends` that contain all unacknowledged messages, and possibly others. */
  readonly unread: readonly UnreadRange[];
  /** An offset per message shard below which QoS 1 messages may already have been sent. */
  readonly sentBelow: readonly number[];
  readonly saved?: SavedInflight | undefined;
  /** QoS 2 handshakes in progress. */
  readonly handshakes: readonly QoS2SnapshotEntry[];
  /** Packet ids of inbound QoS 2 messages that were fully dispatched and await PUBREL. */
  readonly received: readonly number[];
  /** Checksums of the inbound packets that await PUBREL, by packet id. See IncomingPackets. */
  readonly contents: readonly (readonly [packetId: number, content: number])[];
}

const KINDS: readonly QoS2Stage[] = ['sent', 'released', 'done', 'inbound'];

/** Encodes a session as JSON. */
export function packSession(session: TransferredSession): object {
  const { record, revision, subscriptions, ends, unread, sentBelow, handshakes, received, contents } = session;
  assert(sentBelow.length <= ends.length, 'sent offsets must be in message shards');
  return {
    record: encodeSessionRecord(record).toString('utf8'),
    revision,
    subscriptions: subscriptions.map((one) => [one.number, encodeSubscription(record.born, one).toString('utf8')]),
    ends,
    unread: unread.map(({ shard, offset, to }) => [shard, offset, to]),
    sentBelow,
    saved: session.saved && encodeSavedInflight(session.saved).toString('base64'),
    handshakes: handshakes.map(({ kind, packetId, at: { shard, offset, publishedAtMs } }) => [
      KINDS.indexOf(kind),
      packetId,
      shard,
      offset,
      ...(publishedAtMs === undefined ? [] : [publishedAtMs]),
    ]),
    // By the index of the handshake. They need the feature `namedHandshakes`.
    sources: handshakes.some(({ subscription }) => subscription !== undefined)
      ? handshakes.flatMap(({ subscription }, index) => (subscription === undefined ? [] : [[index, subscription]]))
      : undefined,
    received,
    contents,
  };
}

/** Errors: TypeError, SyntaxError, RangeError, UnexpectedEnd, CORRUPT_SESSION_RECORD. */
export function unpackSession(clientId: string, packed: Readonly<Record<string, unknown>>): TransferredSession {
  const numbers = (value: unknown, name: string) => list(value, name).map((one) => wholeNumber(one, name));
  const rows = (name: string) => list(packed[name], name).map((row) => numbers(row, name));
  const sources = new Map(packed['sources'] === undefined ? [] : rows('sources').map(([at, number]) => [at, number]));
  return {
    record: decodeSessionRecord(clientId, Buffer.from(text(packed['record'], 'record'))).record,
    revision: packed['revision'] === undefined ? undefined : wholeNumber(packed['revision'], 'revision'),
    subscriptions: list(packed['subscriptions'], 'subscriptions').map((row) => {
      const [number, written] = list(row, 'subscription');
      return decodeSubscription(wholeNumber(number, 'number'), Buffer.from(text(written, 'subscription'))).subscription;
    }),
    ends: numbers(packed['ends'], 'ends'),
    unread: rows('unread').map(([shard = 0, offset = 0, to = 0]) => ({ shard, offset, to })),
    sentBelow: numbers(packed['sentBelow'], 'sentBelow'),
    saved:
      packed['saved'] === undefined
        ? undefined
        : decodeSavedInflight(Buffer.from(text(packed['saved'], 'saved'), 'base64')),
    handshakes: rows('handshakes').map(([kind = 0, packetId = 0, shard = 0, offset = 0, publishedAtMs], index) => ({
      kind: KINDS[kind] ?? 'done',
      packetId,
      at: { shard, offset, publishedAtMs },
      subscription: sources.get(index),
    })),
    received: numbers(packed['received'], 'received'),
    contents: rows('contents').map(([packetId = 0, content = 0]) => [packetId, content]),
  };
}
