/**
 * The call metadata key that selects a Raft group. It defaults to `metadata`, because stock clients are unaware of
 * groups.
 */
export const GROUP_KEY = 'robustmq-group';
/** If `true`, requires a member that has a leader and whose state is not stalled. */
export const REQUIRE_LEADER_KEY = 'hasleader';
/** The MemberAdd metadata key for the new node's configured id. Stock clients do not send it. */
export const NODE_ID_KEY = 'robustmq-node';
/** The id of the only cluster that may serve the call. */
export const CLUSTER_ID_KEY = 'robustmq-cluster-id';
