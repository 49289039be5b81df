// Rewinds a client on an operator's request: finds the start in each stream, counts the messages from there, and hands
// the positions to session-lifecycle/session-rewind.ts.

import { at } from '@robustmq/stdx/at';
import { nextTurn } from '@robustmq/stdx/pause';
import { parseTime } from '@robustmq/stdx/time-parser';
import { isBridge } from '../access/bridge-client-id.js';
import { OFFLINE_CLIENT } from '../access/permission-recheck.js';
import type { StreamShards } from '../log/stream-shards.js';
import type { UnreadRange } from '../log/unread-offset-tracker.js';
import { quoteTopic } from '../protocol/config-entry-parser.js';
import type { ActiveSubscription, Session } from '../session/session.js';
import type { SessionServicesDeps } from '../session-lifecycle/session-component-wiring.js';
import { rewindSession, type SessionRewindDeps } from '../session-lifecycle/session-rewind.js';

export interface RewindOptions {
  /** The start, in UTC unless it names an offset: `14:00`, `2h`, `2026-11-24T18:00:00Z`, `earliest`, `offset-4711`. */
  readonly from: string;
  /** Rewinds only the stream with this name. Required for an offset if the client reads several streams. */
  readonly stream?: string | undefined;
  /** Reports what the rewind would do, and changes nothing. */
  readonly dryRun?: boolean | undefined;
}

interface RewindReport {
  /** `unchanged`: there is no message to deliver, so the client was not disconnected. */
  readonly outcome: 'rewound' | 'dry-run' | 'unchanged';
  /** The messages from the start on, including those still queued. A lower bound if the count is incomplete. */
  readonly messages: number;
  readonly isCountComplete: boolean;
  /** The subscriptions that can be rewound. */
  readonly filters: string[];
  /** Sentences that explain what is left out. */
  readonly warnings: string[];
}

/** `unknown`: a peer may have the session. `busy`: it is migrating or its client is connecting, so try again. */
type Refusal = 'unknown' | 'not-persistent' | 'bridge' | 'busy' | 'invalid-start';
export type RewindResult = RewindReport | ReturnType<typeof refuse>;

const refuse = (reason: Refusal, message: string) => ({ outcome: 'refused', reason, message }) as const;

/** Keeps the response within the timeout of a query between nodes. */
const COUNT_MS_MAX = 700;
/** Records per event-loop iteration. Decoding and matching them takes about a millisecond. */
const PAGE_RECORDS = 1024;

/** See EngineQueries.rewindClient(). */
export async function rewindClient(id: string, options: RewindOptions, deps: SessionRewindDeps): Promise<RewindResult> {
  const { clock, shards, storage, reached } = deps.services.deps;
  const start = parseTime(String(options.from), { nowMs: clock.wallTime(), timeZone: 'UTC' });
  if (start.kind === 'invalid') return refuse('invalid-start', start.why);
  const client = `client ${JSON.stringify(id)}`;
  const session = deps.registry.get(id);
  if (session === undefined) return refuse('unknown', `${client} has no session`);
  if (isBridge(id)) return refuse('bridge', `${client} is a bridge, which cannot be rewound`);
  if (session.durable === undefined || session.expirySeconds === 0)
    return refuse('not-persistent', `${client} has no persistent session: its session ends with its connection`);
  const warnings = new Set<string>();
  const reads = [...session.subscriptions.values()].flatMap((one) => streamsOf(one, shards.streams, warnings));
  const all = [...new Set(reads.map(({ stream }) => stream))];
  const streams = all.filter(({ name }) => name === (options.stream ?? name));
  const names = all.map(({ name }) => name).join(', ') || 'none';
  if (streams.length === 0 ? options.stream !== undefined : streams.length > 1 && start.kind === 'offset')
    return refuse('invalid-start', `name one of the streams that the client reads (${names})`);
  const ranges: UnreadRange[] = [];
  const filters = new Set<string>();
  for (const { shard, name, sinceMs = 0 } of streams) {
    let first = start.kind === 'offset' ? start.offset : 0;
    if (start.kind === 'time') first = await storage.offsetAtTime(at(shards.ids, shard), start.timestampMs);
    const { logStart, end } = await storage.describeShard(at(shards.ids, shard));
    if (start.kind === 'offset' && first > end)
      return refuse('invalid-start', `the stream ${name} ends at offset ${end}`);
    if (start.kind === 'time' && first <= logStart) first = 0; // the time may also cover deleted messages
    if (start.kind === 'time' && start.timestampMs < sinceMs)
      warnings.add(`The stream ${name} was added or changed after that time, so it may lack messages.`);
    let offset: number = end;
    for (const { filter, since } of reads.filter(({ stream }) => stream.shard === shard)) {
      const began = Math.max(since.get(shard) ?? 0, session.beginnings[shard] ?? 0);
      const quoted = JSON.stringify(filter);
      if (logStart > Math.max(first, began)) warnings.add(`The stream ${name} has deleted its older messages.`);
      // Version 0.2.0 recorded no start. A session that predates the stream has normally subscribed before it.
      if (!since.has(shard) && shard < session.beginnings.length)
        warnings.add(`${quoted} has no recorded start, so it may get messages from before it was subscribed.`);
      else if (began > first) warnings.add(`${quoted} is rewound only to the start of the subscription.`);
      offset = Math.min(offset, Math.max(first, began, logStart));
      filters.add(filter);
    }
    if (offset < end) ranges.push({ shard, offset, to: end });
  }
  const { omitted, ...count } = await countMessages(session, ranges, deps.services.deps);
  const busy = refuse('busy', `${client} is connecting or moving to another node: try again`);
  if (session.state === 'ended') return busy; // it lost its subscriptions during the count
  const leftOut = omitted === 0 ? [] : [`Messages left out because of QoS 0, expiry or the access rules: ${omitted}.`];
  const report = { ...count, filters: [...filters], warnings: [...leftOut, ...warnings] };
  if (options.dryRun) return { outcome: 'dry-run', ...report };
  if (count.messages === 0 && count.isCountComplete) return { outcome: 'unchanged', ...report };
  if ((await rewindSession(session, ranges, deps)) === 'busy') return busy;
  reached.events.add('rewound', { client: id, user: session.username, reason: `rewound to ${options.from}` });
  return { outcome: 'rewound', ...report };
}

/** Returns the streams in which a subscription can be rewound, and adds a warning for what cannot. */
function streamsOf({ record, target }: ActiveSubscription, streams: StreamShards, warnings: Set<string>) {
  const { topicFilter: filter, since, qos } = record;
  const quoted = JSON.stringify(filter);
  if (target.kind === 'shared' || target.kind === 'replay' || qos === 0) {
    const why = qos === 0 ? 'nothing is queued at QoS 0' : `a ${target.kind} subscription has its own cursor`;
    warnings.add(`${quoted} is not rewound: ${why}.`);
    return [];
  }
  const overlapping = streams.overlapping(target.filter);
  const advice = `To store them from now on, add ${JSON.stringify(`NAME ${quoteTopic(target.filter)}`)}`;
  if (overlapping.length === 0)
    warnings.add(`${quoted} is not rewound: no stream stores its topics. ${advice} to mqtt.topics.streams.`);
  else if (streams.covering(target.filter) === undefined)
    warnings.add(`${quoted} also matches topics without a stream. To store them, extend mqtt.topics.streams.`);
  return overlapping.map((stream) => ({ filter, since, stream }));
}

/** Counts the messages that the client would receive, and the matching ones that it would not. */
async function countMessages(session: Session, ranges: readonly UnreadRange[], deps: SessionServicesDeps) {
  const { clock, messages, rights } = deps;
  const identity = session.link?.port ?? { ...OFFLINE_CLIENT, clientId: session.clientId, username: session.username };
  const count = { messages: 0, omitted: 0 };
  const untilMs = clock.now() + COUNT_MS_MAX;
  for (const { shard, offset: first, to } of ranges)
    for (let from = first; from < to; await nextTurn(clock)) {
      if (clock.now() >= untilMs) return { ...count, isCountComplete: false };
      const page = await messages.reader.read(shard, { from, maxRecords: PAGE_RECORDS, consumer: 'rewind' });
      for (const { offset, message } of page.messages) {
        if (offset >= to || !session.grantFor(message, { shard, offset }, messages.index)?.qos) continue;
        const isQueued = message.qos > 0 && !message.isExpiredAt(clock.wallTime());
        count[isQueued && rights.mayRead(identity, message.topicName) === 'allow' ? 'messages' : 'omitted']++;
      }
      from = page.next;
    }
  return { ...count, isCountComplete: true };
}
