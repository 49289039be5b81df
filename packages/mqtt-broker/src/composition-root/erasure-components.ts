// The components that erase messages by topic filter.

import { ErasureParticipant } from '../operations/erasure/erasure-participant.js';
import { MessageErasure } from '../operations/erasure/message-erasure.js';
import { StepFrames } from '../operations/erasure/step-frames.js';
import type { DeadLetterComponents } from './dead-letter-components.js';
import type { DeliveryComponents } from './delivery-components.js';
import type { EngineContext } from './engine-context.js';
import type { PublishingComponents } from './publishing-components.js';
import type { QueueComponents } from './queue-components.js';

export interface ErasureComponents {
  readonly erasure: MessageErasure;
  readonly erasureFrames: StepFrames;
}

export function createErasureComponents(
  deps: EngineContext & DeliveryComponents & PublishingComponents & DeadLetterComponents & QueueComponents,
): ErasureComponents {
  const { clock, cluster, storage, meta, shards, retained, delayedStore, discards } = deps;
  const { deadLetters, groupCoordinator, inboxes, forwarded, crashGuard, jobs } = deps;
  const shared = { clock, cluster, shards, retained, delayedStore, discards };

  // Takes the steps that concern this broker's appends and memory.
  const participant = new ErasureParticipant({
    ...shared,
    reader: deps.reader,
    publishPath: deps.publishPath,
    catchUp: deps.catchUp,
    registry: deps.registry,
    sequencers: deps.sequencers,
    shareDispatcher: deps.shareDispatcher,
    deadLetters,
    queueLetters: deps.queueLetters,
    groupCoordinator,
    groupHolders: [inboxes, forwarded, groupCoordinator, crashGuard, jobs, deadLetters],
    liveTopics: deps.liveTopics,
    traces: deps.traces,
  });
  // Plans and runs an erasure.
  const { options, deadLetterShard } = deps;
  const erasure = new MessageErasure({
    ...shared,
    tenant: options.tenant,
    storage,
    meta,
    deadLetterShard,
    participant,
  });
  // Reaches the peers for an application's erasure.
  const erasureFrames = new StepFrames({ clock, cluster, erasure });
  return { erasure, erasureFrames };
}
