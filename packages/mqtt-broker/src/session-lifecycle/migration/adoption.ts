// After a broker has ended, all others take over its sessions, each a part of them.
//
//   - The client id and the list of brokers say which broker takes a session. No broker relies on that: the record
//     decides, and after a while all brokers take the sessions that are left.
//   - A client that comes before its session was taken over gets it at once, at the broker where it is. So clients that
//     were connected have a moment to come: a session that another broker had taken would have to move once more.
//   - The log of the ended broker is removed when no record names that broker any more. To find out, all records are
//     read once at first, and again when other brokers have taken some sessions.

import { assert } from '@robustmq/stdx/assert';
import { chosenFor } from '@robustmq/stdx/chosen-for';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { LogFloors } from '../../cluster/log-floors.js';
import type { OtherBrokers } from '../../cluster/other-brokers.js';
import { lower, namesLost } from '../../session/load-sessions.js';
import { isFenced } from '../../session/record-writer.js';
import type { Session } from '../../session/session.js';
import { BEFORE, type SessionHolder } from '../../session/session-record.js';
import type { HeldSession, SessionStore, StoredSession } from '../../session/session-store.js';
import type { SessionLogs } from '../session-logs.js';
import type { SessionRegistry } from '../session-registry.js';
import type { CatchUp } from './catch-up.js';
import type { LeftState, SessionMoves } from './session-moves.js';
import { PreparedSessions, type PreparedSessionsDeps } from './session-prefetch.js';

export interface AdoptionDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly others: OtherBrokers;
  readonly registry: Pick<SessionRegistry, 'inTurn' | 'get'>;
  readonly moves: SessionMoves;
  readonly catchUp: CatchUp;
  readonly store: Pick<SessionStore, 'heldBy' | 'read' | 'readWhole' | 'readMany' | 'write'>;
  readonly cursors: PreparedSessionsDeps['cursors'];
  readonly consumerOf: PreparedSessionsDeps['consumerOf'];
  readonly logs: Pick<SessionLogs, 'recover' | 'remove' | 'endsNow'>;
  readonly floors: Pick<LogFloors, 'of' | 'forget'>;
  /** Called after sessions were taken over: there may be messages for them. */
  readonly onAdopted: () => void;
  /** Called after a session was taken over because its client connected here. */
  readonly onReturned: () => void;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Sessions taken over at once: enough to keep storage and metadata busy. */
const TOGETHER = 64;
/** Clients come back about a second after their connection has ended, and a fleet takes longer. */
const COMING_BACK_MS = 2000;
const COMING_BACK_MS_MAX = 15_000;
const LOOK_MS = 250;
/** Brokers that start at one time are soon done with their part, and clients wait for that. */
const AGAIN_MS = { first: 50, longest: 500 };
/** How long each broker takes only its own part. */
const OWN_MS = 1300;
/** Sessions of others that are looked at before all records are read again. */
const LOOKED_AT = 16;

/** The state that an ended broker has left, as it was found. */
interface Left extends LeftState {
  /** By client id, the sessions of the ended broker. */
  readonly held: ReadonlyMap<string, HeldSession>;
  readonly prepared: PreparedSessions;
  /** The ends of the message shards after it had ended. An offset beyond them is that of a lost message. */
  readonly ends: readonly number[];
  /** When this broker took over the last session of the ended one. */
  takenMs: number;
}

export class Adoption {
  readonly #deps: AdoptionDeps;
  readonly #left = new Map<number, Promise<Left>>();
  /** By the epoch of an ended broker, the clients that had sessions there, as soon as they are known. */
  readonly #clients = new Map<number, ReadonlyMap<string, HeldSession>>();
  readonly #running = new Map<number, Promise<void>>();
  readonly #ended = new AbortController();
  taken = 0;

  constructor(deps: AdoptionDeps) {
    this.#deps = deps;
  }

  /** Begins to take over the sessions of all brokers that have ended. */
  look(): void {
    for (const { epoch } of this.#deps.others.ended) void this.run(epoch);
  }

  /** Resolves when no session names the broker any more, and what it left is gone. Never rejects. */
  run(epoch: number): Promise<void> {
    if (epoch === this.#deps.others.epoch) return Promise.resolve(); // this broker continues that life
    const running = this.#running.get(epoch) ?? this.#run(epoch).finally(() => this.#running.delete(epoch));
    this.#running.set(epoch, running);
    return running;
  }

  /**
   * Takes over the session of a client that has come, from an ended broker. Undefined when another broker was faster.
   * Only in the turn of the client. Errors: MetaError, StorageError.
   */
  async adopt(clientId: string, epoch: number): Promise<Session | undefined> {
    const session = await this.#takeFound(clientId, epoch);
    if (session !== undefined) this.#deps.onReturned();
    return session;
  }

  /**
   * Like `adopt()`, but uses the records that were read ahead, and does not read them again. Undefined also when the
   * session's record was not read ahead. `holder`: the epoch of the broker that had the session a moment ago, where
   * that is known.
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

  /** `places`: undefined where they were not read yet. */
  async #take(stored: StoredSession, epoch: number, places?: readonly number[]): Promise<Session | undefined> {
    assert(epoch !== this.#deps.others.epoch, 'a broker takes no session over from itself');
    if (!this.#isLeftBy(stored.record.holder, epoch)) return undefined;
    const left = await this.#leftBy(epoch);
    const session = namesLost(stored, left.ends)
      ? await this.#takeLowered(stored, left)
      : await this.#deps.moves.adopt(stored, left, places);
    if (session === undefined) return undefined;
    left.takenMs = this.#deps.clock.now();
    this.taken++;
    this.#deps.onProgress?.(`taking over the sessions of stopped brokers, ${this.taken} so far`);
    return session;
  }

  /** The storage lost messages while no broker ran that could notice (load-sessions.ts). */
  async #takeLowered(session: StoredSession, left: Left): Promise<Session | undefined> {
    const { store, moves } = this.#deps;
    const lowered = await lower(store, { session, ends: left.ends }).catch((error: unknown) => {
      if (!isFenced(error)) throw error; // otherwise another broker was faster
    });
    return lowered ? await moves.adopt(lowered, left) : undefined;
  }

  /** The broker whose session log has the packets under way of the sessions that `holder` had. */
  lifeOf(holder: SessionHolder | undefined): number {
    return holder !== undefined && this.#deps.others.isRemembered(holder.broker) ? holder.broker : BEFORE;
  }

  /** Whether no broker that has ended had a session of this client; false while that is not known. */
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
        this.#left.delete(epoch); // read again
        logger.warn(
          { epoch, error: errorMessage(error) },
          'sessions of a broker that has ended could not be taken over: trying again',
        );
      }
      await pause(clock, AGAIN_MS.longest, signal);
    }
  }

  /**
   * Takes over sessions without waiting for their clients: those whose clients were away before, or whose wills are
   * due.
   */
  async #takeAway(epoch: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#ended;
    const others = await this.#takePart(epoch, clientsOf(await this.#leftBy(epoch), 'away'), 'own');
    const othersFromMs = clock.now() + OWN_MS;
    while (!signal.aborted && clock.now() < othersFromMs) {
      if (!(await this.#isAnyLeft(others, epoch))) return;
      await pause(clock, LOOK_MS, signal);
    }
    await this.#takePart(epoch, others, 'all');
  }

  /**
   * Waits for clients that were connected to the ended broker: each has its session taken over where it comes. Resolves
   * when none has come for a while.
   */
  async #awaitClients(epoch: number, beganMs: number): Promise<void> {
    const { clock } = this.#deps;
    const left = await this.#leftBy(epoch);
    if (clientsOf(left, 'connected').length === 0) return;
    const isComing = () => this.#mayWait(beganMs) && clock.now() - left.takenMs < COMING_BACK_MS;
    while (!this.#ended.signal.aborted && isComing()) await pause(clock, LOOK_MS, this.#ended.signal);
  }

  /** Whether brokers may wait for clients. They do not while another broker joins, which has to know all sessions. */
  #mayWait(beganMs: number): boolean {
    const { clock, others } = this.#deps;
    return clock.now() - beganMs < COMING_BACK_MS_MAX && others.listed.every(({ state }) => state !== 'joining');
  }

  /** Takes over the rest of the sessions: at first only this broker's part. */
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
        // A scan that follows no takeover is a poll, and no progress.
        const found = await this.#find(epoch, this.taken > takenAtScan ? this.#deps.onProgress : undefined);
        takenAtScan = this.taken;
        if (found.length === 0) return;
        others = await this.#takePart(epoch, found, part);
      }
      await pause(clock, Math.min(AGAIN_MS.first * 2 ** round, AGAIN_MS.longest), signal);
    }
  }

  async #forget(epoch: number): Promise<void> {
    const { others, logs, floors, onAdopted } = this.#deps;
    onAdopted(); // for those whose clients have come
    this.#clients.delete(epoch); // first: whoever finds its client there reads what is about to go
    if (epoch !== BEFORE) {
      await logs.remove(epoch); // the one of before stays, for one broker at a time
      await floors.forget(epoch);
      await others.forget(epoch);
    }
    this.#left.delete(epoch); // last: a client that comes late would have all read again
  }

  /** The clients whose records name the broker. */
  async #find(epoch: number, onProgress: AdoptionDeps['onProgress']): Promise<string[]> {
    const { held } = await this.#leftBy(epoch);
    return held.size === 0 ? [] : [...(await this.#heldBy(epoch, onProgress)).keys()];
  }

  #heldBy(epoch: number, onProgress?: AdoptionDeps['onProgress']): Promise<Map<string, HeldSession>> {
    return this.#deps.store.heldBy((holder) => this.#isLeftBy(holder, epoch), onProgress);
  }

  /** Whether sessions of the ended broker are left, judged by the first few. */
  async #isAnyLeft(clientIds: readonly string[], epoch: number): Promise<boolean> {
    const kept = await Promise.all(clientIds.slice(0, LOOKED_AT).map((clientId) => this.#deps.store.read(clientId)));
    return kept.some((one) => one !== undefined && this.#isLeftBy(one.record.holder, epoch));
  }

  /** Returns those that others are to take. */
  async #takePart(epoch: number, found: readonly string[], part: 'own' | 'all'): Promise<readonly string[]> {
    const { others, registry } = this.#deps;
    const brokers = others.listed.map((broker) => broker.epoch);
    const isMine = (clientId: string) => part === 'all' || chosenFor(clientId, brokers) === others.epoch;
    const mine = found.filter(isMine);
    const { signal } = this.#ended;
    const { prepared } = await this.#leftBy(epoch);
    prepared.expect(mine);
    for (let i = 0; i < mine.length && !signal.aborted; i += TOGETHER) {
      const some = mine.slice(i, i + TOGETHER);
      await Promise.all(some.map((clientId) => registry.inTurn(clientId, () => this.#takeAbsent(clientId, epoch))));
    }
    this.#deps.onAdopted();
    return found.filter((clientId) => !isMine(clientId));
  }

  async #takeAbsent(clientId: string, epoch: number): Promise<void> {
    if (this.#deps.registry.get(clientId) === undefined) await this.#takeFound(clientId, epoch); // else it was faster
  }

  #isLeftBy(holder: SessionHolder | undefined, epoch: number): boolean {
    if (holder !== undefined && this.#deps.others.isListed(holder.broker)) return false;
    return this.lifeOf(holder) === epoch;
  }

  /** Read once for all its sessions. */
  #leftBy(epoch: number): Promise<Left> {
    const known = this.#left.get(epoch) ?? this.#read(epoch);
    this.#left.set(epoch, known);
    known.catch(() => this.#left.delete(epoch)); // whoever waits for it hears of it
    return known;
  }

  async #read(epoch: number): Promise<Left> {
    const { clock, others, logs, floors, catchUp } = this.#deps;
    const held = await this.#heldBy(epoch, this.#deps.onProgress);
    this.#clients.set(epoch, held); // nobody writes for that broker any more: they only grow fewer
    const lostAtMs = others.ended.find((life) => life.epoch === epoch)?.lostAtMs;
    const prepared = new PreparedSessions(this.#deps, ({ record }) => this.#isLeftBy(record.holder, epoch));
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
