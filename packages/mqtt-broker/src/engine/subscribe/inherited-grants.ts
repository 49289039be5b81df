// When a subscription of a persistent session ends, the remaining ones inherit its queued messages on the topics that
// both match. Without this, a newer subscription would not deliver those messages, because it starts at the log end. A
// "grant" is a range of offsets in which a subscription receives the messages of a filter at some QoS.

import { intersectionOf } from '../../protocol/topic-filter.js';
import type { EarlierGrant } from '../../sessions/routing/subscription.js';
import type { ActiveSubscription } from '../../sessions/state/session.js';

type Offsets = EarlierGrant['since'];

interface Change {
  readonly ended: readonly ActiveSubscription[];
  /** The subscriptions that stay: at least those that overlap an ended one or have inherited before. */
  readonly remaining: readonly ActiveSubscription[];
  /** By shard, the session's lowest unacknowledged offset. */
  readonly cursors: readonly number[];
  /** By shard, the log end. */
  readonly ends: Offsets;
}

/**
 * `compared`: the characters of filters that one UNSUBSCRIBE may compare. `bytes`: the stored size of a session's
 * inherited grants, enough for about a thousand. Beyond either, the messages are discarded and recorded.
 */
const LIMITS = { compared: 4_000_000, bytes: 128 * 1024 };

export const isInherited = ({ filter }: EarlierGrant): boolean => filter !== undefined;

/** Returns the new earlier grants of the subscriptions that change. Inherited grants without messages are dropped. */
export function inheritGrants(change: Change): Map<ActiveSubscription, readonly EarlierGrant[]> {
  const { ended, remaining, cursors, ends } = change;
  const isQueued = ({ until }: Pick<EarlierGrant, 'until'>) =>
    cursors.some((cursor, shard) => cursor < (until.get(shard) ?? 0));
  const changed = new Map<ActiveSubscription, readonly EarlierGrant[]>();
  let compared = 0;
  let bytes = 0;
  for (const one of remaining) {
    const kept = one.record.earlier?.filter((grant) => !isInherited(grant) || isQueued(grant));
    if (kept !== undefined && kept.length !== one.record.earlier?.length) changed.set(one, kept);
    for (const grant of kept ?? []) bytes += bytesOf(grant);
  }
  // The grants of the ended subscriptions that still cover queued messages.
  const owed = ended.flatMap((one) => grantsOf(one, ends)).filter(isQueued);
  for (const heir of remaining) {
    // At QoS 0, a subscription owes no queued message.
    const start = heir.record.qos > 0 ? heir.record.since : ends;
    if (!isQueued({ until: start })) continue;
    for (const grant of owed) {
      compared += grant.filter.length + heir.target.filter.length;
      if (compared > LIMITS.compared) return changed;
      const filter = intersectionOf(grant.filter, heir.target.filter);
      const part = filter === undefined ? undefined : between({ ...grant, filter }, cursors, start);
      if (part === undefined || part.until.size === 0) continue;
      const grants = changed.get(heir) ?? heir.record.earlier ?? [];
      const same = grants.find((one) => one.filter === filter && one.qos === part.qos && one.noLocal === part.noLocal);
      bytes += same === undefined ? bytesOf(part) : 0;
      if (bytes > LIMITS.bytes) return changed;
      changed.set(heir, [...grants.filter((one) => one !== same), same === undefined ? part : union(same, part)]);
    }
  }
  return changed;
}

function grantsOf({ record, target }: ActiveSubscription, ends: Offsets): (EarlierGrant & { filter: string })[] {
  const { qos, since, earlier = [], noLocal } = record;
  const all: readonly EarlierGrant[] = qos > 0 ? [...earlier, { qos, since, until: ends }] : earlier;
  return all.map((one) => ({ ...one, filter: one.filter ?? target.filter, noLocal: noLocal || one.noLocal }));
}

/** Keeps the shards in which the grant has offsets from the cursor to `end`, and ends there. */
function between(grant: EarlierGrant, cursors: readonly number[], end: Offsets): EarlierGrant {
  const since = new Map<number, number>();
  const until = new Map<number, number>();
  for (const [shard, cursor] of cursors.entries()) {
    const from = grant.since.get(shard) ?? 0;
    const to = Math.min(grant.until.get(shard) ?? 0, end.get(shard) ?? 0);
    if (Math.max(from, cursor) >= to) continue;
    since.set(shard, from);
    until.set(shard, to);
  }
  return { ...grant, since, until };
}

/** Merges two grants, so that a client that alternates between two filters does not accumulate grants. */
function union(one: EarlierGrant, other: EarlierGrant): EarlierGrant {
  const since = new Map(one.since);
  const until = new Map(one.until);
  for (const [shard, from] of other.since) since.set(shard, Math.min(from, since.get(shard) ?? from));
  for (const [shard, to] of other.until) until.set(shard, Math.max(to, until.get(shard) ?? to));
  return { ...one, since, until };
}

/** Estimates the stored size of an inherited grant. Other grants do not count. */
const bytesOf = ({ filter, until }: EarlierGrant): number => (filter ? filter.length + 64 + 48 * until.size : 0);
