// Decides what an import stores and where, without writing anything. A dry run ends here; write-import.ts continues.
//
// Message shard 0 receives, in this order: the records that queues share (queue-layout.ts), then the queues that are
// stored separately. Each session record lists its own offsets (sessions/state/imported-queue.ts).

import { at } from '@robustmq/stdx/at';
import { clientKind } from '../../access/client-kinds.js';
import type { ResolvedEngineOptions } from '../../engine/contract/engine-options.js';
import { MqttError } from '../../protocol/errors.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import type { ImportedRange } from '../../sessions/state/imported-queue.js';
import { shardConfig } from '../../storage/log/message-shards.js';
import { type Finding, Findings } from './findings.js';
import type { ImportSource } from './import-source.js';
import { QueueLayout } from './queue-layout.js';
import { type SelectedSession, type SelectionDeps, selectSessions } from './select-sessions.js';
import type { QueueEntry } from './session-queue.js';
import { SourceMessages } from './source-messages.js';

/** Bounds a session record. A more scattered queue is stored separately, as a single range. */
export const RANGES_MAX = 1024;
/**
 * Each range costs a read. A queue is therefore also stored separately if it has at least `ranges` ranges, and their
 * average size is at most `rangeBytes`.
 */
const SCATTERED = { ranges: 8, rangeBytes: 256 } as const;

export interface ImportReport {
  readonly sessions: number;
  readonly subscriptions: number;
  /** Counted once per session. Includes unacknowledged messages. */
  readonly queued: number;
  /** Unfinished QoS 1 and 2 handshakes in both directions. */
  readonly inflight: number;
  readonly retained: number;
  readonly changed: readonly Finding[];
  readonly skipped: readonly Finding[];
}

export interface ImportPlan extends SelectionDeps {
  readonly report: ImportReport;
  readonly layout: QueueLayout;
  /** The first offset of each separately stored queue by client id, in session order. */
  readonly separate: ReadonlyMap<string, number>;
  /** The offset after all queued messages. */
  readonly end: number;
  /** The numbers of the messages to retain. */
  readonly retained: readonly number[];
}

export interface PlanOptions extends Pick<SelectionDeps, 'engine' | 'bridges' | 'nowMs'> {
  readonly packetBytesMax: number;
}

/** Errors: INVALID_OPTION if retention would delete imported messages, and those of the source. */
export function createPlan(source: ImportSource, { engine, bridges, nowMs, packetBytesMax }: PlanOptions): ImportPlan {
  const topics = { bytesMax: engine.topicBytesMax, levelsMax: engine.topicLevelsMax };
  const messages = new SourceMessages(source, { topics, packetBytesMax }, nowMs);
  const deps = { source, messages, engine, bridges, nowMs };
  const separate = new Map<string, number>();
  const sharedQueues = function* () {
    for (const { clientId, entries } of selectSessions(deps)) if (!separate.has(clientId)) yield entries;
  };
  let layout = new QueueLayout(source.messageCount, sharedQueues());
  const changed = new Findings();
  const skipped = new Findings();
  const counts = { sessions: 0, subscriptions: 0, queued: 0, inflight: 0 };
  const inbound: number[] = [];
  let separateRecords = 0;
  let bytes = 0;
  for (const session of selectSessions(deps, skipped)) {
    const { clientId, entries } = session;
    counts.sessions++;
    counts.subscriptions += session.subscriptions.length;
    counts.queued += entries.length;
    counts.inflight += entries.filter(({ packetId }) => packetId !== undefined).length;
    counts.inflight += session.released.length + session.inbound.size;
    for (const message of session.inbound.values()) if (message !== undefined) inbound.push(message);
    noteChanges(session, deps, changed);
    const { length: ranges } = rangesOf(entries, layout.offsetsOf(entries));
    const queueBytes = entries.reduce((total, { message }) => total + messages.bytes(message), 0);
    const isScattered = ranges >= SCATTERED.ranges && queueBytes <= ranges * SCATTERED.rangeBytes;
    if (ranges <= RANGES_MAX && !isScattered) continue;
    separate.set(clientId, separateRecords);
    separateRecords += entries.length;
    bytes += queueBytes;
  }
  // Rebuild the layout without the separate queues. This cannot add ranges to the remaining queues, so they need no
  // second check.
  if (separate.size > 0) layout = new QueueLayout(source.messageCount, sharedQueues());
  for (const [clientId, offset] of separate) separate.set(clientId, layout.size + offset);
  for (const { message } of layout.records()) bytes += messages.bytes(message);
  checkRetention(bytes, engine);
  const retained = selectRetained(deps, inbound, skipped);
  const report = { ...counts, retained: retained.length, changed: changed.all, skipped: skipped.all };
  return {
    source,
    messages,
    engine,
    bridges,
    nowMs,
    report,
    layout,
    separate,
    end: layout.size + separateRecords,
    retained,
  };
}

/** Joins adjacent offsets that have the same subscription identifiers. */
export function rangesOf(entries: readonly QueueEntry[], offsets: readonly number[]): ImportedRange[] {
  const ranges: [number, number, ...number[]][] = [];
  for (const [i, { identifiers }] of entries.entries()) {
    const offset = at(offsets, i);
    const last = ranges.at(-1);
    const isAdjacent = last?.[1] === offset && last.length === 2 + identifiers.length;
    if (isAdjacent && identifiers.every((identifier, n) => identifier === last[2 + n])) last[1]++;
    else ranges.push([offset, offset + 1, ...identifiers]);
  }
  return ranges;
}

/** The number of topics of a queue that are compared with its subscriptions. Each costs a read of the source. */
const TOPICS_SAMPLED = 16;

function noteChanges(session: SelectedSession, { source, engine }: SelectionDeps, changed: Findings): void {
  const { clientId, entries, subscriptions, isShortened } = session;
  const limit = `${engine.sessionExpirySecondsMax} seconds (mqtt.limits.session_expiry_max)`;
  if (isShortened) changed.add('session', `the time offline is limited to ${limit}`, clientId);
  if (clientKind(clientId).name === 'bridge') return;
  const step = Math.ceil(entries.length / TOPICS_SAMPLED);
  const hasUnmatched = entries.some(({ message }, i) => {
    if (i % step !== 0) return false;
    const { topicName } = source.message(message);
    return !subscriptions.some(({ topicFilter }) => topicMatches(topicFilter, topicName));
  });
  const why = 'the queue of a shared or removed subscription is imported, but new messages need a new SUBSCRIBE';
  if (hasUnmatched) changed.add('session', why, clientId);
}

function checkRetention(bytes: number, engine: ResolvedEngineOptions): void {
  const { retentionBytes = Number.POSITIVE_INFINITY } = shardConfig(engine, engine.messageShards ?? 1);
  if (bytes <= retentionBytes) return;
  throw new MqttError(
    'INVALID_OPTION',
    `the queued messages take ${bytes} bytes, and retention would delete all but ${retentionBytes}: raise journal.retention_size or journal.retention_total_size`,
  );
}

/** `inbound` messages are published by the import, so they replace or remove the retained message of their topic. */
function selectRetained(deps: SelectionDeps, inbound: readonly number[], skipped: Findings): number[] {
  const { source, messages, engine } = deps;
  const published = inbound.filter((number) => source.message(number).retain).sort((one, other) => one - other);
  const newest = new Map(published.map((number) => [source.message(number).topicName, number]));
  const selected: number[] = [];
  let bytes = 0;
  const select = (number: number, topicName: string) => {
    let problem = topicName.startsWith('$SYS/') ? 'a $SYS topic of the other broker' : messages.problem(number);
    if (selected.length >= engine.retainedMessagesMax) problem ??= 'over the limit (mqtt.limits.max_retained_messages)';
    if (bytes + messages.bytes(number) > engine.retainedBytesMax)
      problem ??= 'over the limit (mqtt.limits.max_retained_size)';
    if (problem !== undefined) return skipped.add('retained message', problem, topicName);
    selected.push(number);
    bytes += messages.bytes(number);
  };
  for (const number of source.retained()) {
    const { topicName } = source.message(number);
    if (!newest.has(topicName)) select(number, topicName);
  }
  for (const [topicName, number] of newest) if (source.message(number).payload().length > 0) select(number, topicName);
  return selected;
}
