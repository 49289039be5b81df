// Delays the start of a persistent session's new subscription until this broker knows the current log ends.
//
// A broker learns of its peers' appends with a delay. A subscription that started at the ends that it knows would get
// messages that were acknowledged before the SUBSCRIBE, possibly after a newer retained one. The ends are requested
// while the subscription is stored and announced, and it enters the subscription index when they arrive. A replay from
// `latest` waits for them too, in any session.

import { at } from '@robustmq/stdx/at';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { Session } from '../../sessions/state/session.js';
import type { DispatchedOffsets } from '../../storage/log/dispatched-offsets.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import { SUBACK_MS_MAX, SubackTimeout } from './suback-timeout.js';

interface PendingStartsDeps {
  readonly clock: Clock;
  readonly storage: Pick<ShardStorage, 'describeShard'>;
  readonly cluster: Pick<ClusterFacade, 'peers' | 'isSettled' | 'admitsPeers'>;
  readonly shards: Pick<MessageShards, 'ids' | 'trimmed' | 'streams' | 'rules' | 'generationOf'>;
  readonly dispatched: DispatchedOffsets;
}

/** `timedOut`: storage has not named the log ends within SUBACK_MS_MAX. */
export type StartOutcome = 'started' | 'timedOut';

/** The subscriptions of one event-loop iteration, which share their requests. */
interface Round {
  /** The shards whose ends are still unknown. */
  readonly shards: Set<number>;
  readonly listeners: ((outcome: StartOutcome) => void)[];
  readonly done: Promise<StartOutcome>;
  readonly deadlineMs: number;
}

const RETRY_MS = 1_000;
/** Retained messages do not wait longer for a log that is unavailable. */
const DISPATCH = { msMax: 1_000, pollMs: 10 } as const;

export class PendingStarts {
  readonly #deps: PendingStartsDeps;
  /** By session and filter. No inner map is empty. */
  readonly #pending = new Map<Session, Map<string, Round>>();
  #nextRound: Round | undefined;
  /** The rounds that wait for storage, oldest first, each with the number of its first request. */
  readonly #asked = new Map<Round, number>();
  #requests = 0;
  #retry: Timer | undefined;

  constructor(deps: PendingStartsDeps) {
    this.#deps = deps;
  }

  /**
   * Calls `onOutcome` later, unless the subscription is removed first. It must call remove(). Does nothing on a broker
   * without peers.
   */
  add(session: Session, filter: string, onOutcome: (outcome: StartOutcome) => void): void {
    const round = this.#roundFor([filter]);
    if (round === undefined) return;
    this.#pending.set(session, (this.#pending.get(session) ?? new Map()).set(filter, round));
    round.listeners.push((outcome) => this.#pending.get(session)?.get(filter) === round && onOutcome(outcome));
  }

  /**
   * Like add(), for a replay of `filter` whose whole topic filter is `key`. It is pending until the promise settles.
   * Returns undefined on a broker without peers. Errors: SubackTimeout.
   */
  addReplay(
    session: Session,
    { key, filter }: { readonly key: string; readonly filter: string },
  ): Promise<void> | undefined {
    const round = this.#roundFor([filter]);
    if (round === undefined) return undefined;
    this.#pending.set(session, (this.#pending.get(session) ?? new Map()).set(key, round));
    round.listeners.push(() => this.#pending.get(session)?.get(key) === round && this.remove(session, key));
    const known = round.done.then((outcome) =>
      outcome === 'timedOut' ? Promise.reject(new SubackTimeout()) : undefined,
    );
    known.catch(() => {}); // the replay may have been refused before it waits
    return known;
  }

  /** Asks for the log ends of these filters. Returns undefined on a broker without peers. Never rejects. */
  logEnds(filters: readonly string[]): Promise<readonly number[]> | undefined {
    return this.#roundFor(filters)?.done.then(() => this.#deps.dispatched.knownEnds());
  }

  /** Resolves with the ends when this broker has dispatched the log up to them, or with undefined if that takes long. */
  async dispatchedSoon(asked: Promise<readonly number[]>): Promise<readonly number[] | undefined> {
    const { clock, dispatched } = this.#deps;
    const untilMs = clock.now() + DISPATCH.msMax;
    if ((await waitAtMost(clock, DISPATCH.msMax, asked)) !== 'done') return undefined;
    const ends = await asked;
    while (ends.some((end, shard) => dispatched.endOf(shard) < end)) {
      if (clock.now() >= untilMs) return undefined;
      await pause(clock, DISPATCH.pollMs);
    }
    return ends;
  }

  #roundFor(filters: readonly string[]): Round | undefined {
    const { cluster, shards } = this.#deps;
    // A peer that has just stopped may have appended messages that this broker has not seen.
    if (!cluster.admitsPeers || (cluster.peers.length === 0 && cluster.isSettled)) return undefined;
    this.#nextRound ??= this.#newRound();
    const round = this.#nextRound;
    for (const filter of filters) {
      for (const { shard } of shards.streams.overlapping(filter)) round.shards.add(shard);
      for (const shard of shards.rules.overlapping(filter)) round.shards.add(shard);
    }
    return round;
  }

  has(session: Session, filter: string): boolean {
    return this.#pending.get(session)?.has(filter) === true;
  }

  /** Returns whether the subscription was pending. */
  remove(session: Session, filter: string): boolean {
    const filters = this.#pending.get(session);
    const wasPending = filters?.delete(filter) === true;
    if (filters?.size === 0) this.#pending.delete(session);
    return wasPending;
  }

  /** Resolves when no current subscription of the session is pending. Returns undefined if none is. */
  started(session: Session): Promise<StartOutcome> | undefined {
    const rounds = this.#pending.get(session);
    if (rounds === undefined) return undefined;
    const outcomes = Promise.all(Array.from(new Set(rounds.values()), ({ done }) => done));
    return outcomes.then((all) => (all.includes('timedOut') ? 'timedOut' : 'started'));
  }

  #newRound(): Round {
    const { clock, shards } = this.#deps;
    const listeners: Round['listeners'] = [];
    const round: Round = {
      // The outage of another storage must delay only the subscriptions to its topics.
      shards: new Set([...shards.trimmed].filter((shard) => shards.generationOf(shard) !== undefined)),
      listeners,
      done: new Promise((resolve) => listeners.push(resolve)),
      deadlineMs: clock.now() + SUBACK_MS_MAX,
    };
    clock.setImmediate(() => {
      this.#nextRound = undefined;
      this.#asked.set(round, this.#requests + 1);
      this.#ask(round.shards);
    });
    return round;
  }

  #ask(wanted: ReadonlySet<number>): void {
    const { clock, storage, shards } = this.#deps;
    const request = ++this.#requests;
    for (const shard of wanted)
      storage.describeShard(at(shards.ids, shard)).then(
        ({ end }) => this.#onEnd(request, shard, end),
        () => {}, // asked again
      );
    this.#retry ??= clock.setTimer(RETRY_MS, () => this.#askAgain());
  }

  /** An answer serves all rounds that began before its request, however late it comes. */
  #onEnd(request: number, shard: number, end: number): void {
    this.#deps.dispatched.recordEnd({ shard, offset: end });
    for (const [round, first] of this.#asked) {
      if (first > request) break;
      if (round.shards.delete(shard) && round.shards.size === 0) this.#finish(round, 'started');
    }
  }

  #askAgain(): void {
    const nowMs = this.#deps.clock.now();
    this.#retry = undefined;
    for (const round of this.#asked.keys()) if (nowMs >= round.deadlineMs) this.#finish(round, 'timedOut');
    if (this.#asked.size > 0) this.#ask(new Set([...this.#asked.keys()].flatMap(({ shards }) => [...shards])));
  }

  #finish(round: Round, outcome: StartOutcome): void {
    this.#asked.delete(round);
    if (this.#asked.size === 0) {
      this.#retry?.cancel();
      this.#retry = undefined;
    }
    for (const listener of round.listeners) listener(outcome);
  }
}
