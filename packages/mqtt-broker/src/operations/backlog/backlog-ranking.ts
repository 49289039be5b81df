// Finds the queues of this broker that hold the most space in the message shards, and those that have held it longest.
// Measuring a queue takes reads, so candidates are first selected by their offsets. Streams are left out, because their
// size does not depend on their readers.

import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { clientKind } from '../../access/client-kinds.js';
import { TopK } from '../../diagnostics/top-k.js';
import type { QueueDeadLetters } from '../../share-groups/dead-letters/queue-dead-letters.js';
import { ALL, type Backlog, type BacklogPortion, type Includes } from './backlog.js';
import { estimateBacklog, recordsIn } from './backlog-estimate.js';
import { reachesBelow } from './backlog-portions.js';
import { allBacklogs, type BacklogDeps } from './backlogs.js';

interface MeasuredBacklog {
  /** A `group` is a share group that is not a declared queue. */
  readonly kind: 'session' | 'bridge' | 'queue' | 'group';
  /** The client id, or the name of the bridge or group. */
  readonly name: string;
  readonly messages: number;
  readonly bytes: number;
  readonly isEstimated: boolean;
  readonly oldestAtMs: number;
}

interface Candidate extends Pick<MeasuredBacklog, 'kind' | 'name'> {
  readonly lowest: ReturnType<Backlog['lowest']>;
  /** An upper bound of the messages. */
  readonly records: number;
  readonly portions: readonly BacklogPortion[];
}

const CANDIDATES = { longest: 8, oldest: 4 } as const;
/** A result is reused for a multiple of the time that it took. */
const REUSE = { factor: 20, msMax: 60_000 } as const;

export class BacklogRanking {
  readonly #deps: BacklogDeps;
  readonly #letters: Pick<QueueDeadLetters, 'retriedBacklogs'>;
  #result: Promise<MeasuredBacklog[]> | undefined;
  #validUntilMs = 0;

  constructor(deps: BacklogDeps, letters: Pick<QueueDeadLetters, 'retriedBacklogs'>) {
    this.#deps = deps;
    this.#letters = letters;
  }

  /** Returns the candidates in no particular order. Errors: StorageError. */
  find(): Promise<MeasuredBacklog[]> {
    const { clock } = this.#deps;
    const startMs = clock.now();
    if (this.#result !== undefined && startMs < this.#validUntilMs) return this.#result;
    this.#validUntilMs = Number.POSITIVE_INFINITY;
    this.#result = this.#rank().finally(() => {
      this.#validUntilMs = clock.now() + Math.min(REUSE.msMax, REUSE.factor * (clock.now() - startMs));
    });
    return this.#result;
  }

  async #rank(): Promise<MeasuredBacklog[]> {
    const { clock, shards } = this.#deps;
    const perShard = Math.ceil(CANDIDATES.oldest / shards.trimmed.size);
    const startOf = ({ lowest }: Candidate, shard: number) =>
      Math.min(lowest[shard] ?? Number.MAX_VALUE, Number.MAX_VALUE);
    const byCursor = (shard: number) => new TopK<Candidate>(perShard, (a, b) => startOf(a, shard) - startOf(b, shard));
    const byLength = () => new TopK<Candidate>(CANDIDATES.longest, (one, other) => other.records - one.records);
    // By kind, so that a fleet with many small messages does not hide a queue with a few large ones.
    const longest = { session: byLength(), bridge: byLength(), queue: byLength(), group: byLength() };
    const oldest = Array.from(shards.trimmed, byCursor);
    const queuesInLog = new Set<string>();
    await forEachTimeSliced(clock, allBacklogs(this.#deps), (backlog) => {
      const candidate = this.#candidateOf(backlog);
      if (candidate?.kind === 'queue') queuesInLog.add(candidate.name);
      if (candidate !== undefined)
        for (const selection of [longest[candidate.kind], ...oldest]) selection.offer(candidate);
    });
    const selections = [...Object.values(longest), ...oldest];
    const selected = new Set(selections.flatMap(({ items }) => items));
    const measured = await Promise.all(Array.from(selected, (candidate) => this.#measure(candidate)));
    // Retried dead letters belong to the backlog of their queue, but are stored outside the message shards.
    for (const retried of this.#letters.retriedBacklogs()) {
      const index = measured.findIndex(({ kind, name }) => kind === 'queue' && name === retried.name);
      const [logged] = index < 0 ? [] : measured.splice(index, 1);
      // Its part in the log was not selected, so its total is unknown.
      if (logged === undefined && queuesInLog.has(retried.name)) continue;
      measured.push({
        kind: 'queue',
        name: retried.name,
        messages: retried.messages + (logged?.messages ?? 0),
        bytes: retried.bytes + (logged?.bytes ?? 0),
        isEstimated: logged?.isEstimated ?? false,
        oldestAtMs: Math.min(retried.oldestAtMs, logged?.oldestAtMs ?? retried.oldestAtMs),
      });
    }
    return measured.filter(({ oldestAtMs }) => Number.isFinite(oldestAtMs));
  }

  #candidateOf(backlog: Backlog): Candidate | undefined {
    const { shards, ends } = this.#deps;
    const { kind, name } = backlog;
    const lowest = backlog.lowest();
    if (kind === 'replay' || kind === 'delegate' || kind === 'deadLetters' || !reachesBelow(lowest, ends()))
      return undefined;
    const portions = backlog.owed(ALL).portions.filter(({ shard }) => shards.trimmed.has(shard));
    const records = recordsIn(portions, this.#deps);
    const owner = clientKind(name).name === 'bridge' ? 'bridge' : kind;
    const shortName = owner === 'session' ? name : (name.split('/')[1] ?? name);
    return { kind: owner, name: shortName, lowest, portions, records };
  }

  async #measure({ kind, name, portions }: Candidate): Promise<MeasuredBacklog> {
    const total = { kind, name, messages: 0, bytes: 0, isEstimated: false, oldestAtMs: Number.POSITIVE_INFINITY };
    for (const part of portions) {
      const seen = { messages: 0, bytes: 0 };
      const includes: Includes = (message, at) => {
        if (part.includes?.(message, at) === false) return false;
        seen.messages++;
        seen.bytes += message.payload.length;
        return true;
      };
      const { messages, isExact, oldestAtMs } = await estimateBacklog({ ...part, includes }, this.#deps);
      total.messages += messages;
      total.bytes += Math.round((messages * seen.bytes) / Math.max(1, seen.messages));
      total.isEstimated ||= !isExact;
      total.oldestAtMs = Math.min(total.oldestAtMs, oldestAtMs);
    }
    return total;
  }
}
