// The components that delete delivered messages from the middle of the log.

import { LiveSetCollector } from '../operations/compaction/live-set-collector.js';
import { LogCompaction } from '../operations/compaction/log-compaction.js';
import { RoundParticipant } from '../operations/compaction/round-participant.js';
import { StoredGroupNames } from '../share-groups/coordinator/stored-group-names.js';
import type { DeliveryComponents } from './delivery-components.js';
import type { EngineContext } from './engine-context.js';
import type { PublishingComponents } from './publishing-components.js';
import type { QueueComponents } from './queue-components.js';

export function createCompaction(
  deps: EngineContext & DeliveryComponents & PublishingComponents & QueueComponents,
): LogCompaction {
  const { clock, logger, storage, meta, cluster, registry, shards, cursors, endOf, handoverRecord } = deps;
  const { shareDispatcher, publishPath, hasAbandonedAppend, groupCoordinator, checkpoints, deletions, queueStore } =
    deps;
  const { tenant, compactionIntervalMs: intervalMs } = deps.options;

  // Reports what the readers of this broker need.
  const participant = new RoundParticipant({
    clock,
    cluster,
    registry,
    backlogs: () => shareDispatcher.backlogs(),
    horizons: () => publishPath.settledEnds().map((end, shard) => Math.min(end, endOf(shard))),
    checkpointEnds: () => checkpoints.storedEnds,
    discardsCounted: () => deletions.counted(),
    isEnabled: () => intervalMs > 0 && !hasAbandonedAppend(),
  });
  // A separate instance, because a read updates the cache on which the coordinator's writes rely.
  const storedGroups = () => new StoredGroupNames(meta, tenant).read();
  // Asks all brokers for their reports.
  const collector = new LiveSetCollector({
    clock,
    tenant,
    cluster,
    participant,
    groupCoordinator,
    handoverRecord,
    storedGroups,
    cursors,
  });
  return new LogCompaction({
    clock,
    logger,
    storage,
    meta,
    intervalMs,
    shards,
    endOf,
    queueStore,
    participant,
    collector,
  });
}
