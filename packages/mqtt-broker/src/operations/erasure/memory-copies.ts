// Visits the messages that a broker holds in memory, and may deliver or store again.

import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { SequencerRegistry } from '../../publishing/retained/delivery/sequencer-registry.js';
import type { MessageCopy } from '../../sessions/delivery/delivery-interfaces.js';
import { Session } from '../../sessions/state/session.js';
import type { ShareDispatcher } from '../../share-groups/dispatch/share-dispatcher.js';

export interface MemoryCopiesDeps {
  readonly clock: Clock;
  readonly registry: SessionRegistry;
  readonly sequencers: SequencerRegistry;
  readonly shareDispatcher: ShareDispatcher;
  /** Whatever else holds the messages of share groups. */
  readonly groupHolders: readonly { copies(): Iterable<MessageCopy> }[];
}

export interface CopyVisitor {
  /** Called for a message that stays with its holder. It may be called twice for one. */
  onHeld(copy: MessageCopy, queue: string): void;
  /** Returns whether to remove a message from a queue. Other queues may hold the same object. */
  dropsQueued(message: OutgoingMessage, queue: string): boolean;
}

/** The name in discard records if the holder does not know the group. */
const ANY_GROUP = '$share';

/** A message of a share group moves between the group and its members, so those are visited without a pause. */
export async function visitCopies(visitor: CopyVisitor, deps: MemoryCopiesDeps): Promise<void> {
  const { clock, registry, sequencers, shareDispatcher, groupHolders } = deps;
  const visitSession = (session: Session): void => {
    const { clientId, delivery } = session;
    for (const copy of sequencers.of(session)?.held.messages() ?? []) visitor.onHeld(copy, clientId);
    for (const copy of delivery.copies()) visitor.onHeld(copy, clientId);
    delivery.dropQueued?.((message) => visitor.dropsQueued(message, clientId));
  };
  const members = new Set<Session>();
  await forEachTimeSliced(clock, [...registry.values()], visitSession);
  for (const { shareName, queue, memoryQueue, group } of shareDispatcher.allBacklogs()) {
    for (const copy of queue.copies()) visitor.onHeld(copy, shareName);
    for (const message of queue.unlogged) visitor.onHeld({ message }, shareName);
    memoryQueue.retainWhere(({ message }) => !visitor.dropsQueued(message, shareName));
    for (const { session } of group.members) if (session instanceof Session) members.add(session);
  }
  for (const session of members) visitSession(session);
  for (const holder of groupHolders) for (const copy of holder.copies()) visitor.onHeld(copy, ANY_GROUP);
}
