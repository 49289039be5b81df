// Lists the messages that a session has yet to receive, in delivery order, without changing the session.

import { type CurrentPermissions, identityOf } from '../../access/policy-permissions.js';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import type { ReplayCursor } from '../../publishing/streams/replay-cursor.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import type { HeldMessage, QueueContents, SubscriptionGrant } from '../../sessions/delivery/delivery-interfaces.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import type { Session } from '../../sessions/state/session.js';
import {
  type InspectedMessage,
  type LogInspectionDeps,
  PageBuilder,
  type PageLimits,
  READ_RECORDS_MAX,
  type RecordPage,
} from '../../storage/log/message-inspection.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import { OffsetRanges } from '../../storage/log/offset-ranges.js';

export interface QueueQueriesDeps extends LogInspectionDeps {
  readonly shards: Pick<MessageShards, 'streams' | 'retired'>;
  readonly replays: Pick<ReplaySubscriptions, 'of'>;
  readonly permissions: Pick<CurrentPermissions, 'mayRead'>;
  /** Returns the offset up to which a shard has been dispatched. */
  readonly endOf: (shard: number) => number;
}

/** A part of the queue, and an offset or index in it. It stays valid while the client consumes, and on another node. */
export type QueuePosition = readonly [section: number, position: number];

export interface QueueQuery extends PageLimits {
  readonly from?: QueuePosition | undefined;
}

/** QoS and retain flag are those that the client receives. */
interface Delivery {
  readonly state: 'inflight' | 'queued';
  readonly qos: QoS;
  readonly retain: boolean;
}

export interface QueuePage {
  readonly messages: readonly (InspectedMessage & Delivery)[];
  /** Undefined at the end of the queue. */
  readonly next: QueuePosition | undefined;
  /** In-flight messages of a clean session, whose contents the broker does not retain. */
  readonly unlistedInflight: number;
  /** Whether the session has a shared subscription. Its backlog belongs to the group, and is not listed. */
  readonly hasSharedSubscription: boolean;
}

/** The first number of each kind of section. A number leaves room for all shards, or all streams of a replay. */
const SECTION = { inflight: 0, memory: 1, retired: 2, shard: 2 ** 17, replay: 2 ** 18, perReplay: 2 ** 9 } as const;

type Section = { readonly number: number } & (
  | { readonly state: Delivery['state']; readonly held: QueueContents['inMemory'] }
  | {
      readonly shard: number;
      readonly ranges: OffsetRanges;
      readonly grantFor: (message: OutgoingMessage, at: StoredAt) => SubscriptionGrant | undefined;
      /** The lowest QoS of a message, before the subscription's limit applies. */
      readonly qosMin?: QoS;
    }
);

/** Delivery hooks are not called, because they may have side effects. Errors: StorageError. */
export async function peekQueue(session: Session, query: QueueQuery, deps: QueueQueriesDeps): Promise<QueuePage> {
  const replays = [...session.subscriptions.keys()].sort().flatMap((filter) => deps.replays.of(session, filter) ?? []);
  await Promise.all(replays.map((replay) => replay.located()));
  const contents = session.delivery.contents();
  const sections = [
    ...sectionsOf(contents, deps),
    ...replays.flatMap((one, index) => replaySections(one, index, deps)),
  ];
  const scan = new QueueScan(session, query, deps);
  const [first, position] = query.from ?? [0, 0];
  let next: QueuePosition | undefined;
  for (const section of sections.filter(({ number }) => number >= first).sort((a, b) => a.number - b.number)) {
    const from = section.number === first ? position : 0;
    const stop = await ('held' in section ? scan.held(section, from) : scan.stored(section, from));
    if (stop === undefined) continue;
    next = [section.number, stop];
    break;
  }
  const hasSharedSubscription = [...session.subscriptions.values()].some(({ target }) => target.kind === 'shared');
  return { messages: scan.page.messages, next, unlistedInflight: contents.unlistedInflight, hasSharedSubscription };
}

function sectionsOf({ inflight, inMemory, unread, grantFor }: QueueContents, { shards }: QueueQueriesDeps): Section[] {
  return [
    { number: SECTION.inflight, state: 'inflight', held: inflight },
    { number: SECTION.memory, state: 'queued', held: inMemory },
    ...Array.from(unread, ([shard, ranges]) => {
      const number = (shards.retired.has(shard) ? SECTION.retired : SECTION.shard) + shard;
      return { number, shard, ranges, grantFor };
    }),
  ];
}

function replaySections(replay: ReplayCursor, index: number, { shards, endOf }: QueueQueriesDeps): Section[] {
  const grantFor = (message: OutgoingMessage, { offset }: StoredAt) =>
    replay.wants(message, offset) ? replay.terms : undefined;
  return replay.unreadRanges(shards.streams, endOf).map(({ shard, offset, to }, period) => {
    const ranges = new OffsetRanges();
    if (offset < to) ranges.add(offset, to);
    const number = SECTION.replay + index * SECTION.perReplay + period;
    return { number, shard, ranges, grantFor, qosMin: replay.isAcknowledged ? 1 : 0 };
  });
}

/** Each method returns the position at which the page ends, or undefined if it has finished the section. */
class QueueScan {
  readonly page: PageBuilder<Delivery>;
  readonly #session: Session;
  readonly #deps: QueueQueriesDeps;

  constructor(session: Session, limits: PageLimits, deps: QueueQueriesDeps) {
    this.page = new PageBuilder(deps, limits);
    this.#session = session;
    this.#deps = deps;
  }

  async held({ held, state }: Extract<Section, { held: unknown }>, from: number): Promise<number | undefined> {
    let records: RecordPage['records'] = [];
    let shard: number | undefined;
    const find = (place: StoredAt) =>
      place.shard === shard ? records.find((one) => one.offset === place.offset) : undefined;
    for (let index = from; index < held.length; index++) {
      if (this.page.isFull) return index;
      const entry: HeldMessage | undefined = held.at(index);
      let message = entry?.message;
      if (message === undefined && entry?.at !== undefined) {
        if (find(entry.at) === undefined) {
          if (!this.page.mayRead) return index;
          ({ records } = await this.page.read(entry.at, held.length - index));
          shard = entry.at.shard;
        }
        message = find(entry.at)?.message;
      }
      if (entry !== undefined && message !== undefined) this.#add(message, state, entry.terms, entry.qos);
    }
    return undefined;
  }

  async stored(section: Extract<Section, { ranges: unknown }>, start: number): Promise<number | undefined> {
    const { shard, ranges, grantFor, qosMin = 0 } = section;
    for (let from = ranges.firstFrom(start); from !== undefined; ) {
      if (!this.page.mayRead) return from;
      const { records, next } = await this.page.read({ shard, offset: from }, spanFrom(ranges, from));
      for (const { offset, message } of records) {
        const terms = message && ranges.firstFrom(offset) === offset ? grantFor(message, { shard, offset }) : undefined;
        if (message === undefined || terms === undefined) continue;
        if (this.page.isFull) return offset;
        this.#add(message, 'queued', terms, lowerQoS(message.qos || qosMin, terms.qos));
      }
      from = next > from ? ranges.firstFrom(next) : undefined;
    }
    return undefined;
  }

  /** An expired message stays in flight until the client acknowledges it or reconnects. */
  #add(message: OutgoingMessage, state: Delivery['state'], terms: SubscriptionGrant | undefined, qos: QoS): void {
    const { clock, permissions } = this.#deps;
    if (state === 'queued' && message.isExpiredAt(expiryNow(clock, message))) return;
    if (permissions.mayRead(identityOf(this.#session), message.topicName) !== 'allow') return;
    this.page.add(message, { state, qos, retain: message.retain && terms?.retainAsPublished === true });
  }
}

/** Returns how many records one read should cover, so that a sparse queue does not cost a full page per message. */
function spanFrom(ranges: OffsetRanges, from: number): number {
  let end = from + 1;
  for (const range of ranges.valuesFrom(from)) {
    if (range.from >= from + READ_RECORDS_MAX) break;
    end = range.to;
  }
  return end - from;
}
