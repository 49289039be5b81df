// Resends the dead letters of a bridge. They are not republished. Instead, the bridge's session subscribes to their
// offset ranges and drains them like the backlog of a retired filter. No other subscriber receives them, and a resend
// survives a restart. The queue record stores the last resent offset, so that each dead letter is resent once.
// One in a range that has expired or has no route is therefore stored again, where a later resend finds it. The ranges
// leave out the expired ones, as far as the record can list them, because their copies could fill the stream.

import type { Clock } from '@robustmq/stdx/clock';
import { deadLetterPrefix, deadlineOf, isInbound } from '../contract/dead-letter-format.js';
import type { OffsetRange, QueueRecords, Resent } from '../contract/queue-metadata-records.js';
import { resumeOffset } from '../contract/stream-checkpoint.js';
import type { StreamEntry } from '../contract/stream-reader-interface.js';
import type { TopicRoutes } from '../contract/topic-routes.js';
import { connectLocal, IGNORED, type LocalBroker, replayFrom, streamsOf, subscribeLocal } from './local-session.js';

export interface DeadLetterResenderDeps {
  readonly broker: LocalBroker;
  readonly clock: Clock;
  readonly records: QueueRecords;
}

export interface ResendCount {
  readonly letters: number;
  /** Dead letters whose topic matches no `out` route. */
  readonly unrouted: number;
  /** Dead letters that are skipped, because their message has expired. */
  readonly expired: number;
  /** Whether counting stopped at the limit. */
  readonly hasMore: boolean;
}

export interface ResendOptions {
  readonly includeExpired?: boolean | undefined;
}

/** Counting is limited because an operator is waiting for the result. */
export const COUNTED_MAX = 10_000;
/** Bounds the queue record. Beyond it, expired dead letters are stored again. */
const SKIPPED_RANGES_MAX = 64;

export class DeadLetterResender {
  /** Whether enqueue() must be called before the next session opens. */
  isRequested = false;
  /** The choice of the latest resend. After a restart, the expired dead letters that remain are skipped. */
  includesExpired = false;
  readonly #name: string;
  readonly #out: TopicRoutes;
  readonly #deps: DeadLetterResenderDeps;

  constructor(name: string, out: TopicRoutes, deps: DeadLetterResenderDeps) {
    this.#name = name;
    this.#out = out;
    this.#deps = deps;
  }

  /** Errors: MetaError, StorageError. */
  preview({ includeExpired = false }: ResendOptions = {}): Promise<ResendCount> {
    return countDeadLetters(this.#name, this.#deps, { out: this.#out, includeExpired });
  }

  /** Errors: MetaError, StorageError. */
  async request({ includeExpired = false }: ResendOptions = {}): Promise<ResendCount> {
    const count = await this.preview({ includeExpired });
    if (count.letters === 0 && !count.hasMore) return count;
    this.isRequested = true;
    this.includesExpired = includeExpired;
    return count;
  }

  /** Errors: those of queueDeadLetters(). */
  async enqueue(): Promise<void> {
    this.isRequested = false;
    try {
      await queueDeadLetters(this.#name, this.#deps, { includeExpired: this.includesExpired });
    } catch (error) {
      this.isRequested = true;
      throw error;
    }
  }
}

/** Counts the outbound dead letters that have not been resent. Errors: MetaError, StorageError. */
export async function countDeadLetters(
  name: string,
  deps: DeadLetterResenderDeps,
  { out, includeExpired = true }: ResendOptions & { readonly out?: TopicRoutes } = {},
): Promise<ResendCount> {
  const count = { letters: 0, unrouted: 0, expired: 0, hasMore: false };
  for await (const letter of pendingDeadLetters(name, deps)) {
    if (isInbound(letter)) continue;
    count.hasMore = count.letters + count.unrouted + count.expired === COUNTED_MAX;
    if (count.hasMore) break;
    const topic = letter.topicName.slice(deadLetterPrefix(name).length);
    if (out !== undefined && out.find(topic) === undefined) count.unrouted++;
    else count[hasExpired(letter, deps.clock) && !includeExpired ? 'expired' : 'letters']++;
  }
  return count;
}

/** Adds the dead letters to the queue, which must have no reader. Errors: UNREACHED, MetaError, StorageError. */
export async function queueDeadLetters(
  name: string,
  deps: DeadLetterResenderDeps,
  { includeExpired = true }: ResendOptions = {},
): Promise<void> {
  const { broker, records, clock } = deps;
  const { fresh, skipped } = await unsent(name, deps);
  const ranges: OffsetRange[] = [];
  for (const range of skipped) {
    // Retention may have deleted its beginning, which a subscription would report as a loss.
    for await (const { position } of lettersIn(range, name, broker)) {
      ranges.push({ ...range, from: position });
      break;
    }
  }
  const kept = includeExpired ? [] : ranges.splice(0);
  let last: StreamEntry | undefined;
  let open: { from: number; until: number } | undefined;
  /** Where the expired dead letters after `last` begin. */
  let expiredFrom: number | undefined;
  for await (const letter of fresh) {
    const { position } = letter;
    if (!includeExpired && hasExpired(letter, clock)) {
      expiredFrom ??= position;
      continue;
    }
    const skips = expiredFrom !== undefined && kept.length < SKIPPED_RANGES_MAX;
    if (skips) kept.push({ from: expiredFrom ?? position, until: position });
    if (skips || open === undefined) {
      open = { from: skips ? position : (expiredFrom ?? position), until: position };
      ranges.push(open);
    }
    open.until = position + 1;
    last = letter;
    expiredFrom = undefined;
  }
  const record = await records.get(name);
  const shard = broker.admin.bridges.shardOf(filterOf(name));
  if (record === undefined || shard === undefined) return;
  let resent: Resent = record.resent ?? { next: 0 };
  if (last !== undefined) resent = { next: last.position + 1, last: { shard, publishedAtMs: last.publishedAtMs } };
  if (ranges.length === 0) return;
  const local = await connectLocal({ name, window: 1, publishedAt: false }, { ...deps, events: IGNORED });
  try {
    for (const range of ranges) {
      const topicFilter = replayFrom(`range-${shard}-${range.from}-${range.until}`, filterOf(name));
      // No Local must be off, because the bridge published these messages itself.
      await subscribeLocal(local, { topicFilter, isIdentified: true, noLocal: false });
    }
  } finally {
    local.close('the dead letters are queued');
  }
  resent = { ...resent, skipped: kept.length > 0 ? kept : undefined };
  await records.put(name, { ...record, resent });
}

const filterOf = (name: string): string => `${deadLetterPrefix(name)}#`;

const hasExpired = (letter: StreamEntry, clock: Clock): boolean =>
  (deadlineOf(letter, clock) ?? Number.POSITIVE_INFINITY) <= clock.wallTime();

/** Returns the dead letters after the last resent one, and the ranges of expired ones before it. */
async function unsent(name: string, { broker, records }: DeadLetterResenderDeps, from = 0) {
  const filter = filterOf(name);
  const read = streamsOf(broker);
  const shard = broker.admin.bridges.shardOf(filter);
  const resent: Resent = (await records.get(name))?.resent ?? { next: 0 };
  const position = shard === undefined ? undefined : await resumeOffset(resent, { filter, read });
  return {
    fresh: position === undefined ? [] : read(filter, { position: Math.max(position, from) }),
    skipped: (resent.last?.shard === shard && resent.skipped) || [],
  };
}

async function* lettersIn(
  { from, until }: OffsetRange,
  name: string,
  broker: LocalBroker,
): AsyncGenerator<StreamEntry> {
  for await (const letter of streamsOf(broker)(filterOf(name), { position: from })) {
    if (letter.position >= until) return;
    yield letter;
  }
}

/** Yields the dead letters that have not been resent, except those below `from`. Errors: MetaError, StorageError. */
export async function* pendingDeadLetters(
  name: string,
  deps: DeadLetterResenderDeps,
  from = 0,
): AsyncGenerator<StreamEntry> {
  const { fresh, skipped } = await unsent(name, deps, from);
  yield* fresh;
  for (const range of skipped)
    if (range.until > from) yield* lettersIn({ ...range, from: Math.max(range.from, from) }, name, deps.broker);
}
