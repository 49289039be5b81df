// Reads the messages that wait behind a bridge's full send window, without changing its queue.

import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import type { UnsentMessage } from '../../protocol/bridge-session-interface.js';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { ReplayCursor } from '../../publishing/streams/replay-cursor.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import type { QueueContents, SubscriptionGrant } from '../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../sessions/delivery/delivery-stats.js';
import { sendPublish } from '../../sessions/delivery/send-publish.js';
import type { Session } from '../../sessions/state/session.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { OffsetRanges } from '../../storage/log/offset-ranges.js';

export interface LookAheadDeps {
  readonly replays: Pick<ReplaySubscriptions, 'allOf'>;
  readonly reader: CachedPageReader;
  readonly endOf: (shard: number) => number;
  readonly clock: Clock;
  readonly stats: DeliveryStats;
}

/** The unread part of one shard, for a replay or for the session's plain subscriptions. */
interface Source {
  readonly name: string;
  readonly shard: number;
  readonly ranges: OffsetRanges;
  readonly grantFor: QueueContents['grantFor'];
}

const PAGE_RECORDS = 256;

/** See BridgeSessions.unsent(). */
export async function* unsentMessages(
  session: Session,
  offsets: Map<string, number>,
  deps: LookAheadDeps,
): AsyncGenerator<UnsentMessage> {
  const { reader, clock } = deps;
  if (session.delivery.assignmentCapacity > 0) return;
  for (const { name, shard, ranges, grantFor } of sourcesOf(session, deps))
    for (let from = ranges.firstFrom(offsets.get(name) ?? 0); from !== undefined; await nextTurn(clock)) {
      const { records, next } = await reader.read(shard, { from, maxRecords: PAGE_RECORDS, consumer: name });
      if (session.link === undefined || next <= from) return;
      for (const { message, offset } of [...records.between(from, next)]) {
        const at = { shard, offset };
        const terms = ranges.firstFrom(offset) === offset ? grantFor(message, at) : undefined;
        if (terms === undefined || message.isExpiredAt(expiryNow(clock, message))) continue;
        offsets.set(name, offset);
        const sendCopy = (identifier: number) => copyTo(session, { message, at, terms, identifier }, deps);
        yield { topicName: message.topicName, position: `${shard}-${offset}`, sendCopy };
      }
      offsets.set(name, Math.min(next, ranges.end));
      from = ranges.firstFrom(next);
    }
}

/** Returns them in the order in which a bridge receives the messages of one topic (replay-subscriptions.ts). */
function sourcesOf(session: Session, { replays, endOf }: LookAheadDeps): Source[] {
  const { unread, grantFor } = session.delivery.contents();
  const plain = Array.from(unread, ([shard, ranges]) => ({ name: `${shard}`, shard, ranges, grantFor }));
  const sourceOf = (replay: ReplayCursor): Source => {
    const { consumer: name, shard, position, until = endOf(shard) } = replay;
    const ranges = new OffsetRanges();
    if (position !== undefined && position < until) ranges.add(position, until);
    return {
      name,
      shard,
      ranges,
      grantFor: (message, at) => (replay.wants(message, at.offset) ? replay.terms : undefined),
    };
  };
  const all = replays.allOf(session);
  const bounded = all.filter(({ until }) => until !== undefined);
  return [...bounded.map(sourceOf), ...plain, ...all.filter(({ until }) => until === undefined).map(sourceOf)];
}

interface Copy {
  readonly message: OutgoingMessage;
  readonly at: StoredAt;
  readonly terms: SubscriptionGrant;
  readonly identifier: number;
}

/** The copy passes the delivery hook and the read permission, like any other message. */
function copyTo({ openPort }: Session, { message, at, terms, identifier }: Copy, deps: LookAheadDeps): boolean {
  if (openPort === undefined) return false;
  message.ageTo(expiryNow(deps.clock, message));
  const sending = { message, at, terms: { ...terms, qos: 0, subscriptionIdentifiers: [identifier] } } as const;
  return sendPublish(openPort, sending, deps.stats) === 'sent';
}
