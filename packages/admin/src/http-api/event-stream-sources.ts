// The parts of an event stream (event-stream.ts), and how each part detects changes.

import type { Clock } from '@robustmq/stdx/clock';
import type { Role, StreamEvents, TopicSummary } from '../api-schemas/index.js';
import { findEvents } from '../operations/events.js';
import { getMessageFlow, roundedRate } from '../operations/message-flow.js';
import { type Caller, payloadReaderOf, type Services } from '../operations/operation.js';
import { getOverview } from '../operations/overview.js';
import { TOPIC_ORDERS } from '../operations/peer-names.js';
import { getTopic, listLiveMessages, mergeRows, samplingOf, toTopicSummary } from '../operations/topics.js';
import { listTraceEntries } from '../operations/traces.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { QueryResult } from '../peer-queries/peer-query-schemas.js';
import type { Poller, StreamInput, StreamSources } from './event-stream.js';

/** The row limits per open branch and in total. The dashboard shows how many rows are omitted. */
const BRANCH_ROWS_MAX = 1_000;
const ROWS_MAX = 2_000;
/** The maximum rows per event. Further changed rows go in the next event. */
const ROW_BATCH_SIZE = 250;
/** The interval of full refreshes, which are needed because rates decay and topics disappear without any publish. */
const ALL_ROWS_MS = 5_000;
const POLL_INTERVAL_MS = 250;
const EVENTS_MAX = 50;
/** The tolerated clock skew. If a node's clock is slow by up to this much, its events are still picked up. */
const CLOCK_SKEW_MS = 5_000;

export function streamSources({ clock, cluster }: Services<'cluster'>): StreamSources {
  const everyMs = POLL_INTERVAL_MS;
  const shareOverview = shared<StreamEvents['overview']>(clock);
  return {
    overview: {
      everyMs: 1000,
      role: getOverview.role,
      start:
        (_, { run }) =>
        () =>
          shareOverview(() => run(getOverview, {})),
    },
    events: { everyMs: 500, role: 'view', start: (_, { caller }) => pollEvents(cluster, clock, caller) },
    topics: {
      everyMs,
      role: 'view',
      start: (input, { caller }) => pollTopics(input, { clock, cluster, role: caller.role }),
    },
    topic: {
      everyMs,
      role: getTopic.role,
      start: ({ topic = '' }, { run }) => ifChanged(() => run(getTopic, { topic })),
    },
    messages: {
      everyMs,
      role: listLiveMessages.role,
      start: ({ topic = '#' }, { run }) => follow((cursor) => run(listLiveMessages, { topicFilter: topic, cursor })),
    },
    trace: {
      everyMs,
      role: listTraceEntries.role,
      start: ({ traceId = '' }, { run }) => follow((cursor) => run(listTraceEntries, { traceId, cursor, limit: 1000 })),
    },
    flow: {
      everyMs: 1000,
      role: getMessageFlow.role,
      start: ({ topicFilter, groupPublishers, groupSubscribers }, { run }) =>
        ifChanged(() => run(getMessageFlow, { topicFilter, groupPublishers, groupSubscribers })),
    },
  };
}

/** Shares one result among all streams that poll within 500 ms. */
function shared<Data>(clock: Clock): (ask: () => Promise<Data>) => Promise<Data> {
  let last: { readonly data: Promise<Data>; readonly atMs: number } | undefined;
  return (ask) => {
    if (last === undefined || clock.now() - last.atMs > 500) last = { data: ask(), atMs: clock.now() };
    return last.data;
  };
}

function ifChanged<Data extends object>(ask: () => Promise<Data>): () => Promise<Data | undefined> {
  let reported = '';
  return async () => {
    const data = await ask();
    const text = JSON.stringify(data);
    if (text === reported) return undefined;
    reported = text;
    return data;
  };
}

/** The first poll returns the newest events. Later polls return only new or updated events. */
function pollEvents(cluster: PeerQueryFanOut, clock: Clock, caller: Caller): Poller<'events'> {
  let sinceMs = 0;
  let beforeMs = 0;
  let isFirst = true;
  const reported = new Map<string, number>();
  return async () => {
    const nowMs = clock.wallTime();
    if (nowMs < beforeMs - CLOCK_SKEW_MS) {
      sinceMs = 0; // the clock was set back, which shifts all event times
      reported.clear();
    }
    beforeMs = nowMs;
    const { items } = await findEvents(cluster, { limit: EVENTS_MAX, sinceMs, reader: payloadReaderOf(caller) });
    const changed = items.filter(({ id, occurrences }) => reported.get(id) !== occurrences);
    for (const { id, occurrences } of changed) reported.set(id, occurrences);
    for (const id of reported.keys()) if (reported.size > 4 * EVENTS_MAX) reported.delete(id); // evict the oldest
    sinceMs = Math.max(
      sinceMs,
      ...items.map((event) => Math.min(Date.parse(event.lastOccurredAt), nowMs) - CLOCK_SKEW_MS),
    );
    if (changed.length === 0 && !isFirst) return undefined;
    isFirst = false;
    return { items: changed };
  };
}

/** Follows a list by its cursor. The first result is sent even if it is empty, to confirm that the nodes listen. */
function follow<Page extends { items: unknown[]; nextCursor: string; skippedMessageCount?: number }>(
  read: (cursor: string | undefined) => Promise<Page>,
) {
  let cursor: string | undefined;
  return async () => {
    const isFirst = cursor === undefined;
    const { nextCursor, ...page } = await read(cursor);
    cursor = nextCursor;
    return isFirst || page.items.length > 0 || page.skippedMessageCount ? page : undefined;
  };
}

interface TopicsDeps extends Pick<Services<'cluster'>, 'clock' | 'cluster'> {
  readonly role: Role;
}

type Row = QueryResult<'topics'>['rows'][number];

function pollTopics(input: StreamInput, { clock, cluster, role }: TopicsDeps): Poller<'topics'> {
  const isPaged = Boolean(input.search) && input.sortBy === 'topic';
  const query = {
    after: isPaged ? input.after : undefined,
    open: [null, ...input.expand],
    matching: input.search || undefined,
    sort: TOPIC_ORDERS.toPeer[input.sortBy],
    limit: BRANCH_ROWS_MAX,
    limitAll: ROWS_MAX,
  };
  const byNode = new Map<number, { rows: Map<string, Row>; round: number }>();
  /** The rows as last sent. */
  const reported = new Map<string, string>();
  /** The paths of rows that may have changed since they were sent, oldest first. */
  const due = new Set<string>();
  let allMs = Number.NEGATIVE_INFINITY;
  let about: Pick<StreamEvents['topics'], 'omittedSubtopicCounts' | 'continuesAfter' | 'sampling'> | undefined;
  let isFirst = true;

  /** Fetches changed rows, and periodically all rows. Returns the paths that have disappeared. */
  const poll = async (): Promise<string[]> => {
    const isAll = clock.now() - allMs >= ALL_ROWS_MS;
    if (isAll) allMs = clock.now();
    const isSampled = byNode.size !== 1; // a single node needs no topic samples
    const sinceOf = (node: number) => (isAll ? undefined : byNode.get(node)?.round);
    const { answers } = await cluster.query('topics', (node) => ({ ...query, isSampled, since: sinceOf(node) }));
    for (const { node, rows, round } of answers) {
      const known = isAll ? new Map<string, Row>() : (byNode.get(node)?.rows ?? new Map<string, Row>());
      for (const row of rows) {
        known.set(row.path, row);
        due.add(row.path);
      }
      byNode.set(node, { rows: known, round });
    }
    const sampling = samplingOf(answers);
    sampling.publishedPerSecond = roundedRate(sampling.publishedPerSecond);
    // The page ends where the first node's list ends. Beyond that, this node's topics are missing.
    const ends = answers.flatMap(({ node, more }) =>
      isPaged && more.length > 0 ? ([...(byNode.get(node)?.rows.keys() ?? [])].sort()[BRANCH_ROWS_MAX - 1] ?? []) : [],
    );
    about = { omittedSubtopicCounts: omittedSubtopicCounts(answers), continuesAfter: ends.sort()[0], sampling };
    if (!isAll) return [];
    const exists = (path: string) => Array.from(byNode.values()).some(({ rows }) => rows.has(path));
    return [...reported.keys()].filter((path) => !exists(path));
  };

  return async () => {
    const removedTopics = due.size < ROW_BATCH_SIZE ? await poll() : [];
    for (const path of removedTopics) reported.delete(path);
    const items: TopicSummary[] = [];
    for (const path of due) {
      if (items.length >= ROW_BATCH_SIZE) break;
      due.delete(path);
      const [row] = mergeRows([...byNode.values()].flatMap(({ rows }) => rows.get(path) ?? []));
      if (row === undefined) continue;
      const item = toTopicSummary({ ...row, rate: roundedRate(row.rate) }, role);
      const text = JSON.stringify(item);
      if (reported.get(path) === text) continue;
      reported.set(path, text);
      items.push(item);
    }
    if (about === undefined || (!isFirst && items.length === 0 && removedTopics.length === 0)) return undefined;
    isFirst = false;
    return { items, removedTopics, ...about };
  };
}

function omittedSubtopicCounts(responses: readonly QueryResult<'topics'>[]): Record<string, number> {
  const ascending = responses.flatMap(({ more }) => more).sort((one, other) => one.count - other.count);
  return Object.fromEntries(ascending.map(({ branch, count }) => [branch ?? '', count])); // the largest count wins
}
