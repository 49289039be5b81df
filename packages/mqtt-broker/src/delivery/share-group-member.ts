import type { ShareMember } from '../routing/share-strategy.js';
import type { Assignment, OfferOutcome } from './delivery-interfaces.js';
import type { DeliveryStats } from './delivery-stats.js';

/** A member of a share group: a local session or a client of a peer broker. */
export interface GroupMember extends ShareMember {
  readonly lifetime: 'transient' | 'durable';
  /** True while the client is connected to any broker. */
  readonly isConnected: boolean;
  /** Distinguishes the connections of a remote member. */
  readonly connection?: number | undefined;
  mayRead?(topicName: string): boolean;
  /**
   * Offers a message to the member. Returns `refused` if the member has no capacity or no read permission, and the
   * group then tries another member. The assignment's owner gets no callback for a message sent at QoS 0.
   */
  take(assignment: Assignment, stats: DeliveryStats): OfferOutcome;
  /** Called when the group's queue is nearly full (inflight-byte-limiter.ts). */
  expedite?(): void;
}

/** The member that keeps the group of a declared queue. It acts as a persistent session that never connects. */
export const QUEUE_MEMBER: GroupMember = {
  clientId: '',
  lifetime: 'durable',
  isConnected: false,
  isLocal: false,
  canTakeMessage: false,
  inflightCount: 0,
  take: () => 'refused',
};
