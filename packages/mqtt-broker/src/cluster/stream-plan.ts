// The streams in effect, and the steps by which running brokers change them. The plan is one metadata key:
//
//   mqtt/<tenant>/streams    {"step":7,"active":{"streams":[…],"storages":[…]},"change":{"stage":"prepare","to":{…}}}
//
// Brokers route by the plan, not by their own configuration. Each broker reports in its list entry which streams it is
// configured with, and which step it has completed. Any broker writes the next step, by compare-and-swap.
//
// Invariants:
//   - A change begins only if all listed brokers are configured with the same streams.
//   - No broker appends to a new shard before all brokers read it, and no stream loses a topic before the bridges have
//     stopped relying on it. The stage `prepare` ensures both.
//   - A stream is `active` only after all brokers append to it. The stage `switch` ensures that.
//   - A change can be cancelled during `prepare`. After that it runs to completion.
//   - A stream that ends, or changes its filter, is appended to `former`, so that replays can finish it.
//   - A change that moves topics ends a period, so that sessions read the older shards first. Brokers hold the
//     messages of those topics during `switch`, so the log ends at its completion separate the old routing from the new.

import { createHash } from 'node:crypto';
import { list, object, text, wholeNumber } from '../sessions/state/json-field-validators.js';
import { type MessageShards, type StreamRouting, type StreamSet, writtenBy } from '../storage/log/message-shards.js';
import type { PeriodEnds } from '../storage/log/routing-periods.js';
import { type ResolvedStreamPolicy, resolveStreamPolicies } from '../storage/log/stream-config-parser.js';
import { labelOf } from '../storage/log/stream-shard-assignment.js';
import { type ActiveStream, type FormerStream, holderOf } from '../storage/log/stream-shards.js';
import type { StreamReport } from './broker-list.js';

export interface StreamPlan extends StreamRouting {
  /** Increases with every write. */
  readonly step: number;
  /** The storage rules of the last broker that started without peers, in one text. Undefined if it had none. */
  readonly rules?: string | undefined;
}

/** The plan while the key does not exist. */
export const NO_STREAMS: StreamPlan = { step: 0, active: { streams: [], storages: [] }, former: [], changedMs: 0 };
const FORMER_MAX = 256;
/** A period whose ends withEnds() has yet to set. */
const JUST_ENDED: PeriodEnds = [];

export const planKey = (tenant: string): string => `mqtt/${tenant}/streams`;

/** Returns a text that is equal for streams with equal settings. */
export const settingsOf = ({ name, topicFilter, retentionMs, retentionBytes, store }: ResolvedStreamPolicy): string =>
  JSON.stringify([name, topicFilter, retentionMs, retentionBytes, store]);

export function digestOf({ streams, storages }: StreamSet): string {
  const settings = JSON.stringify([streams.map(settingsOf), storages]);
  return streams.length + storages.length === 0 ? '' : createHash('sha256').update(settings).digest('base64url');
}

const identity = (stream: ResolvedStreamPolicy): string => `${labelOf(holderOf(stream))} ${stream.topicFilter}`;

const withPeriodEnded = ({ periods = [] }: StreamPlan): PeriodEnds[] => [...periods, JUST_ENDED].slice(-FORMER_MAX);

/** Returns whether some topic may have different streams under the two sets. */
export const movesTopics = (from: StreamSet, to: StreamSet): boolean =>
  from.streams.map(identity).join('\0') !== to.streams.map(identity).join('\0');

/**
 * Returns the plan in which these streams are active. A stream whose shard and filter are unchanged keeps its time.
 * withEnds() must complete the result.
 */
function activated(plan: StreamPlan, set: StreamSet, changedMs: number, sinceMs?: number): StreamPlan {
  const streams = set.streams.map((stream) => {
    const before = plan.active.streams.find((one) => identity(one) === identity(stream));
    return { ...stream, sinceMs: before === undefined ? sinceMs : before.sinceMs };
  });
  const ended = [...new Set([...plan.active.streams, ...writtenBy(plan).streams])]
    .filter((stream) => !streams.some((one) => identity(one) === identity(stream)))
    .map((one) => ({ label: labelOf(holderOf(one)), topicFilter: one.topicFilter, end: Number.POSITIVE_INFINITY }));
  const former = [...plan.former, ...ended].slice(-FORMER_MAX);
  const isMoved = movesTopics(plan.active, set) || ended.length > 0;
  const periods = isMoved ? withPeriodEnded(plan) : plan.periods;
  return { ...plan, step: plan.step + 1, change: undefined, active: { ...set, streams }, former, periods, changedMs };
}

/** Sets the end offsets of the streams and the period that have just ended. `shards` must know the current log ends. */
export function withEnds(plan: StreamPlan, shards: MessageShards): StreamPlan {
  const former = shards.located(plan.former).map(({ shard: _, ...stream }) => stream);
  if (plan.periods?.at(-1) !== JUST_ENDED) return { ...plan, former };
  const ended = shards.located(plan.former.filter(({ end }) => end === Number.POSITIVE_INFINITY));
  const last = [...shards.trimmed, ...ended.map(({ shard }) => shard)].map((shard) => ({
    shard,
    offset: Number.POSITIVE_INFINITY,
  }));
  // Volatile storage may have lost the offsets of earlier periods too.
  const limited = (ends: PeriodEnds) =>
    ends
      .map(({ shard, offset }) => ({ shard, offset: Math.min(offset, shards.ends[shard] ?? 0) }))
      .filter(({ offset }) => offset > 0);
  return {
    ...plan,
    former,
    periods: [...plan.periods.slice(0, -1), last].map(limited).filter(({ length }) => length > 0),
  };
}

/** Returns the plan in which the wanted streams that have shards are active. That is `stored` if nothing differs. */
export function ownPlan(stored: StreamPlan, wanted: StreamSet, shards: MessageShards, nowMs: number): StreamPlan {
  const own = shards.opened(wanted);
  const rules = shards.rules.text;
  if (stored.change === undefined && digestOf(stored.active) === digestOf(own) && stored.rules === rules) return stored;
  // Without a plan, it is unknown since when a slot with messages has been in use.
  const isOlder = stored === NO_STREAMS && shards.ends.some((end, n) => n >= shards.spread && end !== shards.starts[n]);
  const plan = activated(stored, own, nowMs, isOlder ? undefined : nowMs);
  return withEnds(stored.rules === rules ? plan : { ...plan, rules, periods: withPeriodEnded(stored) }, shards);
}

/** The report of each listed broker. */
export type Reports = readonly (StreamReport | undefined)[];

/** Returns the next step, or undefined if none is due. `wanted` is the configuration of the calling broker. */
export function nextStep(plan: StreamPlan, wanted: StreamSet, reports: Reports, nowMs: number): StreamPlan | undefined {
  const { active, change } = plan;
  const step = plan.step + 1;
  const target = digestOf(change?.to ?? wanted);
  const isWantedByAll = reports.every((report) => report?.wanted === target);
  if (change === undefined) {
    const isDue = isWantedByAll && target !== digestOf(active) && plan.raise === undefined;
    return isDue ? { ...plan, step, change: { stage: 'prepare', to: wanted } } : undefined;
  }
  if (change.stage === 'prepare' && !isWantedByAll) return { ...plan, step, change: undefined };
  if (!reports.every((report) => report?.step === plan.step)) return undefined;
  if (change.stage === 'prepare') return { ...plan, step, change: { ...change, stage: 'switch' } };
  return activated(plan, change.to, nowMs, nowMs);
}

/** Errors: TypeError, SyntaxError, INVALID_OPTION. */
export function decodePlan(bytes: Buffer | undefined): StreamPlan {
  if (bytes === undefined) return NO_STREAMS;
  const fields = object(JSON.parse(bytes.toString('utf8')), 'stream plan');
  const { publisherShards, raise } = fields;
  const change = fields['change'] === undefined ? undefined : object(fields['change'], 'change');
  return {
    step: wholeNumber(fields['step'], 'step'),
    active: decodeSet(fields['active']),
    change: change && { stage: change['stage'] === 'switch' ? 'switch' : 'prepare', to: decodeSet(change['to']) },
    former: list(fields['former'] ?? [], 'former') as readonly FormerStream[], // only compared, and bounded by located()
    periods: fields['periods'] === undefined ? undefined : list(fields['periods'], 'periods').map(decodePeriod),
    rules: fields['rules'] === undefined ? undefined : text(fields['rules'], 'rules'),
    changedMs: wholeNumber(fields['changedMs'] ?? 0, 'changedMs'),
    publisherShards: publisherShards === undefined ? undefined : wholeNumber(publisherShards, 'publisherShards'),
    raise: raise === undefined ? undefined : decodeRaise(raise),
  };
}

const decodePeriod = (written: unknown): PeriodEnds =>
  list(written, 'a period').map((end) => {
    const { shard, offset } = object(end, 'the end of a period');
    return { shard: wholeNumber(shard, 'shard'), offset: wholeNumber(offset, 'offset') };
  });

function decodeRaise(written: unknown): StreamPlan['raise'] {
  const { stage, to } = object(written, 'raise');
  return { stage: stage === 'pause' || stage === 'drain' ? stage : 'prepare', to: wholeNumber(to, 'to') };
}

function decodeSet(written: unknown): StreamSet {
  const { streams, storages } = object(written, 'set of streams');
  const given = list(streams, 'streams') as readonly ActiveStream[]; // validated by resolveStreamPolicies()
  return {
    streams: resolveStreamPolicies(given).map((policy, n) => ({ ...policy, sinceMs: given[n]?.sinceMs })),
    storages: list(storages, 'storages').map((name) => text(name, 'a storage')),
  };
}
