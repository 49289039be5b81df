// Adopts the sessions of a stopped broker. Each remaining broker adopts a share of them.
//
//   - The client id and the broker list determine which broker adopts a session. Correctness depends only on the
//     session record: after a delay, every broker adopts any remaining session.
//   - If a client reconnects first, the broker it connects to adopts its session immediately. Clients that were
//     connected therefore get a grace period, because a session adopted by another broker would have to migrate again.
//   - The stopped broker's session log is deleted when no record names that broker. To detect this, all records are
//     scanned at the start, and again after peers have adopted sessions.

import { assert } from '@robustmq/stdx/assert';
import { chosenFor } from '@robustmq/stdx/chosen-for';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { ClusterView } from '../../cluster/cluster-view.js';
import type { LowWatermarks } from '../../cluster/low-watermarks.js';
import { capOffsets, refersToLostMessages } from '../../session/load-sessions.js';
import { isFenced } from '../../session/record-writer.js';
import type { Session } from '../../session/session.js';
import { BEFORE, type SessionHolder } from '../../session/session-record.js';
import type { HeldSession, SessionStore, StoredSession } from '../../session/session-store.js';
import type { SessionLogs } from '../session-logs.js';
import type { SessionRegistry } from '../session-registry.js';
import type { CatchUp } from './catch-up.js';
import type { LeftState, SessionMoves } from './session-moves.js';
import { SessionPrefetch, type SessionPrefetchDeps } from './session-prefetch.js';

export interface AdoptionDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly others: ClusterView;
  readonly registry: Pick<SessionRegistry, 'inTurn' | 'get'>;
  readonly moves: SessionMoves;
  readonly catchUp: CatchUp;
  readonly store: Pick<SessionStore, 'heldBy' | 'read' | 'readWhole' | 'readMany' | 'write'>;
  readonly cursors: SessionPrefetchDeps['cursors'];
  readonly consumerOf: SessionPrefetchDeps['consumerOf'];
  readonly logs: Pick<SessionLogs, 'recover' | 'remove' | 'endsNow'>;
  readonly floors: Pick<LowWatermarks, 'of' | 'forget'>;
  /** Called after sessions were adopted, because they may have queued messages. */
  readonly onAdopted: () => void;
  /** Called after a session was adopted because its client connected to this broker. */
  readonly onReturned: () => void;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Sessions adopted concurrently: enough to keep storage and the metadata service busy. */
const CONCURRENCY = 64;
/** A client reconnects about a second after losing its connection. A large fleet takes longer. */
const GRACE_MS = 2000;
const GRACE_MS_MAX = 15_000;
const POLL_MS = 250;
/** Short at first, because brokers that start together finish their shares quickly and clients are waiting. */
const RETRY_MS = { first: 50, longest: 500 };
/** How long each broker adopts only its own share. */
const OWN_MS = 1300;
/** Number of sessions from the peers' shares that are sampled before all records are scanned again. */
const SAMPLE_SIZE = 16;

/** A snapshot of the state that a stopped broker left. */
interface Left extends LeftState {
  /** The stopped broker's sessions, by client id. */
  readonly held: ReadonlyMap<string, HeldSession>;
  readonly prepared: SessionPrefetch;
  /** The log end offsets of the message shards after the broker stopped. A higher offset refers to a lost message. */
  readonly ends: readonly number[];
  /** When this broker last adopted a session of the stopped broker. */
  takenMs: number;
}

export class Adoption {
  readonly #deps: AdoptionDeps;
  readonly #left = new Map<number, Promise<Left>>();
  /** The sessions of each stopped broker, by broker epoch. Set as soon as they have been read. */
  readonly #clients = new Map<number, ReadonlyMap<string, HeldSession>>();
  readonly #running = new Map<number, Promise<void>>();
  readonly #ended = new AbortController();
  taken = 0;

  constructor(deps: AdoptionDeps) {
    this.#deps = deps;
  }

  /** Starts adopting the sessions of all stopped brokers. */
  look(): void {
    for (const { epoch } of this.#deps.others.ended) void this.run(epoch);
  }

  /** Resolves when no session record names the stopped broker and its state is deleted. Never rejects. */
  run(epoch: number): Promise<void> {
    if (epoch === this.#deps.others.epoch) return Promise.resolve(); // this broker continues that instance
    const running = this.#running.get(epoch) ?? this.#run(epoch).finally(() => this.#running.delete(epoch));
    this.#running.set(epoch, running);
    return running;
  }

  /**
   * Adopts the session of a connecting client from a stopped broker. Returns undefined if a peer adopted it first.
   * Requires the client lock. Errors: MetaError, StorageError.
   */
  async adopt(clientId: string, epoch: number): Promise<Session | undefined> {
    const session = await this.#takeFound(clientId, epoch);
    if (session !== undefined) this.#deps.onReturned();
    return session;
  }

  /**
   * Like `adopt()`, but uses only prefetched records, and returns undefined if the record was not prefetched. `holder`
   * is the epoch of the session's last owner, if known.
   */
  async adoptPrepared(clientId: string, holder?: number): Promise<Session | undefined> {
    for (const { epoch } of this.#deps.others.ended) {
      if (epoch !== holder && this.#clients.get(epoch)?.has(clientId) !== true) continue;
      const session = await this.#takePrepared(clientId, epoch);
      if (session === undefined) continue;
      this.#deps.onReturned();
      return session;
    }
    return undefined;
  }

  async #takeFound(clientId: string, epoch: number): Promise<Session | undefined> {
    const session = await this.#takePrepared(clientId, epoch);
    if (session !== undefined) return session;
    const stored = await this.#deps.store.readWhole(clientId);
    return stored && (await this.#take(stored, epoch));
  }

  async #takePrepared(clientId: string, epoch: number): Promise<Session | undefined> {
    const { prepared } = await this.#leftBy(epoch);
    const found = await prepared.take(clientId);
    return found && (await this.#take(found.stored, epoch, found.places));
  }

  /** `places` is undefined if the cursors have not been read yet. */
  async #take(stored: StoredSession, epoch: number, places?: readonly number[]): Promise<Session | undefined> {
    assert(epoch !== this.#deps.others.epoch, 'a broker takes no session over from itself');
    if (!this.#isLeftBy(stored.record.holder, epoch)) return undefined;
    const left = await this.#leftBy(epoch);
    const session = refersToLostMessages(stored, left.ends)
      ? await this.#takeLowered(stored, left)
      : await this.#deps.moves.adopt(stored, left, places);
    if (session === undefined) return undefined;
    left.takenMs = this.#deps.clock.now();
    this.taken++;
    this.#deps.onProgress?.(`taking over the sessions of stopped brokers, ${this.taken} so far`);
    return session;
  }

  /** Adopts a session that refers to messages that storage lost while no broker was running (load-sessions.ts). */
  async #takeLowered(session: StoredSession, left: Left): Promise<Session | undefined> {
    const { store, moves } = this.#deps;
    const lowered = await capOffsets(store, { session, ends: left.ends }).catch((error: unknown) => {
      if (!isFenced(error)) throw error; // fenced: a peer adopted it first
    });
    return lowered ? await moves.adopt(lowered, left) : undefined;
  }

  /** Returns the epoch of the broker instance whose session log has the in-flight packets of `holder`'s sessions. */
  lifeOf(holder: SessionHolder | undefined): number {
    return holder !== undefined && this.#deps.others.isRemembered(holder.broker) ? holder.broker : BEFORE;
  }

  /** Returns true if it is certain that no stopped broker owned a session of this client. */
  hasNothingOf(clientId: string): boolean {
    const { others } = this.#deps;
    return !others.isSettling && others.ended.every(({ epoch }) => this.#clients.get(epoch)?.has(clientId) === false);
  }

  close(): void {
    this.#ended.abort();
  }

  async #run(epoch: number): Promise<void> {
    const { clock, logger } = this.#deps;
    const { signal } = this.#ended;
    const beganMs = clock.now();
    while (!signal.aborted) {
      try {
        await this.#takeAway(epoch);
        await this.#awaitClients(epoch, beganMs);
        await this.#takeRest(epoch, beganMs);
        if (!signal.aborted) await this.#forget(epoch);
        return;
      } catch (error) {
        if (signal.aborted) return;
        this.#left.delete(epoch); // reload on retry
        logger.warn(
          { epoch, error: errorMessage(error) },
          'sessions of a broker that has ended could not be taken over: trying again',
        );
      }
      await pause(clock, RETRY_MS.longest, signal);
    }
  }

  /** Adopts the sessions that need no grace period: the client was already offline, or a will is due. */
  async #takeAway(epoch: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#ended;
    const others = await this.#takePart(epoch, clientsOf(await this.#leftBy(epoch), 'away'), 'own');
    const othersFromMs = clock.now() + OWN_MS;
    while (!signal.aborted && clock.now() < othersFromMs) {
      if (!(await this.#isAnyLeft(others, epoch))) return;
      await pause(clock, POLL_MS, signal);
    }
    await this.#takePart(epoch, others, 'all');
  }

  /**
   * Waits for the stopped broker's clients to reconnect, so that each session is adopted where its client connects.
   * Resolves when no client has reconnected for a while.
   */
  async #awaitClients(epoch: number, beganMs: number): Promise<void> {
    const { clock } = this.#deps;
    const left = await this.#leftBy(epoch);
    if (clientsOf(left, 'connected').length === 0) return;
    const isComing = () => this.#mayWait(beganMs) && clock.now() - left.takenMs < GRACE_MS;
    while (!this.#ended.signal.aborted && isComing()) await pause(clock, POLL_MS, this.#ended.signal);
  }

  /**
   * Returns whether the grace period applies. It does not while a broker is joining, because that broker must know all
   * sessions.
   */
  #mayWait(beganMs: number): boolean {
    const { clock, others } = this.#deps;
    return clock.now() - beganMs < GRACE_MS_MAX && others.listed.every(({ state }) => state !== 'joining');
  }

  /** Adopts the remaining sessions, starting with this broker's share. */
  async #takeRest(epoch: number, beganMs: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#ended;
    let others: readonly string[] = [];
    let takenAtScan = -1;
    let othersFromMs = Number.POSITIVE_INFINITY;
    for (let round = 0; !signal.aborted; round++) {
      if (!this.#mayWait(beganMs)) othersFromMs = Math.min(othersFromMs, clock.now() + OWN_MS);
      const part = clock.now() < othersFromMs ? 'own' : 'all';
      if (part === 'all' || !(await this.#isAnyLeft(others, epoch))) {
        // If nothing was adopted since the last scan, this scan is only a poll and reports no progress.
        const found = await this.#find(epoch, this.taken > takenAtScan ? this.#deps.onProgress : undefined);
        takenAtScan = this.taken;
        if (found.length === 0) return;
        others = await this.#takePart(epoch, found, part);
      }
      await pause(clock, Math.min(RETRY_MS.first * 2 ** round, RETRY_MS.longest), signal);
    }
  }

  async #forget(epoch: number): Promise<void> {
    const { others, logs, floors, onAdopted } = this.#deps;
    onAdopted(); // for sessions adopted on CONNECT
    this.#clients.delete(epoch); // first, so that no lookup reads the state deleted below
    if (epoch !== BEFORE) {
      await logs.remove(epoch); // the single-broker log is never deleted
      await floors.forget(epoch);
      await others.forget(epoch);
    }
    this.#left.delete(epoch); // last, or a late client would reload everything
  }

  /** Returns the client ids whose records name the stopped broker. */
  async #find(epoch: number, onProgress: AdoptionDeps['onProgress']): Promise<string[]> {
    const { held } = await this.#leftBy(epoch);
    return held.size === 0 ? [] : [...(await this.#heldBy(epoch, onProgress)).keys()];
  }

  #heldBy(epoch: number, onProgress?: AdoptionDeps['onProgress']): Promise<Map<string, HeldSession>> {
    return this.#deps.store.heldBy((holder) => this.#isLeftBy(holder, epoch), onProgress);
  }

  /** Returns whether the stopped broker still owns sessions, judging by the first few client ids. */
  async #isAnyLeft(clientIds: readonly string[], epoch: number): Promise<boolean> {
    const kept = await Promise.all(clientIds.slice(0, SAMPLE_SIZE).map((clientId) => this.#deps.store.read(clientId)));
    return kept.some((one) => one !== undefined && this.#isLeftBy(one.record.holder, epoch));
  }

  /** Adopts this broker's share of the sessions, or all of them. Returns the client ids left to peers. */
  async #takePart(epoch: number, found: readonly string[], part: 'own' | 'all'): Promise<readonly string[]> {
    const { others, registry } = this.#deps;
    const brokers = others.listed.map((broker) => broker.epoch);
    const isMine = (clientId: string) => part === 'all' || chosenFor(clientId, brokers) === others.epoch;
    const mine = found.filter(isMine);
    const { signal } = this.#ended;
    const { prepared } = await this.#leftBy(epoch);
    prepared.expect(mine);
    for (let i = 0; i < mine.length && !signal.aborted; i += CONCURRENCY) {
      const some = mine.slice(i, i + CONCURRENCY);
      await Promise.all(some.map((clientId) => registry.inTurn(clientId, () => this.#takeAbsent(clientId, epoch))));
    }
    this.#deps.onAdopted();
    return found.filter((clientId) => !isMine(clientId));
  }

  async #takeAbsent(clientId: string, epoch: number): Promise<void> {
    // else CONNECT adopted it
    if (this.#deps.registry.get(clientId) === undefined) await this.#takeFound(clientId, epoch);
  }

  #isLeftBy(holder: SessionHolder | undefined, epoch: number): boolean {
    if (holder !== undefined && this.#deps.others.isListed(holder.broker)) return false;
    return this.lifeOf(holder) === epoch;
  }

  /** Returns the stopped broker's state, which is read once for all its sessions. */
  #leftBy(epoch: number): Promise<Left> {
    const known = this.#left.get(epoch) ?? this.#read(epoch);
    this.#left.set(epoch, known);
    known.catch(() => this.#left.delete(epoch)); // the caller gets the error
    return known;
  }

  async #read(epoch: number): Promise<Left> {
    const { clock, others, logs, floors, catchUp } = this.#deps;
    const held = await this.#heldBy(epoch, this.#deps.onProgress);
    this.#clients.set(epoch, held); // can only shrink: the stopped broker writes nothing
    const lostAtMs = others.ended.find((life) => life.epoch === epoch)?.lostAtMs;
    const prepared = new SessionPrefetch(this.#deps, ({ record }) => this.#isLeftBy(record.holder, epoch));
    const left = { lostAtMs, recovered: new Map(), floor: [], ends: [], held, prepared, takenMs: clock.now() };
    if (held.size === 0) return left;
    const [{ sessions }, floor, ends] = await Promise.all([
      logs.recover(epoch, (clientId) => held.get(clientId)?.since),
      floors.of(epoch),
      logs.endsNow(),
    ]);
    await catchUp.to(ends);
    prepared.expect(clientsOf(left, 'connected'));
    void prepared.readAhead(this.#ended.signal);
    const within = floor.map((offset, shard) => Math.min(offset, ends[shard] ?? offset));
    return { ...left, recovered: sessions, floor: within, ends, takenMs: clock.now() };
  }
}

function clientsOf({ held }: Pick<Left, 'held'>, where: HeldSession['client']): string[] {
  return Array.from(held).flatMap(([clientId, { client }]) => (client === where ? [clientId] : []));
}
