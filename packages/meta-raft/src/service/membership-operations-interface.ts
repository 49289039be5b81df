import type { Membership, MembershipStep, NodeId } from '../core/types.js';
import type { ClusterClient, MaintenanceClient } from '../gen/etcdserverpb/rpc.js';

/** The membership operations that the Cluster service needs from the node. */
export interface ClusterAccess {
  membership(): Membership;
  /**
   * On the leader, makes one simple change to the current membership in all groups. Resolves when it is applied
   * locally. Rejects with UNAVAILABLE on timeout.
   */
  change(steps: readonly MembershipStep[], timeoutMs: number): Promise<unknown>;
  /**
   * On the leader, resolves when every change made before the call is applied. Rejects with UNAVAILABLE if that cannot
   * be confirmed.
   */
  confirm(timeoutMs: number): Promise<void>;
  /**
   * Transfers leadership before this node is removed. Resolves with the leader, which is still this node if there is no
   * successor.
   */
  stepDown(timeoutMs: number): Promise<'here' | ClusterClient>;
  /**
   * On the leader, demotes another voter that is shutting down, if that makes the quorum smaller. For example, one of
   * two nodes can then continue by itself.
   */
  demoteStoppingVoter(node: NodeId, timeoutMs: number): Promise<void>;
  /** Returns a member's progress as seen by the leader. `unheard` means that it has acknowledged nothing yet. */
  progressOf(node: NodeId): 'unheard' | 'behind' | 'caught-up';
  /** Returns the leader, which handles membership changes; undefined if none is known. */
  leader(): 'here' | ClusterClient | undefined;
  /** Returns the leader's Maintenance client; undefined if this node is the leader or none is known. */
  leaderMaintenance(): MaintenanceClient | undefined;
}
