// Finds the queues of this broker that hold the most space in the message shards, and those that have held it longest.
// Measuring a queue takes reads, so candidates are first selected by their offsets. Streams are left out, because their
// size does not depend on their readers.

import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { isBridge } from '../access/bridge-client-id.js';
import { QUEUE_MEMBER } from '../delivery/share-group-member.js';
import { TopK } from '../diagnostics/top-k.js';
import type { MessageShards } from '../log/message-shards.js';
import type { Session } from '../session/session.js';
import type { ShareBacklog } from '../shared-subscriptions/share-backlog.js';
import type { BacklogCounterDeps, StoredBacklog } from './backlog-counter.js';
import { estimateBacklog, recordsIn } from './backlog-estimate.js';
import { type BacklogSnapshotDeps, groupBacklog, sessionBacklog } from './backlog-snapshots.js';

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
  readonly cursors: readonly number[];
  /** An upper bound of the messages. */
  readonly records: number;
  readonly parts: () => readonly StoredBacklog[];
}

interface BacklogRankingDeps {
  readonly log: BacklogSnapshotDeps & BacklogCounterDeps;
  readonly shards: Pick<MessageShards, 'trimmed'>;
  readonly sessions: () => Iterable<Session>;
  readonly groups: () => Iterable<ShareBacklog>;
}

const CANDIDATES = { longest: 8, oldest: 4 } as const;
/** A result is reused for a multiple of the time that it took. */
const REUSE = { factor: 20, msMax: 60_000 } as const;

export class BacklogRanking {
  readonly #deps: BacklogRankingDeps;
  #result: Promise<MeasuredBacklog[]> | undefined;
  #validUntilMs = 0;

  constructor(deps: BacklogRankingDeps) {
    this.#deps = deps;
  }

  /** Returns the candidates in no particular order. Errors: StorageError. */
  find(): Promise<MeasuredBacklog[]> {
    const { clock } = this.#deps.log;
    const startMs = clock.now();
    if (this.#result !== undefined && startMs < this.#validUntilMs) return this.#result;
    this.#validUntilMs = Number.POSITIVE_INFINITY;
    this.#result = this.#rank().finally(() => {
      this.#validUntilMs = clock.now() + Math.min(REUSE.msMax, REUSE.factor * (clock.now() - startMs));
    });
    return this.#result;
  }

  async #rank(): Promise<MeasuredBacklog[]> {
    const { log, shards } = this.#deps;
    const perShard = Math.ceil(CANDIDATES.oldest / shards.trimmed.size);
    const byCursor = (shard: number) =>
      new TopK<Candidate>(perShard, (one, other) => (one.cursors[shard] ?? 0) - (other.cursors[shard] ?? 0));
    const byLength = () => new TopK<Candidate>(CANDIDATES.longest, (one, other) => other.records - one.records);
    // By kind, so that a fleet with many small messages does not hide a queue with a few large ones.
    const longest = { session: byLength(), bridge: byLength(), queue: byLength(), group: byLength() };
    const oldest = Array.from(shards.trimmed, byCursor);
    await forEachTimeSliced(log.clock, this.#candidates(), (candidate) => {
      if (candidate !== undefined)
        for (const selection of [longest[candidate.kind], ...oldest]) selection.offer(candidate);
    });
    const selections = [...Object.values(longest), ...oldest];
    const selected = new Set(selections.flatMap(({ items }) => items));
    const measured = await Promise.all(Array.from(selected, (candidate) => this.#measure(candidate)));
    return measured.filter(({ oldestAtMs }) => Number.isFinite(oldestAtMs));
  }

  /** Yields undefined for a session without a backlog, so that the caller can pause. */
  *#candidates(): Generator<Candidate | undefined> {
    const { log, sessions, groups } = this.#deps;
    for (const backlog of groups()) {
      if (backlog.isDelegate) continue;
      const { stored } = groupBacklog(backlog);
      yield {
        kind: backlog.group.members.some(({ session }) => session === QUEUE_MEMBER) ? 'queue' : 'group',
        name: backlog.name.group,
        cursors: backlog.cursors(),
        records: stored.reduce((sum, part) => sum + recordsIn(part, log), 0),
        parts: () => stored,
      };
    }
    for (const session of sessions()) {
      const { durable, clientId } = session;
      const records = durable === undefined ? 0 : durable.waiting.messages + durable.inflight;
      if (durable === undefined || records === 0) yield undefined;
      else
        yield {
          kind: isBridge(clientId) ? 'bridge' : 'session',
          name: isBridge(clientId) ? clientId.slice(clientId.indexOf('/') + 1) : clientId,
          cursors: durable.needed(),
          records,
          parts: () => (session.phase === 'ended' ? [] : sessionBacklog(session, log).stored),
        };
    }
  }

  async #measure({ kind, name, parts }: Candidate): Promise<MeasuredBacklog> {
    const { log, shards } = this.#deps;
    const total = { kind, name, messages: 0, bytes: 0, isEstimated: false, oldestAtMs: Number.POSITIVE_INFINITY };
    for (const part of parts().filter(({ shard }) => shards.trimmed.has(shard))) {
      const seen = { messages: 0, bytes: 0 };
      const includes: StoredBacklog['includes'] = (message, at) => {
        if (!part.includes(message, at)) return false;
        seen.messages++;
        seen.bytes += message.payload.length;
        return true;
      };
      const { messages, isExact, oldestAtMs } = await estimateBacklog({ ...part, includes }, log);
      total.messages += messages;
      total.bytes += Math.round((messages * seen.bytes) / Math.max(1, seen.messages));
      total.isEstimated ||= !isExact;
      total.oldestAtMs = Math.min(total.oldestAtMs, oldestAtMs);
    }
    return total;
  }
}
