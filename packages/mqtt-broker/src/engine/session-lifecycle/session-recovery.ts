// Restores the sessions that a standalone broker had before its restart.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { SESSION_OPTIONS } from '../../limits/option-tables.js';
import type { UndeliveredRetainedTracker } from '../../publishing/retained/delivery/undelivered-retained-tracker.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import type { Session } from '../../sessions/state/session.js';
import { type RecoveredLog, savedFor } from '../../sessions/state/session-log-recovery.js';
import { STANDALONE_EPOCH } from '../../sessions/state/session-record.js';
import type { StoredSession } from '../../sessions/state/session-store.js';
import type { GroupCoordinator } from '../../share-groups/coordinator/group-coordinator.js';
import { raisedTo } from '../../storage/log/compact-offsets.js';
import type { ActiveSubscriptions } from '../subscribe/active-subscriptions.js';
import type { IndexCheckpoints, LoadedCheckpoint } from './index-checkpoints.js';
import type { SessionFactory } from './session-factory.js';
import type { SessionLifecycle } from './session-lifecycle.js';
import type { OpenedLog } from './session-log-manager.js';
import type { SessionRegistry } from './session-registry.js';

/** The number of sessions whose cursors are read per batch at startup. */
const RESTORE_BATCH_SIZE = 1024;
/**
 * A graceful shutdown skips the snapshot below this many entries, because the next startup replays them in
 * milliseconds.
 */
export const ENTRIES_WORTH_A_SNAPSHOT = 250;
assert(
  ENTRIES_WORTH_A_SNAPSHOT < SESSION_OPTIONS.sessionLogEntriesMax.standard,
  'the shutdown threshold must be below the regular one',
);
/** Each connection takes an epoch, so a burst runs ahead of the clock. */
const EPOCH_LEAD_MS_MAX = 1_000;

/** What a standalone broker has recovered at startup, apart from the session records. */
interface RecoveredState {
  readonly recovered: RecoveredLog['sessions'];
  readonly checkpoint: LoadedCheckpoint | undefined;
}

interface SessionRecoveryDeps {
  readonly clock: Clock;
  /** New session epochs are above `highest`. */
  readonly tickets: { highest: number };
  readonly registry: SessionRegistry;
  readonly lifecycle: SessionLifecycle;
  readonly factory: SessionFactory;
  readonly subscriptions: ActiveSubscriptions;
  readonly groupCoordinator: GroupCoordinator;
  readonly checkpoints: IndexCheckpoints;
  readonly cursors: CursorCommitter;
  readonly replays: ReplaySubscriptions;
  readonly pendingRetained: UndeliveredRetainedTracker;
  /** Writes a snapshot to the session log. */
  readonly snapshot: () => Promise<unknown>;
  /** See StartBrokerDeps. */
  readonly onProgress: ((text: string) => void) | undefined;
}

export class SessionRecovery {
  readonly #deps: SessionRecoveryDeps;

  constructor(deps: SessionRecoveryDeps) {
    this.#deps = deps;
  }

  /** Restores inherited sessions. Wills and timers start only after all sessions are restored. Errors: StorageError. */
  async run({ inherited, sessions: recovered, needsSnapshot, highestEpoch }: OpenedLog): Promise<void> {
    const { clock, tickets, lifecycle, checkpoints, snapshot, onProgress } = this.#deps;
    if (inherited !== undefined) await this.#restore(inherited, { recovered, checkpoint: await checkpoints.loadOwn() });
    // A new session with a lower epoch would inherit the logged handshakes of its client id. Epochs also serve as
    // timestamps, so those of a clock that was ahead are removed from the log instead of being continued.
    const isAhead = highestEpoch > clock.wallTime() + EPOCH_LEAD_MS_MAX;
    // The epochs just above the logged ones may identify earlier wills, and must stay unused if the clock is set back.
    if (!isAhead && highestEpoch > 0)
      tickets.highest = Math.max(tickets.highest, highestEpoch, Math.floor(clock.wallTime()));
    if (needsSnapshot || isAhead) await snapshot();
    await this.#claimFromFormerCluster();
    await lifecycle.startTimers(onProgress);
  }

  async #restore(sessions: readonly StoredSession[], state: RecoveredState): Promise<void> {
    const { onProgress } = this.#deps;
    for (let i = 0; i < sessions.length; i += RESTORE_BATCH_SIZE) {
      if (i > 0) await nextTurn(this.#deps.clock); // storage may answer without I/O
      await this.#restorePage(sessions.slice(i, i + RESTORE_BATCH_SIZE), state);
      onProgress?.(`recovering sessions, ${this.#deps.registry.size} of ${sessions.length} so far`);
    }
    assert(this.#deps.registry.size === sessions.length, 'every stored session must be restored');
    await this.#deps.groupCoordinator.restore(onProgress);
  }

  async #restorePage(page: readonly StoredSession[], state: RecoveredState): Promise<void> {
    const { factory } = this.#deps;
    const durable = page.filter(({ record }) => record.beginnings.length > 0);
    const consumers = durable.map(({ clientId, record: { beginnings, holder } }) => {
      return { consumer: factory.consumerOf(clientId), beginnings, generation: holder?.since };
    });
    const places = await this.#deps.cursors.readAll(consumers);
    const transient = page.filter(({ record }) => record.beginnings.length === 0);
    const restoring = [
      ...durable.map((stored, i) => this.#restoreOne(stored, at(places, i), state)),
      ...transient.map((stored) => this.#restoreOne(stored, [], state)),
    ];
    try {
      await Promise.all(restoring);
    } catch (error) {
      await Promise.allSettled(restoring); // no session may be restored after the engine has closed
      throw error;
    }
  }

  async #restoreOne(
    stored: StoredSession,
    positions: readonly number[],
    { recovered, checkpoint }: RecoveredState,
  ): Promise<void> {
    const { clientId, record } = stored;
    const { checkpoints, cursors, pendingRetained, replays } = this.#deps;
    const subscriptions = await replays.pinToShards(clientId, stored.subscriptions);
    const logged = recovered.get(clientId);
    const saved = savedFor(record, logged);
    const resume = checkpoints.resumePoint(checkpoint, stored, raisedTo(saved?.inflight.firstUnread, positions));
    // No object spread: it creates a hidden class per object, which slows a startup with many sessions.
    const { positions: from, committed, unread } = resume;
    const found = { positions: from, committed, unread, recovered: logged, saved: saved?.inflight };
    const session = this.#deps.factory.restore(stored, found);
    if (session.durable !== undefined) cursors.restored(session.durable, positions);
    const dropped = await this.#deps.subscriptions.restore(session, subscriptions);
    checkpoints.restoreSession(session, resume);
    if (!stored.hasInlineSubscriptions) {
      session.takeUnsaved(); // unchanged since they were stored
      if (dropped.length > 0) session.restoreUnsaved(new Map(dropped.map((number) => [number, undefined])));
    }
    if (subscriptions.some(({ isRetainedOwed }) => isRetainedOwed)) pendingRetained.onRestored(session);
    // Not every epoch reaches the record, and the next one must outdate the saved state.
    this.#deps.lifecycle.restored(session, saved ? { ...record, epoch: saved.epoch } : record);
  }

  /**
   * Moves the sessions of a former multi-broker cluster to this broker's log. This broker is now the only one, so it
   * owns them all.
   */
  async #claimFromFormerCluster(): Promise<void> {
    const taken: Session[] = [];
    for (const session of this.#deps.registry.values())
      if (session.holder !== undefined && session.holder.broker !== STANDALONE_EPOCH) taken.push(session);
    for (let i = 0; i < taken.length; i += RESTORE_BATCH_SIZE) {
      this.#deps.onProgress?.(`taking over the sessions of other brokers, ${i} of ${taken.length} so far`);
      const batch = taken.slice(i, i + RESTORE_BATCH_SIZE);
      await Promise.all(batch.map((session) => this.#deps.lifecycle.claimAsStandalone(session)));
    }
  }
}
