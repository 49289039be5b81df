// Rewinds a client on an operator's request: finds the start in each stream, counts the messages from there, and hands
// the positions to session-lifecycle/session-rewind.ts.

import { at } from '@robustmq/stdx/at';
import { nextTurn } from '@robustmq/stdx/pause';
import { formatTime, type StartPoint } from '@robustmq/stdx/time-parser';
import { isBridge } from '../access/bridge-client-id.js';
import { OFFLINE_CLIENT } from '../access/permission-recheck.js';
import type { StoredAt } from '../log/message-position.js';
import type { Stream } from '../log/stream-shards.js';
import { MqttError } from '../protocol/errors.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { covers } from '../protocol/topic-filter.js';
import { TopicTrie } from '../routing/topic-trie.js';
import type { ActiveSubscription, Session } from '../session/session.js';
import type { SessionServicesDeps } from '../session-lifecycle/session-component-wiring.js';
import { rewindSession, type SessionRewindDeps } from '../session-lifecycle/session-rewind.js';
import type {
  RewindOptions,
  RewindRefusal,
  RewindReport,
  RewindResult,
  RewoundStream,
  RewoundSubscription,
} from './rewind-types.js';

/** Counting stops at either limit. The time limit keeps the response within the timeout of a query between nodes. */
const COUNT_MAX = { ms: 700, records: 1_000_000 } as const;
/** Records per event-loop iteration. Decoding and matching them takes about a millisecond. */
const PAGE_RECORDS = 1024;

/** The requested start in one stream, and the stream's bounds. */
interface StreamRange {
  readonly stream: Stream;
  readonly requested: number;
  readonly logStart: number;
  readonly end: number;
  readonly activeSinceMs: number | undefined;
}

/** A subscription, with its effective start by message shard and its running count. */
interface Planned extends ActiveSubscription {
  readonly streams: readonly Stream[];
  readonly starts: Map<number, RewoundStream>;
  messages: number;
  firstMessageMs: number | undefined;
}

type Counts = Pick<RewindReport, 'messages' | 'omitted' | 'isCountComplete'>;

/** See EngineQueries.rewindClient(). */
export async function rewindClient(
  clientId: string,
  options: RewindOptions,
  deps: SessionRewindDeps,
): Promise<RewindResult> {
  const { registry, services } = deps;
  const { shards, reached } = services.deps;
  checkStart(options.from);
  const client = `client ${JSON.stringify(clientId)}`;
  const session = registry.get(clientId);
  if (session === undefined) return refuse('unknown', `${client} has no session`);
  if (isBridge(clientId)) return refuse('bridge', `${client} is a bridge, which cannot be rewound`);
  if (session.durable === undefined || session.expirySeconds === 0)
    return refuse('not-persistent', `${client} has no persistent session: its session ends with its connection`);
  const isSelected = ({ name }: Stream) => (options.stream ?? name) === name;
  const plan = Array.from(session.subscriptions.values(), (subscription): Planned => {
    const streams = shards.streams.overlapping(subscription.target.filter);
    return { ...subscription, streams, starts: new Map(), messages: 0, firstMessageMs: undefined };
  });
  const rewound = plan.filter((planned) => whySkipped(planned) === undefined);
  const streams = [...new Set(rewound.flatMap((planned) => planned.streams))];
  const ranges = await Promise.all(streams.filter(isSelected).map((one) => rangeOf(one, options.from, services.deps)));
  const invalid = whyInvalid(options, streams, ranges);
  if (invalid !== undefined) return refuse('invalid-start', invalid);
  const from = ranges.flatMap((range) => planStream(range, rewound, session));
  const counts = await countMessages({ session, rewound, from, ranges }, services.deps);
  const report = { wasConnected: session.link !== undefined, ...counts, subscriptions: plan.map(reportOf) };
  if (options.dryRun) return { outcome: 'dry-run', ...report };
  if (from.length === 0) return { outcome: 'unchanged', ...report };
  if ((await rewindSession(session, from, deps)) === 'busy')
    return refuse('busy', `${client} is connecting or moving to another node: try again`);
  const amount = `${counts.isCountComplete ? '' : 'at least '}${counts.messages}`;
  const reason = `rewound to ${describe(options.from)}; messages to deliver: ${amount}`;
  reached.events.add('rewound', { client: clientId, user: session.username, reason });
  return { outcome: 'rewound', ...report };
}

function refuse(reason: RewindRefusal['reason'], message: string): RewindRefusal {
  return { outcome: 'refused', reason, message };
}

/** A caller without type checks must not get `earliest` for a start that is not understood. */
function checkStart(from: StartPoint | undefined): void {
  const number = from?.kind === 'time' ? from.timestampMs : from?.kind === 'offset' ? from.offset : Number.NaN;
  const isValid = Number.isSafeInteger(number) && number >= 0 && (from?.kind !== 'time' || number <= 8e15);
  if (isValid || from?.kind === 'earliest') return;
  throw new MqttError(
    'INVALID_OPTION',
    "from must be { kind: 'earliest' }, { kind: 'time', timestampMs } or { kind: 'offset', offset }, with a whole number",
  );
}

function describe(from: StartPoint): string {
  if (from.kind === 'time') return formatTime(from.timestampMs, 'UTC');
  return from.kind === 'offset' ? `offset-${from.offset}` : from.kind;
}

function whySkipped({ record, target, streams }: Planned): RewoundSubscription['skipped'] {
  if (target.kind === 'shared' || target.kind === 'replay') return target.kind;
  if (record.qos === 0) return 'qos0';
  return streams.length === 0 ? 'no-stream' : undefined;
}

async function rangeOf(stream: Stream, from: StartPoint, deps: SessionServicesDeps): Promise<StreamRange> {
  const id = at(deps.shards.ids, stream.shard);
  const offset = from.kind === 'time' ? await deps.storage.offsetAtTime(id, from.timestampMs) : 0;
  const { logStart, end } = await deps.storage.describeShard(id);
  // A time at or before the oldest stored message also asks for the deleted ones.
  const requested = from.kind === 'offset' ? from.offset : offset > logStart ? offset : 0;
  const isNewer = from.kind === 'time' && from.timestampMs < (stream.sinceMs ?? 0);
  return { stream, requested, logStart, end, activeSinceMs: isNewer ? stream.sinceMs : undefined };
}

function whyInvalid(
  { from, stream }: RewindOptions,
  streams: readonly Stream[],
  [first, second]: readonly StreamRange[],
): string | undefined {
  const names = streams.map(({ name }) => name).join(', ') || 'none';
  if (first === undefined)
    return stream === undefined
      ? undefined
      : `the client reads no stream ${JSON.stringify(stream)} (it reads: ${names})`;
  if (from.kind !== 'offset') return undefined;
  if (second !== undefined) return `an offset belongs to one stream, and the client reads several (${names}): name one`;
  if (from.offset <= first.end) return undefined;
  return `offset ${from.offset} is beyond the end of stream ${first.stream.name}, which is at offset ${first.end}`;
}

/** Sets each subscription's start in a stream. Returns the lowest of them, unless it is at the end of the stream. */
function planStream(range: StreamRange, rewound: readonly Planned[], { beginnings }: Session): StoredAt[] {
  const { stream, requested, logStart, end, activeSinceMs } = range;
  const { shard, name } = stream;
  let lowest = end;
  for (const { record, streams, starts } of rewound) {
    if (!streams.includes(stream)) continue;
    const began = Math.max(record.since.get(shard) ?? 0, beginnings[shard] ?? 0);
    const offset = Math.max(requested, began, logStart);
    const limitedBy = offset === requested ? undefined : offset === began ? 'subscription' : 'retention';
    // If the stream is newer than the session, the subscription normally predates the stream too.
    const isStartAssumed = !record.since.has(shard) && shard < beginnings.length;
    starts.set(shard, { name, offset, limitedBy, isStartAssumed, activeSinceMs });
    lowest = Math.min(lowest, offset);
  }
  return lowest < end ? [{ shard, offset: lowest }] : [];
}

interface CountRequest {
  readonly session: Session;
  readonly rewound: readonly Planned[];
  readonly from: readonly StoredAt[];
  readonly ranges: readonly StreamRange[];
}

/** Counts the messages that the client would receive, in total and for each subscription. Holds one page at a time. */
async function countMessages(request: CountRequest, { clock, messages, rights }: SessionServicesDeps): Promise<Counts> {
  const { session, rewound, from, ranges } = request;
  const { clientId, username } = session;
  const identity = session.link?.port ?? { ...OFFLINE_CLIENT, clientId, username };
  const filters = new TopicTrie<Planned>();
  for (const planned of rewound) filters.set(planned.target.filter, planned);
  const counts = { messages: 0, omitted: { expired: 0, qos0: 0, denied: 0 } };
  const count = (message: OutgoingMessage, { shard, offset }: StoredAt): void => {
    const found: Planned[] = [];
    filters.collect(message.topicName, found);
    const matching = found.filter(
      ({ starts, record }) =>
        offset >= (starts.get(shard)?.offset ?? offset + 1) && !(record.noLocal && message.publisherId === clientId),
    );
    if (matching.length === 0) return;
    if (message.qos === 0) counts.omitted.qos0++;
    else if (message.isExpiredAt(clock.wallTime())) counts.omitted.expired++;
    else if (rights.mayRead(identity, message.topicName) !== 'allow') counts.omitted.denied++;
    else {
      counts.messages++;
      for (const planned of matching) {
        planned.messages++;
        planned.firstMessageMs = Math.min(planned.firstMessageMs ?? message.publishedAtMs, message.publishedAtMs);
      }
    }
  };
  const untilMs = clock.now() + COUNT_MAX.ms;
  let records = 0;
  for (const { stream, end } of ranges) {
    const { shard } = stream;
    for (let next = from.find((start) => start.shard === shard)?.offset ?? end; next < end; await nextTurn(clock)) {
      if (records >= COUNT_MAX.records || clock.now() >= untilMs) return { ...counts, isCountComplete: false };
      const page = await messages.reader.read(shard, { from: next, maxRecords: PAGE_RECORDS, consumer: 'rewind' });
      for (const { offset, message } of page.messages) if (offset < end) count(message, { shard, offset });
      records += page.messages.length;
      next = page.next;
    }
  }
  return { ...counts, isCountComplete: true };
}

function reportOf(planned: Planned): RewoundSubscription {
  const { record, target, streams, starts, messages, firstMessageMs } = planned;
  const skipped = whySkipped(planned);
  const isCovered = streams.some(({ shard, topicFilter }) => starts.has(shard) && covers(topicFilter, target.filter));
  const isPartial = skipped === undefined && !isCovered;
  return {
    topicFilter: record.topicFilter,
    skipped,
    isPartial,
    streams: [...starts.values()],
    messages,
    firstMessageMs,
  };
}
