// Reports this broker's clients to operators: their connection state and their backlog.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { type CurrentPermissions, identityOf } from '../../access/policy-permissions.js';
import type { EventLog } from '../../diagnostics/event-log.js';
import { intervalRate } from '../../diagnostics/message-rate.js';
import { TopK } from '../../diagnostics/top-k.js';
import { addressOf } from '../../network/transport/transport.js';
import type { ProtocolVersion, QoS, Will } from '../../protocol/packets.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import { earliest } from '../../sessions/delivery/oldest-queued-message.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { LinkToClient, Session } from '../../sessions/state/session.js';
import type { RegisteredWorker } from '../../share-groups/coordinator/worker-registry.js';
import { containing } from '../../storage/metadata/read-sorted-page.js';
import { ALL, type BacklogPortion, NOTHING, type Owed } from '../backlog/backlog.js';
import { BacklogCounter } from '../backlog/backlog-counter.js';
import { recordsIn } from '../backlog/backlog-estimate.js';
import { merged, narrowed } from '../backlog/backlog-portions.js';
import { type BacklogDeps, backlogsOf } from '../backlog/backlogs.js';

/**
 * `now`: connected. `away`: offline, with a session. `slow`: connected, with queued messages. `losing`: connected, and
 * messages for the client were dropped in the last few seconds.
 */
export type ClientState = 'now' | 'away' | 'slow' | 'losing';

export interface ClientReport {
  readonly clientId: string;
  readonly state: ClientState;
  readonly username: string | undefined;
  /** Undefined for an offline client. */
  readonly address: string | undefined;
  readonly version: ProtocolVersion | undefined;
  /** When the client connected or went offline, in Unix milliseconds. */
  readonly sinceMs: number | undefined;
  /** The number of queued messages. For an offline client, it includes those that will be sent again. */
  readonly waiting: number;
  /** Unless this is true, `waiting` is an upper bound, which includes messages of other clients. */
  readonly isWaitingExact?: boolean;
  /** The expired messages that the count has skipped. They are recorded only when the queue is read or deleted. */
  readonly expired?: number;
  /** True while a quota or rate limit delays the client's messages. */
  readonly isThrottled?: boolean;
  /** Messages per second; undefined until the client has been sampled twice. */
  readonly publishes: number | undefined;
  readonly gets: number | undefined;
}

export interface ClientDetails extends ClientReport {
  /** The session expiry interval. */
  readonly expirySeconds: number;
  readonly subscriptions: readonly { readonly filter: string; readonly qos: QoS; readonly noLocal: boolean }[];
  readonly will: Will | undefined;
  /** Undefined for an offline client. */
  readonly keepAliveSeconds: number | undefined;
  /** @internal The messages that a connected client has been sent and has not acknowledged. */
  readonly inflight?: number;
  /** The publish time of the oldest queued message, in Unix milliseconds. */
  readonly oldestMs: number | undefined;
  /** The large messages from and to the client that wait for the node's memory. `sinceMs` is in Unix milliseconds. */
  readonly payloadWaits?: readonly {
    readonly direction: 'upload' | 'download';
    readonly bytes: number;
    readonly sinceMs: number;
  }[];
}

export interface ClientsQuery {
  /** A substring of the client id, user name or address, in any case. */
  readonly matching: string;
  /** `connected` matches every state except `away`. */
  readonly state?: ClientState | 'connected' | undefined;
  /** The field to sort by, in descending order. Default: sorted by client id. */
  readonly top?: 'publishes' | 'gets' | 'waiting' | undefined;
  /** Pagination cursor for a list sorted by client id: the list starts after this id. */
  readonly after?: string | undefined;
  /** @internal How long the log may be read to count the queues exactly. Default: it is not read. */
  readonly countMs?: number | undefined;
  readonly limit: number;
}

export interface SubscriptionsQuery {
  readonly clientId?: string | undefined;
  readonly topicFilter?: string | undefined;
  /** A topic that the filter must match. */
  readonly matchTopic?: string | undefined;
  /** The list starts after this client id and filter, which are joined by U+0000. */
  readonly after?: string | undefined;
  readonly limit: number;
}

/** How long a client stays in the `losing` state after its last dropped message. */
const LOSING_MS = 10_000;

const FILTERS_MAX = 2_000;
/** A queue that spans more records of the log is not read. */
const COUNTED_RECORDS_MAX = 100_000;

export interface ClientStatusQueriesDeps {
  readonly clock: Clock;
  readonly events: EventLog;
  readonly sessions: () => Iterable<Session>;
  readonly session: (clientId: string) => Session | undefined;
  readonly workers: ReadonlyMap<string, RegisteredWorker>;
  readonly replays: Pick<ReplaySubscriptions, 'oldestWaiting'>;
  readonly log: BacklogDeps & { readonly permissions: Pick<CurrentPermissions, 'mayRead'> };
}

export class ClientStatusQueries {
  readonly #deps: ClientStatusQueriesDeps;
  readonly #rates = new ClientRateMeter();

  constructor(deps: ClientStatusQueriesDeps) {
    this.#deps = deps;
  }

  /** Lists sessions in batches, so that the event loop is not blocked. `total` is the number of matches. */
  async list(query: ClientsQuery): Promise<{ readonly total: number; readonly clients: readonly ClientReport[] }> {
    const { clock, sessions } = this.#deps;
    const { matching, state, top, after, limit } = query;
    const isWanted = containing(matching);
    const about = this.#aboutAll();
    const first = new TopK<Found>(limit, top === undefined ? byId : (a, b) => b.amount - a.amount || byId(a, b));
    let total = 0;
    await forEachTimeSliced(clock, sessions(), (session) => {
      const hasState = state === 'connected' ? session.link !== undefined : !state || stateOf(session, about) === state;
      if (!hasState || (matching !== '' && !matches(session, isWanted))) return;
      total++;
      const { clientId } = session;
      if (after !== undefined && clientId <= after) return;
      first.offer({ clientId, client: session, amount: top === undefined ? 0 : amountOf(session, top, about) });
    });
    for (const [clientId, client] of this.#deps.workers) {
      if (![undefined, 'connected', 'now'].includes(state) || !isWanted(clientId)) continue;
      total++;
      if (clientId > (after ?? '')) first.offer({ clientId, client, amount: 0 });
    }
    const listed = first.items.flatMap(({ client }) => ('sinceMs' in client ? [] : client));
    const lengths = await this.countQueues(listed, query.countMs);
    const clients: ClientReport[] = [];
    await forEachTimeSliced(clock, first.items, ({ client }) => {
      clients.push('sinceMs' in client ? workerReport(client) : reportOf(client, about, lengths.get(client)));
    });
    return { total, clients };
  }

  /** Counts the messages that have yet to be sent, including those of replays. What exceeds the budget is estimated. Never rejects. */
  async countQueues(sessions: readonly Session[], budgetMs: number | undefined): Promise<Map<Session, QueueLength>> {
    const { log, clock } = this.#deps;
    if (budgetMs === undefined) return new Map();
    const counter = new BacklogCounter(log, budgetMs);
    const deadlineMs = clock.now() + budgetMs;
    const queues: { session: Session; portions: BacklogPortion[]; inMemory: number; uncounted: number }[] = [];
    await forEachTimeSliced(clock, sessions, (session) => {
      const { durable, delivery } = session;
      // The backlog of a session costs time for each of its subscriptions.
      const isEstimated = durable !== undefined && clock.now() > deadlineMs;
      const backlogs = backlogsOf(session, log).filter(({ kind }) => kind === 'replay' || (durable && !isEstimated));
      const owed = this.#readable(session, merged(backlogs.map((backlog) => backlog.owed(ALL))));
      const isOffline = session.link === undefined;
      const portions = owed.portions.filter(({ copy }) => copy === 'log' || isOffline);
      const records = recordsIn(portions, log) + (isEstimated ? estimateQueue(session).waiting : 0);
      const inMemory = durable === undefined ? delivery.waiting.messages : isOffline ? owed.unlogged.length : 0;
      queues.push({
        session,
        portions,
        inMemory,
        uncounted: isEstimated || records > COUNTED_RECORDS_MAX ? records : 0,
      });
    });
    const counts = await counter.count(
      queues.map(({ portions, uncounted }) => (uncounted > 0 ? NOTHING : { portions, unlogged: [] })),
    );
    return new Map(
      queues.map(({ session, inMemory, uncounted }, index) => {
        const { messages, expired, isExact } = at(counts, index);
        const waiting = inMemory + uncounted + messages;
        return [session, { waiting, isWaitingExact: isExact && uncounted === 0, ...(expired > 0 && { expired }) }];
      }),
    );
  }

  /** Leaves out the messages that a partly allowed subscription skips, such as those of other customers. */
  #readable(session: Session, owed: Owed): Owed {
    if (owed.portions.length === 0) return owed;
    const client = identityOf(session);
    const mayRead = (topic: string): boolean => this.#deps.log.permissions.mayRead(client, topic) === 'allow';
    const readsAll = [...session.subscriptions.values()].every(({ target }) => mayRead(target.filter));
    return readsAll ? owed : narrowed(owed, mayRead);
  }

  /** See ClientsQuery for `countMs`. */
  async of(session: Session, countMs?: number): Promise<ClientDetails> {
    const length = (await this.countQueues([session], countMs)).get(session);
    const { delivery, expirySeconds, link, subscriptions, will } = session;
    const about = this.#aboutAll();
    const payloadWaits = (link?.port.payloadWaits ?? []).map(({ direction, bytes, sinceMs }) => ({
      direction,
      bytes,
      sinceMs: about.wallOf(sinceMs),
    }));
    const oldest = Promise.all([delivery.oldestWaiting(), this.#deps.replays.oldestWaiting(session)]);
    return {
      ...reportOf(session, about, length),
      expirySeconds,
      subscriptions: Array.from(subscriptions.values(), ({ record }) => ({
        filter: record.topicFilter,
        qos: record.qos,
        noLocal: record.noLocal,
      })),
      will: will?.will,
      ...(link && delivery.inflight > 0 && { inflight: delivery.inflight }),
      keepAliveSeconds: link?.port.keepAliveSeconds,
      ...(payloadWaits.length > 0 && { payloadWaits }),
      oldestMs: await oldest.then(earliest, () => undefined), // storage may be unavailable
    };
  }

  /** Lists subscriptions, sorted by client id and filter. */
  async subscriptions({ clientId: only, topicFilter: filter, matchTopic, after = '', limit }: SubscriptionsQuery) {
    type Match = { key: string; clientId: string; topicFilter: string; qos: QoS; noLocal: boolean };
    const first = new TopK<Match>(limit, (one, other) => (one.key < other.key ? -1 : 1));
    const sessions = only === undefined ? this.#deps.sessions() : [this.#deps.session(only) ?? []].flat();
    await forEachTimeSliced(this.#deps.clock, sessions, ({ clientId, subscriptions }) => {
      for (const { record, target } of subscriptions.values()) {
        const { topicFilter, qos, noLocal } = record;
        if (topicFilter !== (filter ?? topicFilter)) continue;
        if (matchTopic !== undefined && !topicMatches(target.filter, matchTopic)) continue;
        const key = `${clientId}\0${topicFilter}`;
        if (key > after) first.offer({ key, clientId, topicFilter, qos, noLocal });
      }
    });
    return first.items.map(({ key: _, ...subscription }) => subscription);
  }

  /** Counts the subscriptions per filter. Only the first FILTERS_MAX distinct filters are counted. */
  async filters(): Promise<ReadonlyMap<string, number>> {
    const counts = new Map<string, number>();
    await forEachTimeSliced(this.#deps.clock, this.#deps.sessions(), ({ subscriptions }) => {
      for (const filter of subscriptions.keys())
        if (counts.has(filter) || counts.size < FILTERS_MAX) counts.set(filter, (counts.get(filter) ?? 0) + 1);
    });
    return counts;
  }

  #aboutAll(): About {
    const { clock, events } = this.#deps;
    const wallMs = clock.wallTime();
    const lost = events.find({ kind: 'dropped', sinceMs: wallMs - LOSING_MS, limit: Number.POSITIVE_INFINITY });
    return {
      losing: new Set(lost.map(({ client }) => client)),
      ratesOf: ({ link, connectMs }) => (link === undefined ? NO_RATES : this.#rates.of(link, clock.now(), connectMs)),
      /** Converts monotonic time to wall-clock time. */
      wallOf: (atMs) => Math.round(wallMs - (clock.now() - atMs)),
    };
  }
}

type Rates = Pick<ClientReport, 'publishes' | 'gets'>;

const NO_RATES: Rates = { publishes: undefined, gets: undefined };
/** Shorter than the dashboard's polling interval, but long enough to compute a rate. */
const RATE_MS = 1_500;
/** An older sample is too stale to compute the current rate from. */
const READING_MS_MAX = 60_000;

/**
 * A connection's message counter and its last change. The change was `count` messages within `gapMs`, and was observed
 * at `changedMs`.
 */
interface Counter {
  readonly total: number;
  readonly changedMs: number;
  readonly count: number;
  readonly gapMs: number;
  /** True until a change is observed. Until then, `gapMs` is the mean interval since the client connected. */
  readonly isEstimate: boolean;
}

interface Reading {
  readonly atMs: number;
  readonly published: Counter;
  readonly got: Counter;
  readonly rates: Rates;
}

/** Computes client message rates on demand, from the changes in their connection counters. */
class ClientRateMeter {
  readonly #readings = new WeakMap<LinkToClient, Reading>();

  of(link: LinkToClient, nowMs: number, connectMs: number): Rates {
    const last = this.#readings.get(link);
    if (last !== undefined && nowMs - last.atMs < RATE_MS) return last.rates;
    const before = last !== undefined && nowMs - last.atMs <= READING_MS_MAX ? last : undefined;
    const published = readCounter(before?.published, link.published, { nowMs, connectMs });
    const got = readCounter(before?.got, link.port.writeBuffer.messages, { nowMs, connectMs });
    const rateOf = ({ count, gapMs, changedMs }: Counter) => intervalRate(count, gapMs, nowMs - changedMs);
    const rates = before === undefined ? NO_RATES : { publishes: rateOf(published), gets: rateOf(got) };
    this.#readings.set(link, { atMs: nowMs, published, got, rates });
    return rates;
  }
}

function readCounter(
  before: Counter | undefined,
  total: number,
  { nowMs, connectMs }: { readonly nowMs: number; readonly connectMs: number },
): Counter {
  if (before === undefined) {
    const gapMs = total === 0 ? 0 : (nowMs - connectMs) / total;
    return { total, changedMs: nowMs, count: Math.min(total, 1), gapMs, isEstimate: true };
  }
  const count = total - before.total;
  if (count === 0) return before;
  // The first sample was taken between two messages, so the time from it to the next message is only part of an
  // interval. In that case, use the earlier estimate if it is longer.
  const gapMs = Math.max(nowMs - before.changedMs, before.isEstimate && count === 1 ? before.gapMs : 0);
  return { total, changedMs: nowMs, count, gapMs, isEstimate: false };
}

interface About {
  readonly losing: ReadonlySet<string | undefined>;
  readonly ratesOf: (session: Session) => Rates;
  readonly wallOf: (atMs: number) => number;
}

/** A matching client. Its report is built only if it is on the requested page. */
interface Found {
  readonly clientId: string;
  readonly client: Session | RegisteredWorker;
  /** The sort key; 0 if the list is sorted by client id. */
  readonly amount: number;
}

const byId = (one: Found, other: Found): number => (one.clientId < other.clientId ? -1 : 1);

function matches({ clientId, username = '', link }: Session, isWanted: (text: string) => boolean): boolean {
  return isWanted(clientId) || isWanted(username) || (link !== undefined && isWanted(addressOf(link.port.peer)));
}

function amountOf(session: Session, top: NonNullable<ClientsQuery['top']>, about: About): number {
  return top === 'waiting' ? estimateQueue(session).waiting : (about.ratesOf(session)[top] ?? 0);
}

function stateOf({ clientId, link, delivery }: Session, { losing }: About): ClientState {
  if (link === undefined) return 'away';
  if (losing.has(clientId)) return 'losing';
  return delivery.waiting.messages > 0 ? 'slow' : 'now';
}

export type QueueLength = Pick<ClientReport, 'waiting' | 'isWaitingExact' | 'expired'>;

function estimateQueue({ delivery, durable, link }: Session): QueueLength {
  const waiting = delivery.waiting.messages + (link || !durable ? 0 : durable.unacknowledged().length);
  return { waiting, isWaitingExact: waiting === 0 || durable === undefined };
}

function reportOf(session: Session, about: About, length = estimateQueue(session)): ClientReport {
  const { clientId, username, link, connectMs, offlineSinceMs } = session;
  return {
    clientId,
    username,
    ...length,
    ...(link?.port.isThrottled && { isThrottled: true }),
    state: stateOf(session, about),
    address: link && addressOf(link.port.peer),
    version: link?.port.version,
    sinceMs: link === undefined ? offlineSinceMs : about.wallOf(connectMs),
    ...about.ratesOf(session),
  };
}

/** A worker of work() is reported as an MQTT 5 client with a clean session. */
const workerReport = ({ consumer: { clientId }, sinceMs }: RegisteredWorker): ClientReport => ({
  clientId,
  username: undefined,
  waiting: 0,
  isWaitingExact: true,
  state: 'now',
  address: addressOf({ address: 'worker', port: 0 }),
  version: 5,
  sinceMs,
  ...NO_RATES,
});

export const workerDetails = (worker: RegisteredWorker): ClientDetails => ({
  ...workerReport(worker),
  expirySeconds: 0,
  subscriptions: [{ filter: shareName(worker.queue), qos: 1, noLocal: false }],
  will: undefined,
  keepAliveSeconds: undefined,
  oldestMs: undefined,
});
