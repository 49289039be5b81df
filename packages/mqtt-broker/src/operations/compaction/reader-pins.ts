// What a session or a share group may still read from the log. Access rules, expiry and start offsets are ignored,
// because they can only exclude records.

import type { Session } from '../../sessions/state/session.js';
import type { AckedOffsetTracker } from '../../share-groups/dispatch/acked-offset-tracker.js';
import type { ShareBacklog } from '../../share-groups/dispatch/share-backlog.js';
import type { LiveSets, Pin } from './live-set.js';

export function* sessionPins(session: Session, sets: LiveSets): Generator<Pin> {
  const { durable, imported } = session;
  if (durable === undefined) return;
  for (const { shard, offset } of durable.inflightPositions()) yield [shard, 'at', offset];
  // Recovery finds the packet id of an unreleased QoS 2 message in its record.
  for (const [, packet] of session.hasIncoming ? session.incoming.entries() : []) {
    const at = packet.kind === 'storing' ? packet.ack.at : packet.at;
    if (at !== undefined) yield [at.shard, 'at', at.offset];
  }
  if (imported !== undefined) yield [0, 'below', imported.end]; // an imported queue does not follow from filters
  const unread = durable.firstUnread();
  for (const [shard, { horizon }] of sets) {
    const offset = unread[shard] ?? 0;
    if (offset >= horizon) continue;
    for (const { target, record } of session.subscriptions.values()) {
      const isQueued = record.qos > 0 || record.earlier?.some(({ until }) => offset < (until.get(shard) ?? 0));
      if (isQueued && target.kind !== 'shared' && target.kind !== 'replay')
        yield [shard, 'matching', offset, target.filter];
    }
  }
}

export function* groupPins(backlog: ShareBacklog, sets: LiveSets): Generator<Pin> {
  for (const shard of sets.keys()) {
    const { left, unread, end } = backlog.progressOf(shard);
    for (const offset of left) yield [shard, 'at', offset];
    yield [shard, 'matching', unread.reduce((first, { from }) => Math.min(first, from), end), backlog.name.filter];
  }
}

/** What a successor would repeat, given the `stored` progress above the committed cursor. */
export function* repetitionPins(backlog: ShareBacklog, stored: AckedOffsetTracker, sets: LiveSets): Generator<Pin> {
  for (const shard of sets.keys()) {
    const { left, to } = stored.from({ shard, offset: backlog.committedAt?.[shard] ?? 0 });
    for (const offset of left) yield [shard, 'at', offset];
    yield [shard, 'matching', to, backlog.name.filter];
  }
}
