// Rewinds a client on an operator's request: finds the start in each stream, counts the messages from there,
// disconnects the client, and stores the intent that engine/session-lifecycle/session-rewinder.ts applies.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { parseTime } from '@robustmq/stdx/time-parser';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { clientKind } from '../../access/client-kinds.js';
import { type CurrentPermissions, identityOf } from '../../access/policy-permissions.js';
import type { MetadataWriteTimeout } from '../../engine/session-lifecycle/metadata-write-timeout.js';
import { isOver, type SessionLifecycle } from '../../engine/session-lifecycle/session-lifecycle.js';
import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import type { SessionRewinder } from '../../engine/session-lifecycle/session-rewinder.js';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import { expiryNow } from '../../protocol/outgoing-message.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import type { ActiveSubscription, FilterIndex, Session } from '../../sessions/state/session.js';
import { isFenced } from '../../sessions/state/session-record-writer.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import type { Stream, StreamShards } from '../../storage/log/stream-shards.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';

interface RewindDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly shards: MessageShards;
  readonly storage: ShardStorage;
  readonly events: LimitViolationReporter['events'];
  readonly permissions: CurrentPermissions;
  readonly reader: CachedPageReader;
  readonly index: FilterIndex;
  readonly registry: SessionRegistry;
  readonly lifecycle: SessionLifecycle;
  readonly rewinder: SessionRewinder;
  readonly writeTimeout: MetadataWriteTimeout;
}

export interface RewindOptions {
  /** The start, in UTC unless it names an offset: `14:00`, `2h`, `2026-11-24T18:00:00Z`, `earliest`, `offset-4711`. */
  readonly from: string;
  /**
   * Rewinds only the stream with this name. Required for an offset if the client reads several streams. Default: all.
   */
  readonly stream?: string | undefined;
  /** Reports what the rewind would do, and changes nothing. Default false. */
  readonly dryRun?: boolean | undefined;
}

export interface RewindReport {
  /** `unchanged`: there is no message to deliver, so even a real run does not disconnect the client. */
  readonly outcome: 'rewound' | 'dry-run' | 'unchanged';
  /** The messages from the start on, including those still queued. A lower bound if the count is incomplete. */
  readonly messages: number;
  readonly isCountComplete: boolean;
  /** The subscriptions that can be rewound. */
  readonly filters: string[];
  /** Sentences that explain what is left out. */
  readonly warnings: string[];
}

export interface RewindRefusal {
  readonly outcome: 'refused';
  /** `unknown`: a peer may have the session. `busy`: it is migrating or its client is connecting, so try again. */
  readonly reason: 'unknown' | 'not-persistent' | 'bridge' | 'busy' | 'invalid-start';
  readonly message: string;
}

export type RewindResult = RewindReport | RewindRefusal;

const refuse = (reason: RewindRefusal['reason'], message: string): RewindRefusal => ({
  outcome: 'refused',
  reason,
  message,
});

/** These keep the response within the timeout of a query between nodes. */
const COUNT_MS_MAX = 700;
const APPLY_MS_MAX = 200;
/** A full page takes about a millisecond to match. Pages start small, because S3 may need one request per record. */
const PAGE_RECORDS = { first: 16, max: 1024 };
const WITHOUT_WILL = { kind: 'disconnect', keepsWill: false, sessionExpirySeconds: undefined } as const;

/** See EngineQueries.rewindClient(). */
export async function rewindClient(id: string, options: RewindOptions, deps: RewindDeps): Promise<RewindResult> {
  const { clock, shards, storage, events } = deps;
  const start = parseTime(String(options.from), { nowMs: clock.wallTime(), timeZone: 'UTC' });
  if (start.kind === 'invalid') return refuse('invalid-start', start.why);
  const client = `client ${JSON.stringify(id)}`;
  const session = deps.registry.get(id);
  if (session === undefined) return refuse('unknown', `${client} has no session`);
  if (!clientKind(id).canBeRewound) return refuse('bridge', `${client} is a bridge, which cannot be rewound`);
  if (session.durable === undefined || session.expirySeconds === 0)
    return refuse('not-persistent', `${client} has no persistent session: its session ends with its connection`);
  const warnings = new Set<string>();
  const all = [...session.subscriptions.values()].flatMap((one) => streamsOf(one, shards.streams, warnings));
  const isChosen = ({ name, isFormer }: RewindableStream) =>
    options.stream === undefined ? !isFormer || start.kind !== 'offset' : name === options.stream;
  const reads = all.filter(({ stream }) => isChosen(stream));
  const streams = new Map(reads.map(({ stream }) => [stream.shard, stream]));
  const names = [...new Set(all.map(({ stream }) => stream.name))].join(', ') || 'none';
  if (streams.size === 0 ? options.stream !== undefined : streams.size > 1 && start.kind === 'offset')
    return refuse('invalid-start', `name one of the streams that the client reads (${names})`);
  const ranges: UnreadRange[] = [];
  for (const { shard, name, sinceMs, isFormer } of streams.values()) {
    let first = start.kind === 'offset' ? start.offset : 0;
    if (start.kind === 'time') first = await storage.offsetAtTime(at(shards.ids, shard), start.timestampMs);
    const { logStart, end } = await storage.describeShard(at(shards.ids, shard));
    if (start.kind === 'offset' && first > end)
      return refuse('invalid-start', `the stream ${name} ends at offset ${end}`);
    if (isFormer && Math.max(first, logStart) >= end) continue;
    if (start.kind === 'time' && first <= logStart) first = 0; // the time may also cover deleted messages
    if (start.kind === 'time' && start.timestampMs < (sinceMs ?? 0))
      warnings.add(`The stream ${name} was added or changed after that time, so it may lack messages.`);
    let offset: number = end;
    for (const { filter, since } of reads.filter(({ stream }) => stream.shard === shard)) {
      const began = Math.max(since.get(shard) ?? 0, session.beginnings[shard] ?? 0);
      const quoted = JSON.stringify(filter);
      if (logStart > Math.max(first, began)) warnings.add(`The stream ${name} has deleted its older messages.`);
      // Earlier versions recorded no start. None is needed if this version added the stream after the session began.
      if (!since.has(shard) && (sinceMs === undefined || shard < session.beginnings.length))
        warnings.add(`${quoted} has no recorded start, so it may get messages from before it was subscribed.`);
      else if (began > first) warnings.add(`${quoted} is rewound only to the start of the subscription.`);
      offset = Math.min(offset, Math.max(first, began, logStart));
    }
    if (offset < end) ranges.push({ shard, offset, to: end });
    if (offset < end && isFormer) warnings.add(`The former stream ${name} is included, but not in order with others.`);
  }
  const { omitted, ...count } = await countMessages(session, ranges, deps);
  const busy = refuse('busy', `${client} is connecting or moving to another node: try again`);
  if (session.phase === 'ended') return busy; // it lost its subscriptions during the count
  const leftOut = omitted === 0 ? [] : [`Messages left out because of QoS 0, expiry or the access rules: ${omitted}.`];
  const filters = [...new Set(reads.map(({ filter }) => filter))];
  const report = { ...count, filters, warnings: [...leftOut, ...warnings] };
  if (count.messages === 0 && count.isCountComplete) return { outcome: 'unchanged', ...report };
  if (options.dryRun) return { outcome: 'dry-run', ...report };
  if ((await rewindSession(session, ranges, deps)) === 'busy') return busy;
  events.add('rewound', { client: id, user: session.username, reason: `rewound to ${options.from}` });
  return { outcome: 'rewound', ...report };
}

/** Disconnects the client and rewinds it. `busy` means that a CONNECT or a migration came first. Errors: MetaError. */
async function rewindSession(session: Session, from: UnreadRange[], deps: RewindDeps) {
  const { clock, logger, registry, lifecycle, rewinder, writeTimeout } = deps;
  await writeTimeout.untilWritable(); // a disconnected client could not reconnect
  const { clientId, link } = session;
  // The steps are queued for the client lock together, so that the client cannot reconnect between them.
  const detached = link && lifecycle.detach(link, WITHOUT_WILL);
  const stored = registry.withLock(clientId, () => storeIntent(session, from, lifecycle));
  const applied = registry.withLock(clientId, async () => {
    if ((await stored) === 'busy') return;
    await rewinder
      .complete(session)
      .catch((error: unknown) =>
        logger.warn({ clientId, error: errorMessage(error) }, 'a rewind could not be applied; retrying on reconnect'),
      );
  });
  // Clients that are built on libmosquitto reconnect after a closed socket, but not after a DISCONNECT.
  link?.port.disconnect(ReasonCode.administrativeAction, 'operator', 'an operator rewound the session', {
    omitPacket: true,
  });
  return (await Promise.all([stored, detached, waitAtMost(clock, APPLY_MS_MAX, applied)]))[0];
}

async function storeIntent(session: Session, from: readonly UnreadRange[], lifecycle: SessionLifecycle) {
  if (session.phase !== 'offline' || lifecycle.isClosed || isOver(session)) return 'busy';
  const before = session.rewind;
  const pending = new Map(before?.pending);
  for (const { shard, offset } of from) pending.set(shard, Math.min(offset, pending.get(shard) ?? offset));
  session.rewind = { atMs: before?.atMs ?? 0, pending };
  try {
    await lifecycle.saveOffline(session);
  } catch (error) {
    session.rewind = before; // the writer retries with this state
    if (isFenced(error)) return 'busy';
    throw error;
  }
  return 'stored';
}

type RewindableStream = Pick<Stream, 'shard' | 'name' | 'sinceMs'> & { readonly isFormer?: boolean };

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
  const advice = `To store them from now on, set streams.NAME.filter = ${JSON.stringify(target.filter)}`;
  const former = streams
    .formerOf(target.filter)
    .filter(({ shard }) => !overlapping.some((active) => active.shard === shard))
    .map(({ shard, label }) => ({ shard, name: label.replace(/\..*/, ''), sinceMs: 0, isFormer: true }));
  const result = former.length === 0 ? 'is not rewound' : 'is rewound only in former streams';
  if (overlapping.length === 0) warnings.add(`${quoted} ${result}: no stream stores its topics. ${advice}.`);
  else if (streams.covering(target.filter) === undefined)
    warnings.add(`${quoted} also matches topics without a stream. To store them, add or widen a stream.`);
  return [...former, ...overlapping].map((stream: RewindableStream) => ({ filter, since, stream }));
}

/** Counts the messages that the client would receive, and the matching ones that it would not. */
async function countMessages(session: Session, ranges: readonly UnreadRange[], deps: RewindDeps) {
  const { clock, reader, index, permissions } = deps;
  const identity = identityOf(session);
  const count = { messages: 0, omitted: 0 };
  const untilMs = clock.now() + COUNT_MS_MAX;
  for (const { shard, offset: first, to } of ranges)
    for (let from = first; from < to; await nextTurn(clock)) {
      const maxRecords = Math.min(PAGE_RECORDS.first + from - first, PAGE_RECORDS.max);
      const reading = reader.read(shard, { from, maxRecords, consumer: 'rewind' });
      const isLate = (await waitAtMost(clock, Math.max(0, untilMs - clock.now()), reading)) === 'late';
      if (isLate || clock.now() >= untilMs) return { ...count, isCountComplete: false };
      const page = await reading;
      for (const { offset, message } of page.records.between(from, to)) {
        if (!session.grantFor(message, { shard, offset }, index)?.qos) continue;
        const isQueued = message.qos > 0 && !message.isExpiredAt(expiryNow(clock, message));
        count[isQueued && permissions.mayRead(identity, message.topicName) === 'allow' ? 'messages' : 'omitted']++;
      }
      from = page.next;
    }
  return { ...count, isCountComplete: true };
}
