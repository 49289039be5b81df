// Selects the messages that may use the disk reserve: due delayed messages, and the dead letters of bridges. Each
// replaces a stored message, which can be deleted only after its replacement is stored. Without the reserve, a disk
// full of such messages could never be freed.

import { clientKind } from '../../access/client-kinds.js';
import { isOutboundDeadLetter } from '../../protocol/dead-letter-format.js';
import type { PendingPublish } from './pending-publish.js';

export const isDelayedProducer = (producerId: string): boolean => /^mqtt\/[^/]+\/delayed\//.test(producerId);

export const delayedProducerId = (tenant: string, key: string): string => `mqtt/${tenant}/delayed/${key}`;

/** Returns the append priority `reclaim`, which may use the disk reserve, if every message replaces a stored one. */
export const reservePriorityOf = (publications: readonly PendingPublish[]): 'reclaim' | undefined =>
  publications.every(replacesStored) ? 'reclaim' : undefined;

const replacesStored = ({ producerId, message }: PendingPublish): boolean =>
  producerId === undefined
    ? clientKind(message.publisherId).publishesDeadLetters &&
      isOutboundDeadLetter(message.topicName, message.properties?.userProperties ?? [])
    : isDelayedProducer(producerId);
