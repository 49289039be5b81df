// Resends the dead letters of a bridge. They are not republished. Instead, the bridge's session subscribes to their
// offset range and drains it like the backlog of a retired filter. No other subscriber receives them, and a resend
// survives a restart. The queue record stores the last resent offset, so that each dead letter is resent once.
// One that has expired or has no route is therefore stored again, where a later resend finds it.

import type { Clock } from '@robustmq/stdx/clock';
import { deadLetterPrefix, deadlineOf, isInbound } from '../contract/dead-letter-format.js';
import type { QueueRecords } from '../contract/queue-metadata-records.js';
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
const COUNTED_MAX = 10_000;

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
  async request({ includeExpired = false }: ResendOptions = {}): Promise<ResendCount> {
    const count = await countDeadLetters(this.#name, this.#deps, { out: this.#out, includeExpired });
    if (count.letters === 0 && !count.hasMore) return count;
    this.isRequested = true;
    this.includesExpired = includeExpired;
    return count;
  }

  /** Errors: those of queueDeadLetters(). */
  async enqueue(): Promise<void> {
    this.isRequested = false;
    try {
      await queueDeadLetters(this.#name, this.#deps);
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
  for await (const letter of pending(name, deps)) {
    if (isInbound(letter)) continue;
    count.hasMore = count.letters + count.unrouted + count.expired === COUNTED_MAX;
    if (count.hasMore) break;
    const topic = letter.topicName.slice(deadLetterPrefix(name).length);
    const hasExpired = (deadlineOf(letter) ?? Number.POSITIVE_INFINITY) <= deps.clock.wallTime();
    if (out !== undefined && out.find(topic) === undefined) count.unrouted++;
    else count[hasExpired && !includeExpired ? 'expired' : 'letters']++;
  }
  return count;
}

/** Adds the dead letters to the queue, which must have no reader. Errors: UNREACHED, MetaError, StorageError. */
export async function queueDeadLetters(name: string, deps: DeadLetterResenderDeps): Promise<void> {
  const { broker, records } = deps;
  let first: StreamEntry | undefined;
  let last: StreamEntry | undefined;
  for await (last of pending(name, deps)) first ??= last;
  const record = await records.get(name);
  const shard = broker.admin.bridges.shardOf(filterOf(name));
  if (first === undefined || last === undefined || record === undefined || shard === undefined) return;
  const next = last.position + 1;
  const topicFilter = replayFrom(`range-${shard}-${first.position}-${next}`, filterOf(name));
  const local = await connectLocal({ name, window: 1, publishedAt: false }, { ...deps, events: IGNORED });
  try {
    // No Local must be off, because the bridge published these messages itself.
    await subscribeLocal(local, { topicFilter, isIdentified: true, noLocal: false });
  } finally {
    local.close('the dead letters are queued');
  }
  await records.put(name, { ...record, resent: { next, last: { shard, publishedAtMs: last.publishedAtMs } } });
}

const filterOf = (name: string): string => `${deadLetterPrefix(name)}#`;

async function* pending(name: string, { broker, records }: DeadLetterResenderDeps): AsyncGenerator<StreamEntry> {
  const filter = filterOf(name);
  const read = streamsOf(broker);
  if (broker.admin.bridges.shardOf(filter) === undefined) return;
  const { resent = { next: 0 } } = (await records.get(name)) ?? {};
  const position = await resumeOffset(resent, { filter, read });
  if (position !== undefined) yield* read(filter, { position });
}
