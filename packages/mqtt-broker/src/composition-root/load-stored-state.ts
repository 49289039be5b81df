// Creates the components that hold the engine's stored state, loads them, and joins the cluster. start-broker.ts
// explains the notation of the comments.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import { LowWatermarks } from '../cluster/low-watermarks.js';
import { DelayedStore } from '../delayed/delayed-store.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import type { Backlog } from '../limits/backlog.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { CachedPageReader } from '../log/cached-page-reader.js';
import { DispatchedOffsets } from '../log/dispatched-offsets.js';
import { DataLossReporter } from '../losses/data-loss-reporter.js';
import { RetainedStore } from '../retained/retained-store.js';
import { CursorCommitter } from '../session/cursor-committer.js';
import { SessionStore } from '../session/session-store.js';
import { type OpenedLog, SessionLogManager } from '../session-lifecycle/session-log-manager.js';
import { type JoinedShards, openShardsAndJoin } from '../shard-lifecycle/open-shards-and-join.js';
import { HandoverRecord } from '../shared-subscriptions/handover-record.js';
import { StoredGroupNames } from '../shared-subscriptions/stored-group-names.js';
import { closeStores } from './shutdown-order.js';

interface StoredStateDeps {
  readonly storage: ShardStorage;
  readonly otherStorages: readonly string[];
  readonly meta: MetaClient;
  readonly sessionMeta: MetaClient;
  readonly cluster: ClusterFacade;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limitReporter: LimitViolationReporter;
  readonly newBacklog: () => Backlog;
  readonly gathersWrites: boolean | undefined;
  readonly onProgress: ((text: string) => void) | undefined;
}

interface StoredState extends JoinedShards {
  readonly losses: DataLossReporter;
  readonly retained: RetainedStore;
  readonly delayedStore: DelayedStore;
  readonly sessionStore: SessionStore;
  readonly sessionLogManager: SessionLogManager;
  readonly recoveredState: OpenedLog;
  readonly lowWatermarks: LowWatermarks;
  readonly dispatched: DispatchedOffsets;
  readonly reader: CachedPageReader;
  readonly cursors: CursorCommitter;
  readonly handoverRecord: HandoverRecord;
  readonly groupNames: StoredGroupNames;
}

/** On failure, nothing is left open or loading, except `cluster`. Errors: StorageError, MetaError, INVALID_OPTION. */
export async function loadStoredState(options: ResolvedEngineOptions, deps: StoredStateDeps): Promise<StoredState> {
  const { storage, otherStorages, meta, sessionMeta, cluster, clock, logger } = deps;
  const { limitReporter, newBacklog, gathersWrites = false, onProgress } = deps;
  const { tenant, retainedMessagesMax, retainedBytesMax, retainedAgeSecondsMax } = options;
  const { delayedMessagesMax, delayedBytesMax, cursorCommitIntervalMs, trimIntervalMs } = options;
  const failure = new AbortController();
  const { signal } = failure;

  // Logs and stores the ranges of lost messages. Shutdown: close().
  // - retained, delayedStore, sessionLogManager, reader, streamReader: messagesLost(range)
  // - engineStats(): unconfirmed
  const openingLosses = DataLossReporter.open({ meta, tenant, clock, logger, onProgress });
  // The retained messages. close() ends the expiry and the retries; like publishPath, it accepts writes until the
  // storage closes. Shutdown: close(), unfollow().
  // - publishPath, duplicatePublish: admits(message), store(message, onOverdue), removeOlder(message),
  //   timeOfNext(message), recordRepeat(message)
  // - publishPath: show(message), recordInTransit(message), backlog
  // - duplicatePublish: isRepeatOf(topic, clientId), storeOlder(message, sinceMs)
  // - subscriptions: mayMatch(filter)
  // - retainedOnSubscribe: mayMatch(filter), settledSoon(), allKnown()
  // - retainedReader: match(filter), allKnown(), bytesOf(topic), isBeingReplaced(topic), expiryOf(message),
  //   expire(...messages)
  // - wills: settledSoon(), isChangedSince(topic, timeMs)
  // - delayed: settledSoon(), changedAtMs(topic), lastChangeMs(topic)
  // - silence: settledSoon(), match(filter)
  // - queries: get(topic), match(filter), count(filter), first(query, timeSlices), bytesOf(topic), expiryOf(message),
  //   changedAtMs(topic), removedTopics(), removeOlder(message), timeOfNext(message), size
  // - cluster: pendingWrites()
  // - writesSettled(): settled()
  // - startEngine(): follow(awaitPeerWrites)
  // - engineStats(): size, bytes
  const openingRetained = openingLosses.then((losses) =>
    RetainedStore.open({
      options: { tenant, retainedMessagesMax, retainedBytesMax, retainedAgeSecondsMax },
      storage,
      clock,
      logger,
      limitReporter,
      losses,
      newBacklog,
      onProgress,
      signal,
    }),
  );
  // The delayed messages that are not yet published. Shutdown: stopRetriesAndDrain().
  // - delayed: admits(message), store(message, delaySeconds, origin), takeDue(nowMs, maxCount), putBack(entry),
  //   read(entry), remove(entry), mark(entry, message, origin), unmark(mark), shift(byMs), follow(epoch, onAdded),
  //   unfollow(), stopRetriesAndDrain(), backlog, nextDueAtMs, nextKey, messagesMax, marks
  // - unreleased, logEnds(): end
  // - loadStoredState(): id
  // - hasAbandonedAppend(): hasAbandonedAppend
  // - engineStats(): size, bytes
  const openingDelayedStore = openingLosses.then((losses) =>
    DelayedStore.open({
      options: { tenant, delayedMessagesMax, delayedBytesMax },
      storage,
      clock,
      logger,
      limitReporter,
      losses,
      newBacklog,
      onProgress,
      signal,
    }),
  );
  const stores = [openingLosses, openingRetained, openingDelayedStore] as const;
  const loading = Promise.all(stores);
  // Opens the message shards, and calls cluster.join(conditions, report). `shards`, `layout` and `plan` describe the
  // shards, and hold nothing to close. Components only read them, except streamChanges, which calls
  // layout.appending(assign), shards.add(slots) and shards.route(plan).
  const join = () =>
    openShardsAndJoin(options, { storage, otherStorages, meta, sessionMeta, cluster, clock, logger, onProgress });
  // Load the slow data before joining. Once this broker has joined, peers wait for it on every new filter.
  const joining = cluster.admitsPeers ? loading.then(join) : join();
  const abortStartup = async (error: unknown): Promise<never> => {
    failure.abort(error); // a store stops after the page that it is reading
    await Promise.allSettled([joining, closeStores(stores)]);
    throw error;
  };
  const [{ shards, layout, plan }, [losses, retained, delayedStore]] = await Promise.all([joining, loading]).catch(
    abortStartup,
  );

  // The session records in the metadata. Shutdown: expedite(clock, onUnresponsive).
  // - SessionRecordWriter: read(clientId), write(clientId, changes, revision),
  //   remove(clientId, subscriptions, revision)
  // - sessionLogManager: load(onProgress), write(clientId, changes, revision)
  // - adoption: ownedBy(isHolder, onProgress), read(clientId), readMany(clientIds), readWithSubscriptions(clientId),
  //   write(clientId, changes, revision)
  // - fetcher: read(clientId)
  // - exclusive: readWithSubscriptions(clientId)
  // - writeTimeout: endCalls(error), oldestCall, writeWaitedMs
  // - layout, on its own instance: load(onProgress), write(clientId, changes, revision)
  // - plausibleClocks(), on its own instance: lastTime()
  const sessionStore = new SessionStore(cluster.fencedMeta(sessionMeta), tenant, {
    clock,
    logger,
    lingers: gathersWrites,
  });
  // Opens and recovers the session logs, of this broker and of stopped brokers. Shutdown: nothing to close.
  // - loadStoredState(): open(epoch, sessionStore)
  // - adoption: recover(epoch, firstEpochOf), remove(epoch), endsNow()
  // - catchUp: endsNow()
  const sessionLogManager = new SessionLogManager({
    storage,
    logger,
    tenant,
    shards,
    delayedShard: delayedStore.id,
    losses,
    onProgress,
  });
  const recoveredState = await sessionLogManager.open(cluster.epoch, sessionStore).catch(abortStartup);

  // Access to the stored messages, cursors and share groups.

  // The offsets below which the brokers agree that the log may be trimmed. Shutdown: nothing to close.
  // - startEngine(): publish(ends)
  // - cursors: beginTrim(), agree(neededOffsets, knowsAll)
  // - receiver, rewinder, groups, forwarded: lowerTo(positions)
  // - adoption: of(epoch), forget(epoch)
  const lowWatermarks = new LowWatermarks({ meta: cluster.meta, tenant, cluster });
  // How far each shard is dispatched, and how far it is known to be written. Shutdown: nothing to close.
  // - publishPath: moveTo(at)
  // - publishPath, follower, fetcher: recordEnd(at)
  // - streamChanges: addShard(start)
  // - publishPath, shares, checkpoints, PersistentSessionDelivery: endOf(shard), ends()
  // - cursors, replays, consumers, follower, queries: endOf(shard), knownEndOf(shard)
  // - changedSubscriptions, groups: ends(), knownEnds()
  // - subscriptions: knownEnds(), knownEndOf(shard)
  // - streamReader: knownEndOf(shard)
  // - factory, catchUp, rewinder, receiver, sender, cluster, logSize(), startEngine(): ends()
  const dispatched = new DispatchedOffsets(shards.ends);
  const onLost = losses.messagesLost.bind(losses);
  // Reads the message shards through a page cache. Shutdown: nothing to close.
  // - PersistentSessionDelivery, shares, replays, publishPath: read(shard, range), onFailed(consumer, error)
  // - consumers, backlogScan, rewindClient(): read(shard, range)
  // - PersistentSessionDelivery: readAt(at, consumer)
  // - publishPath: accept(shard, page)
  // - PersistentSessionDelivery, queries, engineStats(): counter
  // - backlogScan, logSize(): bytesRead
  const reader = new CachedPageReader({ storage, clock, logger, limitReporter, onLost }, shards.ids);
  // Commits cursors and trims the log, on timers. An `owner` is a PersistentSessionDelivery, a group's backlog or a
  // replay, and `consumer` is its name in the storage. forget() deletes the cursors of an owner that has ended, and
  // remove() those of a consumer without an owner. release() stops tracking an owner, but leaves its cursors stored,
  // for example for a peer that takes over. Shutdown: close().
  // - startEngine(): start(callbacks)
  // - PersistentSessionDelivery, shares: moved(owner, shard)
  // - replays: moved(owner, shard), restored(owner, offsets), committedOf(owner), commit(owner),
  //   commitAllShards(owner), forget(owner), release(owner)
  // - groups: read(consumer, record), find(consumer), restored(owner, offsets), committedOf(owner),
  //   commitAllShards(owner), release(owner), remove(consumer)
  // - routing: commit(owner), forget(owner), release(owner)
  // - rewinder: committedOf(owner), commit(owner), commitAllShards(owner)
  // - recovery: readAll(consumers), restored(owner, offsets)
  // - receiver: read(consumer, record), restored(owner, offsets)
  // - adoption: peekAll(consumers)
  // - sender: suspend(owner)
  // - lifecycle: resume(owner)
  // - subscriptions: committedOf(owner)
  // - streamChanges: addShard(start)
  // - checkpoints: storedMessages
  // - engineStats(): countStored(counter)
  const cursors = new CursorCommitter({
    storage,
    clock,
    logger,
    options: { cursorCommitIntervalMs, trimIntervalMs },
    endOf: (shard) => dispatched.endOf(shard),
    knownEndOf: (shard) => dispatched.knownEndOf(shard),
    lowWatermarks,
    shards,
  });
  // What a group coordinator leaves for its successor. Shutdown: leave(backlogs).
  // - groups: take(), of(name, ends)
  const handoverRecord = new HandoverRecord(cluster.fencedMeta(meta), { tenant, logger });
  // The names of the groups that have a cursor. Shutdown: nothing to close.
  // - groups: read(), add(name), remove(name)
  const groupNames = new StoredGroupNames(cluster.fencedMeta(meta), tenant);
  return {
    losses,
    retained,
    delayedStore,
    shards,
    layout,
    plan,
    sessionStore,
    sessionLogManager,
    recoveredState,
    lowWatermarks,
    dispatched,
    reader,
    cursors,
    handoverRecord,
    groupNames,
  };
}
