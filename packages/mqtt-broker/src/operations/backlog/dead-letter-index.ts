// Remembers whose dead letters are at which offsets, because they cannot be read once retention has deleted them.
// It omits the copies of the dead letters that a queue keeps.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { nextTurn } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { bridgeClientId } from '../../access/bridge-client-id.js';
import { BRIDGE_QUEUES_PREFIX } from '../../protocol/bridge-session-interface.js';
import { isGroupDeadLetter } from '../../protocol/dead-letter-format.js';
import { isErased, type Message } from '../../protocol/message.js';
import type { StreamCheckpoint } from '../../protocol/stream-checkpoint.js';
import { isCopy, subscriptionOf } from '../../share-groups/dead-letters/group-dead-letter.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import { inspectRecords, type LogInspectionDeps, READ_RECORDS_MAX } from '../../storage/log/message-inspection.js';
import { type OffsetRange, OffsetRanges } from '../../storage/log/offset-ranges.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import { readPrefix } from '../../storage/metadata/read-prefix.js';
import { type Backlog, type BacklogPortion, NOTHING, type Owed, type Selection } from './backlog.js';
import { selected } from './backlog-portions.js';

interface DeadLetterIndexDeps extends LogInspectionDeps {
  readonly reader: Pick<CachedPageReader, 'logStarts'>;
  readonly meta: MetaClient;
  readonly shards: { readonly streams: StreamShards };
  readonly endOf: (shard: number) => number;
  /** Returns the first pending offset of each shard, by `$share/GROUP/FILTER`. Errors: MetaError. */
  readonly resentByGroup: () => Promise<Map<string, (shard: number) => number>>;
}

interface IndexedShard {
  next: number;
  readonly byQueue: Map<string, OffsetRanges>;
}

/** Stands for the owners of dead letters that are not indexed. */
const UNKNOWN = '$refused';
const QUEUES_MAX = 2_000;
/** Per update, because requests wait for it. The next one continues. */
const PAGES_MAX = 512;

export class DeadLetterIndex {
  readonly #deps: DeadLetterIndexDeps;
  readonly #shards = new Map<number, IndexedShard>();
  readonly #updates = new SerialQueue();

  constructor(deps: DeadLetterIndexDeps) {
    this.#deps = deps;
  }

  /** Indexes the new dead letters. Errors: StorageError. */
  update(signal?: AbortSignal): Promise<void> {
    return this.#updates.run(() => this.#indexNew(signal));
  }

  /** Returns whether backlogs() may list the queue. */
  has(queue: string): boolean {
    return [...this.#shards.values()].some(({ byQueue }) => byQueue.has(queue));
  }

  async #indexNew(signal: AbortSignal | undefined): Promise<void> {
    const { shards, reader, endOf, clock } = this.#deps;
    for (const { shard, topicFilter } of [...shards.streams.active, ...shards.streams.former]) {
      if (!topicFilter.startsWith('$refused/')) continue;
      const indexed = this.#shards.get(shard) ?? { next: reader.logStarts[shard] ?? 0, byQueue: new Map() };
      this.#shards.set(shard, indexed);
      for (let pages = 0; pages < PAGES_MAX && indexed.next < endOf(shard); pages++) {
        const from = indexed.next;
        const page = await inspectRecords(this.#deps, { shard, offset: from }, READ_RECORDS_MAX);
        if (indexed.next !== from) continue; // dropped meanwhile
        if (page.isDeleted) rangesOf(indexed, UNKNOWN).add(indexed.next, page.next);
        for (const { offset, message } of page.records)
          if (message && !isErased(message) && !isCopy(message)) rangesOf(indexed, queueOf(message)).add(offset);
        indexed.next = page.next;
        if (signal?.aborted) break;
        await nextTurn(clock);
      }
    }
  }

  /** Errors: MetaError. */
  async forgetResent(): Promise<void> {
    if ([...this.#shards.values()].every(({ byQueue }) => byQueue.size === 0)) return;
    const resent = await this.#readResent();
    for (const [shard, { byQueue }] of this.#shards)
      for (const [queue, ranges] of byQueue) {
        ranges.dropBelow(resent.get(queue)?.(shard) ?? 0);
        if (ranges.isEmpty) byQueue.delete(queue);
      }
  }

  /** Yields the pending dead letters of each queue in each stream, as of the last update() and forgetResent(). */
  *backlogs(): Generator<Backlog> {
    for (const [shard, indexed] of this.#shards)
      for (const name of new Set([...indexed.byQueue.keys(), UNKNOWN])) yield this.#backlogOf(name, shard, indexed);
  }

  #backlogOf(name: string, shard: number, indexed: IndexedShard): Backlog {
    const { endOf } = this.#deps;
    const ranges = (): OffsetRange[] => [
      ...(indexed.byQueue.get(name)?.values() ?? []),
      ...(name === UNKNOWN && indexed.next < endOf(shard) ? [{ from: indexed.next, to: endOf(shard) }] : []),
    ];
    const owed = (selection: Selection): Owed => {
      const portion: BacklogPortion = {
        shard,
        ranges: selection.kind === 'subscriptions' ? [] : ranges(),
        copy: 'log',
      };
      return portion.ranges.length === 0 ? NOTHING : selected({ portions: [portion], unlogged: [] }, selection);
    };
    const drop: Backlog['drop'] = (selection) => {
      const dropped = owed(selection);
      const end = dropped.portions[0]?.ranges.at(-1)?.to ?? 0;
      indexed.byQueue.get(name)?.dropBelow(end);
      indexed.next = Math.max(indexed.next, end);
      return dropped;
    };
    return { kind: 'deadLetters', name, lowest: () => Object.assign([], { [shard]: ranges()[0]?.from }), owed, drop };
  }

  async #readResent(): Promise<ReadonlyMap<string, (shard: number) => number>> {
    const resent = await this.#deps.resentByGroup();
    for (const [name, value] of (await readPrefix(this.#deps.meta, BRIDGE_QUEUES_PREFIX)).entries) {
      const checkpoint: StreamCheckpoint | undefined = JSON.parse(value.toString()).resent;
      resent.set(bridgeClientId(name), (shard) => (checkpoint?.last?.shard === shard ? checkpoint.next : 0));
    }
    return resent;
  }
}

function rangesOf({ byQueue }: IndexedShard, queue: string): OffsetRanges {
  const name = byQueue.has(queue) || byQueue.size < QUEUES_MAX ? queue : UNKNOWN;
  const ranges = byQueue.get(name) ?? new OffsetRanges(0);
  byQueue.set(name, ranges);
  return ranges;
}

function queueOf(letter: Message): string {
  const [, bridge = '', group] = letter.topicName.split('/', 3);
  return isGroupDeadLetter(letter.topicName) ? subscriptionOf(letter) || `$share/${group}` : bridgeClientId(bridge);
}
