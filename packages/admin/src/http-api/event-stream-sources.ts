// The parts of a live stream (event-stream.ts), and how each part detects changes.

import type { Clock } from '@robustmq/stdx/clock';
import type { LiveEvents, Role, TopicRow } from '../api-schemas/index.js';
import type { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import type { QueryResult } from '../peer-queries/peer-query-schemas.js';
import type { LiveInput, Poller, StreamSources } from './event-stream.js';
import { currentFlow } from './flow-diagram-route.js';
import { currentOverview, type OverviewDeps } from './overview.js';
import { findEvents } from './routes/client-routes.js';
import { mergeRows, rowFor, seenOf, topicDetail } from './routes/topic-routes.js';
import { readTrace } from './routes/trace-routes.js';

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

export interface StreamSourcesDeps {
  readonly clock: Clock;
  readonly cluster: ClusterQueries;
  readonly overview: OverviewDeps;
}

export function streamSources({ clock, cluster, overview }: StreamSourcesDeps): StreamSources {
  const now = shared(clock, () => currentOverview(overview));
  return {
    overview: { everyMs: 1000, start: () => now },
    events: { everyMs: 500, start: () => pollEvents(cluster, clock) },
    topics: { everyMs: POLL_INTERVAL_MS, start: (input, { role }) => pollTopics(input, { clock, cluster, role }) },
    topic: {
      everyMs: POLL_INTERVAL_MS,
      role: 'read',
      start: ({ name = '' }) => ifChanged(() => topicDetail(cluster, name)),
    },
    messages: { everyMs: POLL_INTERVAL_MS, role: 'read', start: ({ name = '' }) => pollMessages(cluster, name) },
    trace: { everyMs: POLL_INTERVAL_MS, role: 'operate', start: ({ id = '' }) => pollTrace(cluster, id) },
    flow: { everyMs: 1000, start: (input) => ifChanged(() => currentFlow(cluster, input)) },
  };
}

/** Shares one result among all streams that poll within 500 ms. */
function shared<Data>(clock: Clock, ask: () => Promise<Data>): () => Promise<Data> {
  let last: { readonly data: Promise<Data>; readonly atMs: number } | undefined;
  return () => {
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
function pollEvents(cluster: ClusterQueries, clock: Clock): Poller<'events'> {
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
    const { items } = await findEvents(cluster, { limit: EVENTS_MAX, sinceMs });
    const changed = items.filter(({ id, count }) => reported.get(id) !== count);
    for (const { id, count } of changed) reported.set(id, count);
    for (const id of reported.keys()) if (reported.size > 4 * EVENTS_MAX) reported.delete(id); // evict the oldest
    sinceMs = Math.max(sinceMs, ...items.map(({ lastMs }) => Math.min(lastMs, nowMs) - CLOCK_SKEW_MS));
    if (changed.length === 0 && !isFirst) return undefined;
    isFirst = false;
    return { items: changed };
  };
}

/** Returns new messages from all nodes. The first result confirms that the nodes are listening. */
function pollMessages(cluster: ClusterQueries, name: string): Poller<'messages'> {
  const numbers = new Map<number, number>();
  return async () => {
    const isFirst = numbers.size === 0;
    const { answers } = await cluster.query('messages', (node) => {
      const behind = numbers.get(node);
      return behind === undefined ? { name } : { name, behind };
    });
    for (const { node, number } of answers) numbers.set(node, number);
    const items = answers.flatMap(({ messages }) => messages).sort((one, other) => one.atMs - other.atMs);
    const more = answers.reduce((sum, response) => sum + response.more, 0);
    return items.length === 0 && more === 0 && !isFirst ? undefined : { items, more };
  };
}

/** The first result confirms that the trace is being followed. */
function pollTrace(cluster: ClusterQueries, id: string): Poller<'trace'> {
  const cursors = new Map<number, number>();
  return async () => {
    const isFirst = cursors.size === 0;
    const { items } = await readTrace(cluster, id, cursors);
    return items.length === 0 && !isFirst ? undefined : { items };
  };
}

interface TopicsDeps extends Pick<StreamSourcesDeps, 'clock' | 'cluster'> {
  readonly role: Role;
}

type Row = QueryResult<'topics'>['rows'][number];

function pollTopics(input: LiveInput, { clock, cluster, role }: TopicsDeps): Poller<'topics'> {
  const { matching, sort } = input;
  const limits = { limit: BRANCH_ROWS_MAX, limitAll: ROWS_MAX };
  const query = { open: [null, ...input.open], sort, ...limits, ...(matching ? { matching } : {}) };
  const byNode = new Map<number, { rows: Map<string, Row>; round: number }>();
  /** The rows as last sent. */
  const reported = new Map<string, string>();
  /** The paths of rows that may have changed since they were sent, oldest first. */
  const due = new Set<string>();
  let allMs = Number.NEGATIVE_INFINITY;
  let about: Pick<LiveEvents['topics'], 'more' | 'seen'> | undefined;
  let isFirst = true;

  /** Fetches changed rows, and periodically all rows. Returns the paths that have disappeared. */
  const poll = async (): Promise<string[]> => {
    const isAll = clock.now() - allMs >= ALL_ROWS_MS;
    if (isAll) allMs = clock.now();
    const isSampled = byNode.size !== 1; // a single node needs no topic samples
    const { answers } = await cluster.query('topics', (node) => {
      const since = isAll ? undefined : byNode.get(node)?.round;
      return { ...query, isSampled, ...(since === undefined ? {} : { since }) };
    });
    for (const { node, rows, round } of answers) {
      const known = isAll ? new Map<string, Row>() : (byNode.get(node)?.rows ?? new Map<string, Row>());
      for (const row of rows) {
        known.set(row.path, row);
        due.add(row.path);
      }
      byNode.set(node, { rows: known, round });
    }
    const seen = seenOf(answers);
    about = { more: moreOf(answers), seen: { ...seen, rate: roundedRate(seen.rate) } };
    if (!isAll) return [];
    const exists = (path: string) => Array.from(byNode.values()).some(({ rows }) => rows.has(path));
    return [...reported.keys()].filter((path) => !exists(path));
  };

  return async () => {
    const gone = due.size < ROW_BATCH_SIZE ? await poll() : [];
    for (const path of gone) reported.delete(path);
    const items: TopicRow[] = [];
    for (const path of due) {
      if (items.length >= ROW_BATCH_SIZE) break;
      due.delete(path);
      const [row] = mergeRows([...byNode.values()].flatMap(({ rows }) => rows.get(path) ?? []));
      if (row === undefined) continue;
      const item = { ...rowFor(role, row), rate: roundedRate(row.rate) };
      const text = JSON.stringify(item);
      if (reported.get(path) === text) continue;
      reported.set(path, text);
      items.push(item);
    }
    if (about === undefined || (!isFirst && items.length === 0 && gone.length === 0)) return undefined;
    isFirst = false;
    return { items, gone, ...about };
  };
}

function moreOf(responses: readonly QueryResult<'topics'>[]): LiveEvents['topics']['more'] {
  const counts: Record<string, number> = {};
  for (const { more } of responses)
    for (const { branch, count } of more) counts[branch ?? ''] = Math.max(counts[branch ?? ''] ?? 0, count);
  return counts;
}

/** Rounds to three significant digits, as shown by the dashboard, so that jitter does not count as a change. */
const roundedRate = (rate: number): number => Number(rate.toPrecision(3));
