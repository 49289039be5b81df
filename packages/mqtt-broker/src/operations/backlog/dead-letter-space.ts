// Measures and frees the space of all dead letters: those that queues keep, and the streams of the `$refused/` topics,
// which have their copies and the dead letters of share groups and bridges. A stream can lose only its beginning, so
// the space of one owner cannot be freed alone.

import { at } from '@robustmq/stdx/at';
import { clientKind } from '../../access/client-kinds.js';
import { StreamQueries, type StreamQueriesDeps } from '../../publishing/streams/stream-queries.js';
import type { StreamInfo } from '../../publishing/streams/stream-reader.js';
import { DISMISSED, type QueueDeadLetters } from '../../share-groups/dead-letters/queue-dead-letters.js';
import type { DiscardRecorder } from '../../storage/losses/discard-recorder.js';
import { ALL, type Selection } from './backlog.js';
import { offsetsIn } from './backlog-portions.js';
import type { BacklogDeps } from './backlogs.js';
import type { RetentionMonitor } from './retention-monitor.js';

interface DeadLetterSpaceDeps {
  readonly log: BacklogDeps & StreamQueriesDeps;
  readonly queueLetters: QueueDeadLetters;
  readonly retention: Pick<RetentionMonitor, 'dropBelow'>;
  readonly discards: DiscardRecorder;
}

interface DeadLetterOwner {
  readonly kind: 'queue' | 'group' | 'bridge';
  readonly name: string;
  readonly messages: number;
}

interface DeadLetterUsage {
  /** An estimate, which includes the copies. */
  readonly bytes: number;
  /** Those with the most bytes, in descending order. */
  readonly owners: readonly DeadLetterOwner[];
}

/** Separates the present dead letters from later ones. */
interface DeadLetterEnds {
  readonly queues: number;
  /** By shard id. */
  readonly streams: Readonly<Record<string, number>>;
}

interface DeadLetterTotals {
  readonly ofQueues: number;
  /** An upper bound of those that are only in a stream. */
  readonly ofOthers: number;
  /** All messages of the streams, including copies. */
  readonly streamMessages: number;
  readonly ends: DeadLetterEnds;
}

const OWNERS_MAX = 3;

/** The methods reject like the requests of QueueDeadLetters. */
export class DeadLetterSpace {
  readonly #deps: DeadLetterSpaceDeps;
  readonly #sizes: StreamQueries;

  constructor(deps: DeadLetterSpaceDeps) {
    this.#deps = deps;
    const { storage, ids, clock, counter, shards } = deps.log;
    const streamReader = { streams: () => this.#streams() };
    this.#sizes = new StreamQueries({ storage, ids, clock, counter, shards, streamReader });
  }

  /** Uses the last known indexes. Resolves with undefined unless this broker is the group coordinator. */
  async measure(): Promise<DeadLetterUsage | undefined> {
    const { queueLetters } = this.#deps;
    if (!queueLetters.isCoordinator) return undefined;
    const streams = await this.#sizes.list();
    const streamBytes = sum(streams.map(({ bytes = 0 }) => bytes));
    const averageBytes = streamBytes / Math.max(1, sum(streams.map(({ messages }) => messages)));
    const queues = queueLetters.sizes().map((one) => ({ kind: 'queue' as const, ...one }));
    const others = this.#onlyInStreams(ALL).flatMap(({ queue, messages }) => {
      const [, name] = queue.split('/');
      const kind = clientKind(queue).name === 'bridge' ? ('bridge' as const) : ('group' as const);
      return name === undefined || messages === 0 ? [] : { kind, name, messages, bytes: messages * averageBytes };
    });
    const largest = [...queues, ...others].sort((one, other) => other.bytes - one.bytes).slice(0, OWNERS_MAX);
    return {
      bytes: streamBytes + sum(queues.map(({ bytes }) => bytes)),
      owners: largest.map(({ kind, name, messages }) => ({ kind, name, messages })),
    };
  }

  /** Counts what dismiss() deletes below `given`, or else below the current ends. Call it on the group coordinator. */
  async count(given?: DeadLetterEnds): Promise<DeadLetterTotals> {
    const { log, queueLetters } = this.#deps;
    const queues = given?.queues ?? (await queueLetters.endOffset());
    const ofQueues = await queueLetters.dismissAll({ dryRun: true, beforeOffset: queues }, () => this.#index());
    const streams =
      given?.streams ?? Object.fromEntries(this.#streams().map(({ id, shard }) => [id, log.ends()[shard] ?? 0]));
    const offsets = this.#offsetsOf(streams);
    const stored = this.#streams().map(async ({ id, shard }) => {
      const { logStart } = await log.storage.describeShard(id);
      return log.counter.count(shard, logStart, Math.max(logStart, at(offsets, shard)));
    });
    const ofOthers = sum(this.#onlyInStreams({ kind: 'below', offsets }).map(({ messages }) => messages));
    return { ofQueues, ofOthers, streamMessages: sum(await Promise.all(stored)), ends: { queues, streams } };
  }

  /**
   * Deletes and records the dead letters below `ends`. Call it on the group coordinator, and then on each other broker,
   * which records what its own subscribers of the streams have lost.
   */
  async dismiss({ queues, streams }: DeadLetterEnds): Promise<void> {
    const { log, queueLetters, retention, discards } = this.#deps;
    const trim = async (): Promise<void> => {
      if (queueLetters.isCoordinator) await this.#index();
      const offsets = this.#offsetsOf(streams);
      for (const { id, shard } of this.#streams()) await log.storage.trim(id, at(offsets, shard));
      await retention.dropBelow(offsets, ({ name: queue }, { portions }) => {
        const messages = offsetsIn(portions, log.counter);
        discards.record({ queue, messages, isExact: false, isPersistent: true, ...DISMISSED });
      });
    };
    // The trim comes first, because it needs no append and makes room for the tombstones.
    await (queueLetters.isCoordinator
      ? queueLetters.dismissAll({ dryRun: false, beforeOffset: queues }, trim)
      : trim());
  }

  /** A stream that has also stored other topics is left alone. */
  #streams(): StreamInfo[] {
    const all = this.#deps.log.streamReader.streams();
    return all.filter(({ topicFilters }) => topicFilters.every((filter) => filter.startsWith('$refused/')));
  }

  /** By message shard. It is 0 for each shard that is not such a stream, whatever the request names. */
  #offsetsOf(streams: DeadLetterEnds['streams']): number[] {
    const offsets = this.#deps.log.ends().map(() => 0);
    for (const { id, shard } of this.#streams())
      offsets[shard] = Math.min(streams[id] ?? 0, this.#deps.log.ends()[shard] ?? 0);
    return offsets;
  }

  async #index(): Promise<void> {
    const { deadLetterIndex } = this.#deps.log;
    await deadLetterIndex.update();
    await deadLetterIndex.forgetResent();
  }

  #onlyInStreams(selection: Selection): { readonly queue: string; readonly messages: number }[] {
    const { deadLetterIndex, counter } = this.#deps.log;
    return Array.from(deadLetterIndex.backlogs(), (backlog) => ({
      queue: backlog.name,
      messages: offsetsIn(backlog.owed(selection).portions, counter),
    }));
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);
