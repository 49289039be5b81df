import type { ShareMember } from '../routing/share-strategy.js';
import type { DeliveryStats } from './delivery-stats.js';
import type { Assignment } from './session-delivery.js';

/** A receiver of messages of a share group: a session here, or a client of another broker. */
export interface GroupMember extends ShareMember {
  readonly lifetime: 'transient' | 'durable';
  /** True while the client has a connection, at this broker or another one. */
  readonly isConnected: boolean;
  /**
   * Gives the message to the member. `refused` when the member has no room, or may not read this message: then the
   * group asks another member. The owner of the assignment hears nothing more of a message that leaves at QoS 0.
   */
  take(assignment: Assignment, stats: DeliveryStats): 'taken' | 'refused';
  /** Called when the queue of a group is nearly full (send-pace.ts). */
  hurry?(): void;
}
