// Sessions on their way from one broker to another: asked for by a CONNECT, or left by a broker that has ended.
//
// Invariants:
//   - A record names the broker that has the session, and changes by compare and swap: who comes second lets go.
//   - What is under way at QoS 2 is in the log of the new broker before the record names it: after a kill one log
//     counts for a session.
//   - A session is given when this broker has handed out all that the old one had: nothing comes twice, and nothing is
//     left out.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { LogFloors } from '../../cluster/log-floors.js';
import type { MovedSession } from '../../cluster/moved-session.js';
import { ANSWER_MS_MAX, type AskedSession } from '../../cluster/session-questions.js';
import type { EngineMessages } from '../../pipeline/message-pipeline.js';
import { owed } from '../../retained/pending-retained.js';
import type { CursorCommitter } from '../../session/cursor-committer.js';
import { isFenced, isPassing } from '../../session/record-writer.js';
import type { Session } from '../../session/session.js';
import type { SessionLog } from '../../session/session-log.js';
import { type RecoveredSession, recoveredFrom } from '../../session/session-log-recovery.js';
import type { StoredSession } from '../../session/session-store.js';
import type { Subscriptions } from '../../subscribe/subscriptions.js';
import type { MetaSilence } from '../meta-timeout.js';
import type { FoundPlaces, KeptSession, SessionFactory } from '../session-factory.js';
import type { SessionRegistry } from '../session-registry.js';
import { stateOf } from '../unreleased-packets.js';
import { type CatchUp, SETTLED_MS_MAX } from './catch-up.js';
import { LEFT_BEHIND_MS_MAX } from './pending-writes.js';

export interface SessionMovesDeps {
  readonly clock: Clock;
  readonly registry: SessionRegistry;
  readonly factory: SessionFactory;
  readonly subscriptions: Subscriptions;
  readonly messages: EngineMessages;
  readonly cursors: CursorCommitter;
  readonly sessionLog: SessionLog;
  readonly floors: LogFloors;
  readonly silence: MetaSilence;
  readonly catchUp: CatchUp;
}

/** The state that an ended broker has left of its sessions, besides their records. */
export interface LeftState {
  readonly lostAtMs: number | undefined;
  readonly recovered: ReadonlyMap<string, RecoveredSession>;
  /**
   * By message shard, an offset below which no session of the ended broker needs anything, and messages may be gone.
   */
  readonly floor: readonly number[];
}

const CLAIM_AGAIN_MS = 500;
assert(
  LEFT_BEHIND_MS_MAX + SETTLED_MS_MAX < ANSWER_MS_MAX,
  'who asks for a session waits until its messages are settled',
);

export class SessionMoves {
  readonly #deps: SessionMovesDeps;

  constructor(deps: SessionMovesDeps) {
    this.#deps = deps;
  }

  /**
   * Puts a session in force that another broker gives. Only in the turn of its client. Errors: SESSION_ELSEWHERE,
   * MetaError.
   */
  async receive(
    clientId: string,
    moved: MovedSession,
  ): Promise<{ readonly session: Session; readonly told: Promise<void> }> {
    const { messages, registry, floors, silence } = this.#deps;
    const { record, subscriptions, ends: endsThere, received } = moved;
    await this.#deps.catchUp.to(endsThere);
    const positions = messages.handedOut.ends();
    assert(
      endsThere.every((end, shard) => (positions[shard] ?? 0) >= end),
      'what the other broker has handed out does not come twice',
    );
    const since = positions.map((to, shard) => ({ shard, offset: endsThere[shard] ?? to, to }));
    const unread = [...moved.unread, ...since];
    const stored = {
      clientId,
      record,
      subscriptions,
      revision: moved.revision ?? 'unknown',
      subscriptionsAre: 'apart',
    } as const;
    const recovered = recoveredFrom(moved.handshakes);
    const places = { positions, unread, recovered, sentBelow: moved.sentBelow };
    const { session, told } = this.#enforce(stored, places);
    // perhaps not written yet
    session.giveBackUnsaved(new Map(owed(session).map(({ record }) => [record.number, record])));
    for (const packetId of received)
      session.incoming.set(packetId, { kind: 'received', at: recovered.inbound.get(packetId) });
    for (const [packetId, content] of moved.contents) session.incoming.noteContent(packetId, content);
    try {
      if (session.durable !== undefined) await silence.waitFor(floors.lowerTo(session.durable.needed()));
      await this.#noteState(session);
    } catch (error) {
      registry.release(session);
      throw error;
    }
    return { session, told };
  }

  /**
   * Takes over a session of an ended broker. Undefined when another broker was faster. Only in the turn of its client.
   * `places`: where the session goes on reading, when that is known. Errors: MetaError, StorageError.
   */
  async adopt(
    stored: StoredSession,
    { lostAtMs, recovered, floor }: LeftState,
    places?: readonly number[],
  ): Promise<Session | undefined> {
    const { registry, cursors, messages, floors, silence } = this.#deps;
    const { clientId } = stored;
    // The place of a session that gets nothing is seldom committed.
    const positions = raisedTo(floor, places ?? (await this.#placesOf(stored)));
    const pinned = { ...stored, subscriptions: await messages.replays.pinned(clientId, stored.subscriptions) };
    const { session, told } = this.#enforce(pinned, { positions, recovered: recovered.get(clientId) });
    const ends = messages.handedOut.ends();
    messages.awayPlaces.addUnexplored(positions.map((offset, shard) => ({ shard, offset, to: ends[shard] ?? offset })));
    if (session.durable !== undefined) cursors.restored(session.durable, positions);
    const { will, offlineSinceMs = lostAtMs ?? this.#deps.clock.wallTime() } = session;
    // Without a will the record goes on to say that the client is connected: most clients are back before that has to
    // change.
    if (will !== undefined) session.offlineSinceMs = offlineSinceMs;
    try {
      // the floor of the other broker goes when the record names this one
      if (session.durable !== undefined) await silence.waitFor(floors.lowerTo(session.durable.needed()));
      await told;
      await this.#noteState(session);
      await this.#claim(session);
    } catch (error) {
      registry.release(session);
      if (isFenced(error)) return undefined;
      throw error;
    }
    this.taken(session);
    const isKeptAsConnected = session.offlineSinceMs === undefined;
    session.offlineSinceMs = offlineSinceMs;
    await registry.resumeTimers(session);
    if (session.will !== will) await registry.note(session);
    else if (isKeptAsConnected && session.state === 'open') registry.noteLater(session);
    return session.state === 'open' ? session : undefined;
  }

  async #placesOf({ clientId, record }: StoredSession): Promise<readonly number[]> {
    const { factory, cursors } = this.#deps;
    return record.beginnings.length > 0 ? await cursors.read(factory.consumerOf(clientId), record) : [];
  }

  /** The record of a session that was given names this broker now. */
  taken(session: Session): void {
    this.#deps.registry.arrived(session);
    this.#deps.subscriptions.takeExclusiveAgain(session);
  }

  /**
   * Gives back a session whose client could not be let in. A write without an answer may have made the session ours,
   * and the other broker may not hear that it has it again: so the broker that can write the record has it. Never
   * rejects.
   */
  async giveBack(session: Session, { settle }: Pick<AskedSession, 'settle'>): Promise<void> {
    const { clock, registry } = this.#deps;
    for (;;) {
      const fate = await registry.inTurn(session.clientId, () => this.#tryToKeep(session));
      if (fate !== 'unknown') {
        settle(fate, session.epoch);
        return;
      }
      await pause(clock, CLAIM_AGAIN_MS);
    }
  }

  async #tryToKeep(session: Session): Promise<'taken' | 'returned' | 'unknown'> {
    const { registry } = this.#deps;
    // The write of another broker was faster, perhaps of the one that gave the session. Nothing is kept of a session
    // that has ended.
    if (session.state === 'ended') return session.hasRecord ? 'returned' : 'taken';
    if (!registry.isArriving(session)) return 'taken'; // its client was here meanwhile, or is
    const { will } = session;
    try {
      await session.writer.save();
      registry.arrived(session);
      await registry.resumeTimers(session);
      if (session.will !== will) await registry.note(session);
      return 'taken';
    } catch (error) {
      if (isPassing(error) && !registry.isClosed) return 'unknown';
      // A passing error here means that this broker ends, and the record may name it: the messages stay until others
      // take them over.
      if (!isPassing(error)) registry.release(session);
      return 'returned';
    }
  }

  /**
   * Puts a received session in force in one turn, so that no message is handed out in between. `told`: all other
   * brokers know its filters.
   */
  #enforce(stored: KeptSession, found: FoundPlaces): { readonly session: Session; readonly told: Promise<void> } {
    const { registry, factory, subscriptions, messages } = this.#deps;
    const session = factory.restore(stored, found);
    registry.receive(session, stored.record);
    const told = subscriptions.restore(session, stored.subscriptions).then((dropped) => {
      if (dropped.length > 0) session.giveBackUnsaved(new Map(dropped.map((number) => [number, undefined])));
    });
    if (stored.subscriptionsAre === 'apart') session.takeUnsaved(); // they are as they were written
    messages.owedRetained.restored(session);
    told.catch(() => {}); // whoever waits for it hears of it
    return { session, told };
  }

  /**
   * Writes the record of the session until the outcome is known: a write whose answer is lost may have made the session
   * ours, and no other broker would look for it then. Errors: SESSION_FENCED, MetaError.
   */
  async #claim({ writer }: Session): Promise<void> {
    const { clock, registry } = this.#deps;
    for (;;) {
      try {
        await writer.save();
        return;
      } catch (error) {
        if (!isPassing(error) || registry.isClosed) throw error;
        await pause(clock, CLAIM_AGAIN_MS);
      }
    }
  }

  async #noteState(session: Session): Promise<void> {
    const state = stateOf(session);
    if (state !== undefined) await this.#deps.sessionLog.noteState(state);
  }
}

/** Raises each place to its floor. Returns the given list where nothing changes, because many sessions share one. */
function raisedTo(floor: readonly number[], places: readonly number[]): readonly number[] {
  if (places.every((offset, shard) => offset >= (floor[shard] ?? 0))) return places;
  return places.map((offset, shard) => Math.max(offset, floor[shard] ?? 0));
}
