/**
 * The call metadata key that selects a Raft group. It defaults to `metadata`, because stock clients are unaware of
 * groups.
 */
export const GROUP_KEY = 'robustmq-group';
/** If `true`, requires a member that has a leader and whose state is not stalled. */
export const REQUIRE_LEADER_KEY = 'hasleader';
