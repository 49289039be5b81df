// Planted faults modelled on bugs in Raft implementations. ../README.md has the rules for a fault.

import { META } from './violations.mjs';

const CORE = 'packages/meta-raft/src/core';
const DRIVER = 'packages/meta-raft/src/driver';
const STATE = 'packages/meta-raft/src/state';
const STORAGE = 'packages/meta-raft/src/storage';
const SERVICE = 'packages/meta-raft/src/service';

export const PLANTED_FAULTS = [
  {
    name: 'ack-before-durable',
    what: 'votes and acknowledgements are sent before their state is persisted',
    violations: [META.termForgotten, META.entriesForgotten],
    from: 5,
    file: `${CORE}/unstable-write-tracker.ts`,
    changes: [
      [
        'this.#inFlight.push({ write, promises });',
        'this.#state.messages.push(...promises); this.#inFlight.push({ write, promises: [] });',
      ],
    ],
  },
  {
    name: 'unconditional-truncation',
    what: 'a late, shorter append truncates the log',
    violations: [META.incomplete, META.committedWithoutQuorum, META.leaderLacksEntry],
    from: 6,
    file: `${CORE}/raft-log.ts`,
    changes: [
      ['if (!conflict) return;', 'if (!conflict) { this.#truncateFrom(previous.index + entries.length + 1); return; }'],
    ],
  },
  {
    name: 'commits-earlier-terms',
    what: 'entries of earlier terms are committed by counting replicas',
    violations: [/^the leader of term \d+ commits up to an entry of term/],
    from: 3,
    file: `${CORE}/replicate.ts`,
    changes: [
      [
        'if (reached <= log.commitIndex || log.termAt(reached) !== state.term) return false;',
        'if (reached <= log.commitIndex) return false;',
      ],
    ],
  },
  {
    name: 'compares-only-index',
    what: 'the longer log wins an election, regardless of its last term',
    violations: [META.leaderLacksEntry],
    from: 50_004,
    file: `${CORE}/raft-log.ts`,
    changes: [['return !isAfter(this.last, other);', 'return other.index >= this.last.index;']],
  },
  {
    name: 'counts-pre-votes',
    what: 'a late pre-vote grant counts as a vote',
    violations: [META.twoLeaders],
    from: 3,
    file: `${CORE}/candidate.ts`,
    changes: [['if (response.type !== expected || role.votes', 'if (role.votes']],
  },
  {
    name: 'quorum-of-half',
    what: 'the quorum is one too small',
    violations: [META.committedWithoutQuorum],
    file: `${CORE}/quorum/majority.ts`,
    changes: [
      [
        'return reached[Math.floor(count / 2)] ?? 0;',
        'return reached[Math.floor((count - 1) / 2) - (count > 2 ? 1 : 0)] ?? 0;',
      ],
    ],
  },
  {
    name: 'sorts-as-text',
    what: 'indexes are sorted as text: 10 before 9',
    violations: [META.committedWithoutQuorum],
    from: 2,
    file: `${CORE}/quorum/majority.ts`,
    changes: [['.sort((a, b) => b - a)', '.sort().reverse()']],
  },
  {
    name: 'ignores-outgoing-half',
    what: 'a joint configuration commits with a quorum of its incoming voters alone',
    violations: [META.committedWithoutQuorum],
    from: 141,
    file: `${CORE}/quorum/joint.ts`,
    changes: [['return Math.min(incoming, majorityReached(voters.votersOutgoing, reachedBy));', 'return incoming;']],
  },
  {
    name: 'commit-not-capped',
    what: 'a heartbeat lets a follower commit past its match index',
    violations: [META.incomplete, /^entry \d+ of node \d+ \(term \d+\) is not what was committed/],
    file: `${CORE}/replicate.ts`,
    changes: [['commitIndex: Math.min(state.log.commitIndex, progress.match),', 'commitIndex: state.log.commitIndex,']],
  },
  {
    name: 'reads-without-quorum',
    what: 'a leader confirms a read without contacting a quorum',
    violations: [META.staleRead],
    from: 22,
    file: `${CORE}/leader.ts`,
    changes: [
      [
        'for (const read of leader.reads.confirmThrough(confirmed))',
        'void confirmed; for (const read of leader.reads.confirmThrough(Number.POSITIVE_INFINITY))',
      ],
    ],
  },
  {
    name: 'reads-before-own-commit',
    what: 'a new leader serves reads before it has committed in its term',
    violations: [META.staleRead],
    from: 72,
    file: `${CORE}/leader.ts`,
    changes: [['} else if (log.commitIndex < leader.firstIndex) {', '} else if (log.commitIndex < 0) {']],
  },
  {
    name: 'read-index-lost-on-the-wire',
    what: 'the read index that a follower requests is decoded as 0',
    violations: [META.staleRead],
    from: 17,
    file: 'packages/meta-raft/src/transport/peer-message-codec.ts',
    changes: [['readIndex: body.value.readIndex,', 'readIndex: 0,']],
  },
  {
    name: 'silent-to-passed-terms',
    what: 'leaders and candidates with a stale term are not notified of the new term',
    violations: [/^all heals and nothing works again: .*candidate t\d+ of undefined/],
    from: 51_000,
    seconds: 10,
    file: `${CORE}/handle-message.ts`,
    changes: [['respondToStaleTerm(state, message);\n    return;', 'return;']],
  },
  {
    name: 'two-pending-changes',
    what: 'a membership change starts before the previous one, or the first entry of the term, is applied',
    violations: [/^change \d+ was begun while \d+ is not applied/],
    from: 23,
    file: `${CORE}/leader.ts`,
    changes: [
      ['if (leader.pendingMembershipIndex > state.log.appliedIndex) {', 'if (leader.pendingMembershipIndex < 0) {'],
    ],
  },
  {
    name: 'removed-leader-stays',
    what: 'a removed leader does not step down',
    violations: [/^node \d+ leads and is no voter/],
    from: 29,
    file: `${CORE}/leader.ts`,
    changes: [
      [
        'if (!isVoter(membership, state.id)) {\n      becomeFollower',
        'if (membership.voters.length === 0) {\n      becomeFollower',
      ],
    ],
  },
  {
    name: 'incarnation-unchecked',
    what: 'a node that lost its disk rejoins under its old id',
    violations: [META.termForgotten, META.entriesForgotten],
    from: 3,
    file: `${DRIVER}/peer-incarnations.ts`,
    changes: [
      ['if (expected !== undefined && expected !== incarnation) throw', 'if (peer < 0 && expected) throw'],
      [
        'if (agreed && isEqual(seenFounders, founders) && clusterId ===',
        'if (!agreed || clusterId ===',
        `${DRIVER}/bootstrap.ts`,
      ],
    ],
  },
  {
    name: 'founds-alone',
    what: 'a fresh node bootstraps a cluster of its own',
    violations: [META.twoLeaders],
    file: `${DRIVER}/startup-recovery.ts`,
    changes: [['voters: [...founders].sort((a, b) => a - b)', 'voters: [node]']],
  },
  {
    name: 'snapshot-keeps-old-state',
    what: 'an installed snapshot does not replace the in-memory state',
    violations: [META.statesDiffer],
    from: 2,
    file: `${STORAGE}/persistent-state-machine.ts`,
    changes: [['    this.#state = next;\n', '    this.#state.leases.all();\n']],
  },
  {
    name: 'purges-ahead-of-state',
    what: 'the log is compacted before the state that covers it is durable',
    violations: [META.stateBehindLog],
    from: 13,
    file: `${DRIVER}/ready-executor.ts`,
    changes: [
      [
        'const durable = await stateMachine.flush().catch(',
        'const durable = await Promise.resolve(stateMachine.applied).catch(',
      ],
    ],
  },
  {
    name: 'snapshot-outcome-lost',
    what: 'the result of a snapshot transfer is not reported to the core, so the follower waits forever',
    violations: [META.staysBehind],
    from: 73,
    file: `${CORE}/raft.ts`,
    changes: [
      [
        "if (role.kind === 'leader') role.peers.get(peer)?.snapshotEnded(outcome, ticks);",
        'void role; void outcome; void peer;',
      ],
    ],
  },
  {
    name: 'state-synced-now-and-then',
    what: 'the state is synced only before log compaction, which misses the previous log file of its database',
    violations: [META.stateIncomplete, META.stateBehindLog],
    from: 2,
    file: `${STORAGE}/level-state-store.ts`,
    changes: [
      ['await this.#batch((db) => db.batch(operations, SYNCED));', 'await this.#batch((db) => db.batch(operations));'],
      [
        'await this.#db.unlessFull(this.#drain());\n  }',
        'await this.#db.unlessFull(this.#drain());\n    const synced = this.#written && [this.#operation(HEADER, encodeHeader(this.#written))];\n    if (synced) await this.#batch((db) => db.batch(synced, SYNCED));\n  }',
      ],
    ],
  },
  {
    name: 'header-before-data',
    what: 'the applied index is written separately from its data',
    violations: [META.stateIncomplete],
    from: 192,
    file: `${STORAGE}/level-state-store.ts`,
    changes: [
      [
        'await this.#batch((db) => db.batch(operations, SYNCED));\n',
        'const last = operations.splice(-1);\n      await this.#batch((db) => db.batch(last, SYNCED));\n      await this.#batch((db) => db.batch(operations, SYNCED));\n',
      ],
    ],
  },
  {
    name: 'nested-in-two-changes',
    what: 'a nested transaction is applied as a separate change',
    violations: [/^a pair is \S+ and /],
    file: `${STATE}/transaction.ts`,
    changes: [
      [
        'answers: steps.map((step) => execute(context, writer, step)) };',
        'answers: steps.map((step) => execute(context, context.versions.write(), step)) };',
      ],
    ],
  },
  {
    name: 'clock-in-apply',
    what: 'the result of a command depends on the clock of the replica',
    violations: [META.statesDiffer],
    file: `${STATE}/kv-state-machine.ts`,
    changes: [
      [
        'this.leases.grant(id, ttlMs, index);',
        'this.leases.grant(id, ttlMs, index + Math.floor(performance.now() * 1000));',
      ],
    ],
  },
  {
    name: 'stale-leader-renews',
    what: 'a lease is renewed without confirming leadership',
    violations: [/^the lease \d+ was to live until/],
    from: 102,
    file: `${SERVICE}/replicated-state-access.ts`,
    changes: [
      [
        "await this.#deps.replication.readBarrier({\n      pace: 'with heartbeats',\n      ...(timeoutMs === undefined ? {} : { timeoutMs }),\n    });\n    const kept",
        'void timeoutMs;\n    const kept',
      ],
    ],
  },
  {
    name: 'damaged-log-is-cut',
    what: 'corruption in the middle of the log is treated as a torn write, and truncated',
    violations: [META.entriesForgotten, META.termForgotten],
    from: 100_265, // few seeds corrupt a relevant, unapplied entry before a power loss
    file: 'packages/wal/src/frame-scanner.ts',
    changes: [['if (header.sequence - header.groupIndex > sequence)', 'if (header.sequence < 0)']],
  },
  {
    name: 'writes-behind-torn-record',
    what: 'a database is written to after running out of space, past a record that it will lose',
    violations: [META.stateBehindLog, META.stateIncomplete],
    from: 13,
    file: `${STORAGE}/reopen-after-disk-full.ts`,
    changes: [
      [
        'if (!this.#reopening || !isShortage(error)',
        'if (isShortage(error)) continue;\n        if (!this.#reopening || !isShortage(error)',
      ],
    ],
  },
  {
    name: 'leads-with-hung-disk',
    what: 'a leader whose disk hangs does not step down',
    violations: [/^node \d+ leads, and its disk hangs/],
    from: 73,
    file: `${DRIVER}/multi-raft.ts`,
    changes: [['nowMs - oldest.sinceMs <= diskStallMs)', 'nowMs - oldest.sinceMs <= diskStallMs * 1e9)']],
  },
  {
    name: 'sync-error-ignored',
    what: 'a failed write counts as successful',
    violations: [META.termForgotten, META.entriesForgotten],
    from: 9,
    file: `${DRIVER}/multi-raft.ts`,
    changes: [['if (error) this.#failAll(error);\n        else for', 'for']],
  },
  {
    name: 'watch-skips-compacted',
    what: 'a watch that lags behind the retained history silently skips changes',
    violations: [/^reliable: watch .* is missing/],
    from: 69,
    file: `${STATE}/watch-hub.ts`,
    changes: [['if (this.#nextRevision < store.compactedRevision) {', 'if (this.#nextRevision < 0) {']],
  },
  {
    name: 'retries-apply-twice',
    what: 'a retried write is not deduplicated',
    violations: [/^repeated: \S+ was written at revision/],
    from: 3,
    file: `${SERVICE}/replicated-state-access.ts`,
    changes: [
      [
        'const attempt = identity && repeated(identity, ambiguous);',
        'const attempt = identity && ambiguous > 99 ? repeated(identity, ambiguous) : undefined;',
      ],
    ],
  },
  {
    name: 'strands-proposals',
    what: 'a proposer is not notified of lost leadership or of a timeout',
    violations: [/^a call on node \d+ never settles/],
    from: 446,
    file: `${DRIVER}/pending-proposals.ts`,
    changes: [
      ['if (proposal.term > term) continue;', 'if (proposal.term > 0 && term > 0) continue;'],
      [
        "if (proposal.call.expire(nowMs, 'the command was committed')) this.#appended.delete(index);",
        'void index; void nowMs; void proposal;',
      ],
    ],
  },
  {
    name: 'paused-peer-never-probed',
    what: 'lost appends to a follower are never retried',
    violations: [META.staysBehind],
    from: 2,
    file: `${CORE}/progress.ts`,
    changes: [['    this.lastActiveTick = tick;\n    this.#resume();', '    this.lastActiveTick = tick;']],
  },
  {
    name: 'votes-with-lost-entries',
    what: 'a member that has lost acknowledged entries votes like any other',
    violations: [META.leaderLacksEntry],
    from: 2000018,
    file: `${DRIVER}/log-integrity.ts`,
    changes: [['if (!ends) return true;', 'if (!ends || candidate) return true;']],
  },
];
