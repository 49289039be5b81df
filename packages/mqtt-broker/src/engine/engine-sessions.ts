// The session side of the engine: restores and persists sessions, and tracks connects and disconnects.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { type RewindOptions, type RewindResult, rewindClient } from '../admin/rewind-client.js';
import { SESSION_OPTIONS } from '../limits/option-tables.js';
import type { StoredAt } from '../log/message-position.js';
import { MqttError } from '../protocol/errors.js';
import type { Session } from '../session/session.js';
import type { RecoveredLog } from '../session/session-log-recovery.js';
import { STANDALONE_EPOCH } from '../session/session-record.js';
import type { StoredSession } from '../session/session-store.js';
import type { LoadedCheckpoint } from '../session-lifecycle/index-checkpoints.js';
import {
  createSessionComponents,
  type SessionComponentDeps,
  type SessionComponents,
} from '../session-lifecycle/session-component-wiring.js';
import type { OpenedLog } from '../session-lifecycle/session-log-manager.js';

/** The number of sessions whose cursors are read per batch at startup. */
const RESTORE_BATCH_SIZE = 1024;
/**
 * A graceful shutdown skips the snapshot below this many entries, because the next startup replays them in
 * milliseconds.
 */
const ENTRIES_WORTH_A_SNAPSHOT = 250;
assert(
  ENTRIES_WORTH_A_SNAPSHOT < SESSION_OPTIONS.sessionLogEntriesMax.standard,
  'the shutdown threshold must be below the regular one',
);

/** What a standalone broker has recovered at startup, apart from the session records. */
interface RecoveredState {
  readonly recovered: RecoveredLog['sessions'];
  readonly checkpoint: LoadedCheckpoint | undefined;
}

/** The sessions of one broker instance. */
export class EngineSessions {
  readonly components: SessionComponents;
  readonly #deps: SessionComponentDeps;

  constructor(deps: SessionComponentDeps) {
    this.#deps = deps;
    this.components = createSessionComponents(deps);
  }

  /** Restores inherited sessions. Wills and timers start only after all sessions are restored. Errors: StorageError. */
  async start({ inherited, sessions: recovered, places }: OpenedLog): Promise<void> {
    const { messages, sessionLog, onProgress } = this.#deps;
    const { groups, qos2Tracker, backlogScan: search, unreleased, checkpoints } = this.components;
    if (inherited !== undefined) await this.#restore(inherited, { recovered, checkpoint: await checkpoints.loadOwn() });
    if (places === 'lowered') await sessionLog.snapshot(this.components.logEnds(), qos2Tracker.states());
    await this.#takeFromMany();
    await this.components.lifecycle.startTimers(onProgress);
    messages.cursors.start({
      groups: () => groups.owners(),
      sessions: () => this.components.registry.deliveries(),
      settledEnds: () => messages.publishPath.settledEnds(),
      areComplete: () => groups.hasAllCursors,
      onInterval: () => {
        groups.review();
        if (groups.hasAllCursors) void checkpoints.cleanUp();
        checkpoints.writeIfDue();
        return this.#snapshotIfDue();
      },
      beforeTrim: async (offsets) => {
        if (messages.hasAbandonedAppend())
          throw new MqttError('ENGINE_CLOSED', 'the next startup determines the outcome of an append');
        await messages.offlineIndex.dropUnneeded();
        return await unreleased.persistBelow(offsets);
      },
    });
    void search.run(); // reports its own failures
  }

  async #restore(sessions: readonly StoredSession[], state: RecoveredState): Promise<void> {
    const { onProgress } = this.#deps;
    for (let i = 0; i < sessions.length; i += RESTORE_BATCH_SIZE) {
      await this.#restorePage(sessions.slice(i, i + RESTORE_BATCH_SIZE), state);
      onProgress?.(`recovering sessions, ${this.components.registry.size} of ${sessions.length} so far`);
    }
    assert(this.components.registry.size === sessions.length, 'every stored session must be restored');
    await this.components.groups.restore(onProgress);
  }

  async #restorePage(page: readonly StoredSession[], state: RecoveredState): Promise<void> {
    const { factory } = this.components;
    const durable = page.filter(({ record }) => record.beginnings.length > 0);
    const consumers = durable.map(({ clientId, record: { beginnings, holder } }) => {
      return { consumer: factory.consumerOf(clientId), beginnings, generation: holder?.since };
    });
    const places = await this.#deps.messages.cursors.readAll(consumers);
    const transient = page.filter(({ record }) => record.beginnings.length === 0);
    await Promise.all([
      ...durable.map((stored, i) => this.#restoreOne(stored, at(places, i), state)),
      ...transient.map((stored) => this.#restoreOne(stored, [], state)),
    ]);
  }

  async #restoreOne(
    stored: StoredSession,
    positions: readonly number[],
    { recovered, checkpoint }: RecoveredState,
  ): Promise<void> {
    const { clientId, record } = stored;
    const { checkpoints } = this.components;
    const { cursors, pendingRetained, replays } = this.#deps.messages;
    const subscriptions = await replays.pinned(clientId, stored.subscriptions);
    const resume = checkpoints.resumePoint(checkpoint, stored, positions);
    // No object spread: it creates a hidden class per object, which slows a startup with many sessions.
    const { positions: from, committed, unread } = resume;
    const found = { positions: from, committed, unread, recovered: recovered.get(clientId) };
    const session = this.components.factory.restore(stored, found);
    if (session.durable !== undefined) cursors.restored(session.durable, positions);
    const dropped = await this.components.subscriptions.restore(session, subscriptions);
    checkpoints.restoreSession(session, resume);
    if (stored.subscriptionsAre === 'apart') {
      session.takeUnsaved(); // unchanged since they were stored
      if (dropped.length > 0) session.restoreUnsaved(new Map(dropped.map((number) => [number, undefined])));
    }
    if (subscriptions.some(({ retained }) => retained === 'owed')) pendingRetained.restored(session);
    this.components.lifecycle.restored(session, record);
  }

  /**
   * Moves the sessions of a former multi-broker cluster to this broker's log. This broker is now the only one, so it
   * owns them all.
   */
  async #takeFromMany(): Promise<void> {
    const taken: Session[] = [];
    for (const session of this.components.registry.values())
      if (session.holder !== undefined && session.holder.broker !== STANDALONE_EPOCH) taken.push(session);
    for (let i = 0; i < taken.length; i += RESTORE_BATCH_SIZE) {
      this.#deps.onProgress?.(`taking over the sessions of other brokers, ${i} of ${taken.length} so far`);
      await Promise.all(
        taken.slice(i, i + RESTORE_BATCH_SIZE).map(async (session) => {
          session.holder = session.holder && { ...session.holder, broker: STANDALONE_EPOCH };
          await session.writer.save();
        }),
      );
    }
  }

  /** Stops all delivery to clients. This is the first phase of shutdown; in-flight work must finish before close(). */
  async closeLinks(): Promise<void> {
    const { store, clock, logger, messages } = this.#deps;
    const { backlogScan: search, groups, forwarded: borrowed, exclusive, recordCleanup } = this.components;
    this.components.adoption.close();
    search.close();
    store.expedite(clock, () => {
      logger.warn('client disconnects could not be recorded: the metadata does not respond');
    });
    await groups.close();
    await this.components.lifecycle.close();
    borrowed.close();
    await exclusive.close();
    recordCleanup.close();
    messages.close();
  }

  async close(): Promise<void> {
    assert(this.components.lifecycle.isClosed, 'the registry must be closed before the final snapshot');
    await this.#deps.sessionLog.whenIdle();
    await this.#snapshotIfDue(ENTRIES_WORTH_A_SNAPSHOT); // so that the next startup reads no messages
    const { handoverRecord, groups, checkpoints } = this.components;
    await checkpoints.close();
    await handoverRecord.leave(groups.owners());
    await this.#deps.messages.cursors.close();
  }

  /** Removes the subscriptions that connected clients may no longer read. Messages already sent are not recalled. */
  recheckSubscriptions(): void {
    this.components.recheck.begin();
  }

  /** See EngineQueries.rewindClient(). */
  rewindClient(clientId: string, options: RewindOptions): Promise<RewindResult> {
    const { clock, logger, shards, storage, limitReporter, permissions } = this.#deps;
    const { reader, index } = this.#deps.messages;
    const { registry, lifecycle, rewinder, writeTimeout } = this.components;
    return rewindClient(clientId, options, {
      clock,
      logger,
      shards,
      storage,
      events: limitReporter.events,
      permissions,
      reader,
      index,
      registry,
      lifecycle,
      rewinder,
      writeTimeout,
    });
  }

  /** Implements StoreIncoming of delayed-publisher.ts. Rejects if the packet id cannot be stored. */
  async storeIncoming(clientId: string, packetId: number, at: StoredAt): Promise<void> {
    const session = this.components.registry.get(clientId);
    if (session !== undefined) await this.components.unreleased.persist(session, packetId, at);
  }

  async #snapshotIfDue(entriesMax?: number): Promise<void> {
    const { messages, sessionLog } = this.#deps;
    if (messages.hasAbandonedAppend()) return; // a snapshot would claim that all appends are accounted for
    await sessionLog.snapshotIfDue(this.components.logEnds(), () => this.components.qos2Tracker.states(), entriesMax);
  }
}
