// The stored form of one subscription of a persistent session. Each has its own key, so that the cost of a SUBSCRIBE
// does not depend on the number of existing subscriptions.
//
//   mqtt/<tenant>/subs/<client id>/<number, in base 36>
//   {"v":1,"born":1764000000000,"filter":"a/+","qos":1,"nl":0,"rap":0,"rh":0,"id":7,"since":{"3":120},"owed":1}
//
// `earlier` is present if messages were queued when the QoS was downgraded to 0:
// [{"qos":1,"since":{},"until":{"3":140}}]. An inherited entry also has `filter`, and may have `nl`. Releases up to 0.7
// ignore both, and so deliver more of the earlier messages, but never fewer.
//
// `requested` is present if a plug-in has replaced the filter that the client sent.
//
// `born` is the session's first epoch. A subscription with a different value was left by an ended session of the same
// client id.

import type { QoS, RetainHandling } from '../../protocol/packets.js';
import { compactOffsets } from '../../storage/log/compact-offsets.js';
import type { EarlierGrant } from '../routing/subscription.js';
import { list, object, text, wholeNumber } from './json-field-validators.js';

export interface SubscriptionRecord {
  /** Unique within the session. May be reused after the subscription has ended. */
  readonly number: number;
  readonly topicFilter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: RetainHandling;
  readonly identifier: number | undefined;
  /**
   * The subscription receives no messages below these offsets. They are the log end offsets at the time of the
   * SUBSCRIBE. The streams that overlap the filter are always listed, because they limit a rewind. Other message shards
   * are listed only if the session's cursor was below their log end.
   */
  readonly since: ReadonlyMap<number, number>;
  /** Earlier grants, which preserve the messages that were queued before a downgrade to QoS 0 [MQTT-3.8.4-4] or an UNSUBSCRIBE. */
  readonly earlier: readonly EarlierGrant[] | undefined;
  /**
   * True until the client has acknowledged all retained messages for this subscription
   * (undelivered-retained-tracker.ts).
   */
  readonly isRetainedOwed: boolean;
  /** The message shard to which a bridge's replay is pinned, even if its stream is renamed or removed. */
  readonly shard?: number | undefined;
  readonly requestedFilter?: string | undefined;
}

/** Returns whether both subscriptions have the same stored form. */
export function isSameSubscription(one: SubscriptionRecord, other: SubscriptionRecord): boolean {
  const fields = Object.keys(one) as (keyof SubscriptionRecord)[]; // an object has its own keys
  return fields.every((field) => one[field] === other[field]);
}

/** A shared empty `since`. Nearly all subscriptions use it, which saves 200 bytes each. */
export const FROM_NOW_ON: SubscriptionRecord['since'] = new Map();

const FORMAT = 1;

export function encodeSubscription(born: number, subscription: SubscriptionRecord): Buffer {
  return Buffer.from(
    JSON.stringify({
      v: FORMAT,
      born,
      filter: subscription.topicFilter,
      qos: subscription.qos,
      nl: subscription.noLocal ? 1 : 0,
      rap: subscription.retainAsPublished ? 1 : 0,
      rh: subscription.retainHandling,
      id: subscription.identifier,
      since: subscription.since.size === 0 ? undefined : Object.fromEntries(subscription.since),
      earlier: subscription.earlier?.map(({ qos, since, until, filter, noLocal }) => ({
        qos,
        since: Object.fromEntries(since),
        until: Object.fromEntries(until),
        filter,
        nl: noLocal && 1,
      })),
      owed: subscription.isRetainedOwed ? 1 : undefined,
      shard: subscription.shard,
      requested: subscription.requestedFilter,
    }),
  );
}

export interface WrittenSubscription {
  readonly born: number;
  readonly subscription: SubscriptionRecord;
}

/** Throws a TypeError or SyntaxError that describes an invalid record. */
export function decodeSubscription(number: number, bytes: Buffer): WrittenSubscription {
  const fields = object(JSON.parse(bytes.toString('utf8')), 'subscription');
  if (fields['v'] !== FORMAT) throw new TypeError(`format ${String(fields['v'])} of a subscription is not ${FORMAT}`);
  return { born: wholeNumber(fields['born'], 'born'), subscription: decodeSubscriptionFields(fields, number) };
}

/** Reads the fields of a subscription from its own record, or from a session record of format 1. */
export function decodeSubscriptionFields(written: unknown, number: number): SubscriptionRecord {
  const fields = object(written, 'subscription');
  return {
    number,
    topicFilter: text(fields['filter'], 'filter'),
    qos: wholeNumber(fields['qos'], 'qos', 2) as QoS, // 0 to 2
    noLocal: fields['nl'] === 1,
    retainAsPublished: fields['rap'] === 1,
    retainHandling: wholeNumber(fields['rh'], 'rh', 2) as RetainHandling, // 0 to 2
    identifier: fields['id'] === undefined ? undefined : wholeNumber(fields['id'], 'id'),
    since: fields['since'] === undefined ? FROM_NOW_ON : decodeSince(object(fields['since'], 'since')),
    earlier: fields['earlier'] === undefined ? undefined : list(fields['earlier'], 'earlier').map(decodeEarlier),
    isRetainedOwed: fields['owed'] === 1,
    shard: fields['shard'] === undefined ? undefined : wholeNumber(fields['shard'], 'shard'),
    requestedFilter: fields['requested'] === undefined ? undefined : text(fields['requested'], 'requested'),
  };
}

function decodeEarlier(written: unknown): EarlierGrant {
  const { qos, since, until, filter, nl } = object(written, 'earlier');
  return {
    qos: wholeNumber(qos, 'qos', 2) as QoS, // 0 to 2
    since: decodeSince(object(since, 'since')),
    until: decodeSince(object(until, 'until')),
    ...(filter !== undefined && { filter: text(filter, 'filter') }),
    ...(nl === 1 && { noLocal: true }),
  };
}

export function decodeSince(since: Readonly<Record<string, unknown>>): SubscriptionRecord['since'] {
  const offsets = new Map(
    Object.entries(since).map(([shard, offset]) => [
      wholeNumber(Number(shard), 'a shard of since'),
      wholeNumber(offset, 'since'),
    ]),
  );
  return compactOffsets(offsets);
}
