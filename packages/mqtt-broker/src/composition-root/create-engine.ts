// Creates and connects the components of the engine. Each group of components depends on the groups before it.

import type { ResolvedEngineOptions } from '../engine/contract/engine-options.js';
import { SessionRegistry } from '../engine/session-lifecycle/session-registry.js';
import { Engine } from '../engine.js';
import { BackpressureGate } from '../limits/backpressure-gate.js';
import { UnmatchedJobLog } from '../limits/unmatched-job-log.js';
import { initialPolicy } from '../sessions/routing/share-group-policy.js';
import { withDeadLetterStream } from '../share-groups/dead-letters/group-dead-letter.js';
import { readQueues } from '../share-groups/queues/queue-store.js';
import { allStorages } from '../storage/log/stream-shard-assignment.js';
import { setRetention } from '../storage/uptime/retention-settings.js';
import { createAdminComponents } from './admin-components.js';
import { createCompaction } from './compaction-components.js';
import { createConnectComponents } from './connect-components.js';
import { createDeadLetterComponents } from './dead-letter-components.js';
import { createDeliveryComponents, type DeliveryComponents } from './delivery-components.js';
import type { CreateEngineDeps, EngineContext } from './engine-context.js';
import { createErasureComponents } from './erasure-components.js';
import { loadStoredState } from './load-stored-state.js';
import { createPublishingComponents } from './publishing-components.js';
import { createQueueComponents, type QueueComponents } from './queue-components.js';
import { createSessionComponents } from './session-components.js';
import { closeEngine } from './shutdown-order.js';
import { startEngine } from './startup-order.js';

/** Resolves when the broker may accept clients. Errors: StorageError, MetaError, MqttError INVALID_OPTION. */
export async function createEngine(configured: ResolvedEngineOptions, deps: CreateEngineDeps): Promise<Engine> {
  // A stored queue may need the dead-letter stream, which would end if this broker started without it.
  const declared = await readQueues(deps.meta, configured.tenant);
  const names = new Set(declared.map(({ group }) => group));
  const entries = configured.shareGroups.map((entry) => (names.has(entry.group) ? entry : initialPolicy(entry)));
  const policies = [...entries, ...declared];
  const options = { ...configured, streams: withDeadLetterStream(configured.streams, policies) };
  const { storages = {}, meta, sessionMeta, clock, logger, onProgress, batchSessionWrites } = deps;
  const { limitReporter, cluster, quotas } = deps;
  const { tenant, appendingBytesMax: bytesMax, appendingMessagesMax: messagesMax } = options;
  const storage = allStorages(deps.storage, { tenant, otherStorages: storages });
  const otherStorages = Object.keys(storages);
  const newBacklog = () => new BackpressureGate(cluster.backlogs.storage, { bytesMax, messagesMax });

  // No callback may refer to `recoveredState`: it would keep every recovered session record in memory.
  const { recoveredState, ...stored } = await loadStoredState(options, {
    storage,
    otherStorages,
    meta,
    sessionMeta,
    cluster,
    clock,
    logger,
    limitReporter,
    hasQuotas: () => quotas?.isEmpty === false,
    newBacklog,
    batchSessionWrites,
    onProgress,
  });
  const context: EngineContext = {
    ...deps,
    ...stored,
    options,
    storage,
    otherStorages,
    newBacklog,
    endOf: (shard) => stored.dispatched.endOf(shard),
    knownEndOf: (shard) => stored.dispatched.knownEndOf(shard),
    registry: new SessionRegistry(deps.deferredCalls, deps.quotas),
  };

  const delivery: DeliveryComponents = createDeliveryComponents(context, {
    deadLetters: () => letters.deadLetters,
    queueLetters: () => letters.queueLetters,
    deletions: () => queues.deletions,
    queueReconciler: () => queues.queueReconciler,
    transfers: () => queues.transfers,
  });
  const publishing = createPublishingComponents({ ...context, ...delivery });
  const letters = createDeadLetterComponents(
    { ...context, ...delivery, ...publishing },
    { queues: () => queues.queues },
  );
  const messagePath = { ...context, ...delivery, ...publishing, ...letters };
  const queues: QueueComponents = createQueueComponents(messagePath, {
    streamChanges: () => admin.streamChanges,
    sessionLog: () => sessions.sessionLog,
  });
  const sessions = createSessionComponents({ ...messagePath, ...queues }, recoveredState);
  const connect = createConnectComponents({ ...messagePath, ...queues, ...sessions });
  const compaction = createCompaction({ ...messagePath, ...queues });
  const erasure = createErasureComponents({ ...messagePath, ...queues });
  const admin = createAdminComponents({ ...messagePath, ...queues, ...sessions, ...connect, ...erasure, compaction });
  const components = { ...messagePath, ...queues, ...sessions, ...connect, ...erasure, ...admin, compaction };

  await startEngine(recoveredState, {
    ...components,
    servesDuringAdoption: deps.servesDuringAdoption ?? false,
    toClose: components,
  });
  return new Engine({
    ...components,
    shutdownWills: components.lifecycle.shutdownWills,
    delayMaxSeconds: options.delayMaxSeconds,
    unmatchedJobs: new UnmatchedJobLog(context.clock, context.logger),
    setRetention: (retention) => setRetention(retention, context),
    closeComponents: () => closeEngine(components),
  });
}
