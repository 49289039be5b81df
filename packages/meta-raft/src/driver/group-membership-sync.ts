// Keeps a cluster's Raft groups aligned, so that they have the same members and the same leader.
//
// The first group's membership is the cluster's membership. A node that leads both the first group and another group
// updates the other group step by step. If the leader changes, the new leader resumes that work. This is one reason why
// all groups have the same leader. The other is that they can then share heartbeats, forwarded writes and fsyncs.
//
// A node joins the first group before the other groups, and leaves it after them. Every member of any group is
// therefore a member of the first group. So the leader of any group knows the first group's leader, and no group
// depends on a node that was removed from the cluster. An interrupted removal is rolled back, because the first group
// still contains the node.
//
// There is one race, because the logs of two groups have no common order. Another group can change leader just before
// the first group removes a node. The new leader may then add the node back to its own group. If the removed node later
// becomes leader of that group, it sees no leader in the first group and transfers its leadership.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { allMembers, changeMembership, isMember, isVoter } from '../core/membership.js';
import { quorumVote } from '../core/quorum/joint.js';
import type { Membership, MembershipStep, NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import { attributesOf, nextSteps } from './membership-change-planner.js';
import type { RaftGroup } from './raft-group.js';

/** The part of a Raft group that alignment uses. */
export type AlignedGroup = Pick<
  RaftGroup<unknown>,
  | 'group'
  | 'status'
  | 'matchOf'
  | 'isPeerActive'
  | 'onLeadership'
  | 'changeMembership'
  | 'transferLeadership'
  | 'handOver'
>;

export interface GroupAlignmentDeps {
  readonly first: AlignedGroup;
  readonly others: readonly AlignedGroup[];
  readonly clock: Clock;
  readonly logger: Logger;
  /** The retry delay for an incomplete pass, in milliseconds: one election timeout. */
  readonly retryMs: number;
}

/** A learner that lags by at most this many entries is promoted, because it catches up in a few round trips. */
const CAUGHT_UP_ENTRIES = 1_000;

/** The polling interval while a membership change waits for a condition. */
const POLL_INTERVAL_MS = 20;

/**
 * If the first group has no leader for this many election timeouts, this node stops leading the other groups. An
 * election takes less time.
 */
const LEADERLESS_TIMEOUTS = 6;

export class GroupMembershipSync {
  readonly #deps: GroupAlignmentDeps;
  readonly #unsubscribe: (() => void)[];
  #pass: 'none' | 'running' | 'again' = 'none';
  #timer: Timer | undefined;
  /**
   * The nodes that each change in progress removes. They leave the other groups before they leave the first group. Each
   * change has its own entry, so that its failure does not roll back a concurrent removal of the same node.
   */
  readonly #leaving = new Set<readonly NodeId[]>();
  #leaderlessSinceMs: number | undefined;
  #phase: 'open' | 'closed' = 'open';

  constructor(deps: GroupAlignmentDeps) {
    this.#deps = deps;
    this.#unsubscribe = [deps.first, ...deps.others].map((group) => group.onLeadership(() => this.schedulePass()));
  }

  /**
   * Schedules an alignment pass after a leadership or membership change. A failed pass is retried until all groups are
   * aligned.
   */
  schedulePass(): void {
    if (this.#phase === 'closed' || this.#deps.others.length === 0) return;
    if (this.#pass !== 'none') {
      this.#pass = 'again';
      return;
    }
    this.#pass = 'running';
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#deps.clock.setImmediate(() => void this.#run());
  }

  /**
   * Changes the cluster's membership, and resolves when the change is applied locally.
   *
   * Rejects with UNAVAILABLE if:
   *   - this node does not become leader of all groups in time,
   *   - another change is in progress, or
   *   - a group still needs a departing node.
   *
   * Partial changes are rolled back. The caller must read the membership again before it retries.
   *
   * Rejects with UNHEALTHY if the change would leave no live quorum. Such a change could not be rolled back.
   */
  async change(steps: readonly MembershipStep[], timeoutMs: number): Promise<Membership> {
    const { first, others, retryMs, clock } = this.#deps;
    const untilMs = clock.now() + timeoutMs;
    const { membership: before, nodeId: self } = first.status();
    const leadsAll = () => [first, ...others].every(isLocalLeader);
    await this.#until(leadsAll, timeoutMs, () =>
      unavailable('This node is not currently the leader of all metadata groups'),
    );
    const change = { kind: 'simple', steps } as const;
    const outcome = changeMembership(before, change);
    // rejects with the reason
    if (outcome.outcome !== 'changed') return first.changeMembership(change, { basis: before });
    const after = outcome.membership;
    // A newly elected leader may not have had a response from every peer yet.
    if (`${after.voters}` !== `${before.voters}`)
      await this.#until(() => hasLiveQuorum(first, after), 2 * retryMs, unhealthy);
    const leaving = others.length === 0 ? [] : allMembers(before).filter((node) => !isMember(after, node));
    if (leaving.includes(self)) throw unavailable(`Node ${self} is the leader, and no other node can take over yet`);
    this.#leaving.add(leaving);
    try {
      const areGone = () => leadsAll() && !others.some((group) => leaving.some((node) => has(group, node)));
      await this.#until(areGone, timeoutMs, () =>
        unavailable(`A metadata group still needs node ${leaving.join(', ')}`),
      );
      const made = await first.changeMembership(change, {
        basis: before,
        timeoutMs: Math.max(1, untilMs - clock.now()),
      });
      const demoted = made.learners.filter((node) => isVoter(before, node));
      const votesElsewhere = () =>
        others.some((group) => demoted.some((node) => isVoter(group.status().membership, node)));
      // A node requests demotion just before it stops. Do not respond until all groups have demoted it, because they
      // need its acknowledgement to commit that change.
      if (demoted.length > 0)
        await this.#until(
          () => !votesElsewhere(),
          Math.max(1, untilMs - clock.now()),
          () => unavailable(`Node ${demoted.join(', ')} is still a voter in other groups`),
        );
      return made;
    } finally {
      this.#leaving.delete(leaving);
      this.schedulePass();
    }
  }

  close(): void {
    this.#phase = 'closed';
    this.#timer?.cancel();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  /** Runs alignment passes until the condition holds. */
  async #until(holds: () => boolean, timeoutMs: number, failure: () => MetaError): Promise<void> {
    const { clock } = this.#deps;
    const untilMs = clock.now() + timeoutMs;
    while (!holds()) {
      if (clock.now() >= untilMs || this.#phase === 'closed') throw failure();
      this.schedulePass();
      await pause(clock, POLL_INTERVAL_MS);
    }
  }

  async #run(): Promise<void> {
    const isLeaderless = this.#deps.first.status().leader === undefined;
    this.#leaderlessSinceMs = isLeaderless ? (this.#leaderlessSinceMs ?? this.#deps.clock.now()) : undefined;
    const outcomes = await Promise.all(this.#deps.others.map((group) => this.#align(group)));
    const again = this.#pass === 'again';
    this.#pass = 'none';
    if (this.#phase === 'closed') return;
    if (again) this.schedulePass();
    else if (outcomes.includes('later')) {
      this.#timer ??= this.#deps.clock.setTimer(this.#deps.retryMs, () => {
        this.#timer = undefined;
        this.schedulePass();
      });
    }
  }

  async #align(group: AlignedGroup): Promise<'done' | 'later'> {
    if (!isLocalLeader(group)) return 'done'; // the group's leader aligns it
    const { first, logger, clock, retryMs } = this.#deps;
    const { leader, nodeId: node } = first.status();
    try {
      if (leader === undefined) {
        const leaderlessMs = clock.now() - (this.#leaderlessSinceMs ?? clock.now());
        // If this node sees no leader in the first group for so long, it has probably been removed from the cluster.
        if (leaderlessMs > LEADERLESS_TIMEOUTS * retryMs) await group.handOver();
        return 'later';
      }
      if (leader === node) return await this.#follow(group);
      await this.#addAsVoter(group, leader);
      await group.transferLeadership(leader);
      return 'done';
    } catch (error) {
      logger.debug({ group: group.group, error: errorMessage(error) }, 'group alignment failed; will retry');
      return 'later';
    }
  }

  /** Makes the first group's leader a voter in another group, so that it can become leader there. */
  async #addAsVoter(group: AlignedGroup, leader: NodeId): Promise<void> {
    const { membership } = group.status();
    if (isVoter(membership, leader)) return;
    const wanted = this.#deps.first.status().membership;
    if (!isMember(membership, leader)) {
      const steps: MembershipStep[] = [{ change: 'add-learner', node: leader }, ...attributesOf(wanted, leader)];
      await group.changeMembership({ kind: 'simple', steps });
    }
    // Until the node has caught up, its promotion or the leadership transfer to it fails. Both are retried.
    if (!hasCaughtUp(group, leader)) return;
    await group.changeMembership({ kind: 'simple', steps: [{ change: 'add-voter', node: leader }] });
  }

  /**
   * Moves another group toward the first group's applied membership. Only the leader of both groups does this, so that
   * changes cannot conflict.
   */
  async #follow(group: AlignedGroup): Promise<'done' | 'later'> {
    for (;;) {
      const { first, logger } = this.#deps;
      if (this.#phase === 'closed' || !isLocalLeader(first) || !isLocalLeader(group)) return 'done';
      const wanted = without(first.status().membership, [...this.#leaving].flat());
      const { membership } = group.status();
      const steps = nextSteps(membership, wanted, (node) => hasCaughtUp(group, node));
      if (steps.length === 0) return nextSteps(membership, wanted, () => true).length === 0 ? 'done' : 'later';
      await group.changeMembership({ kind: 'simple', steps });
      logger.info({ group: group.group, steps }, 'group membership aligned with the cluster');
    }
  }
}

/** Returns whether the node has nearly all committed entries. Only the group's leader can tell. */
export function hasCaughtUp(group: AlignedGroup, node: NodeId): boolean {
  const match = group.matchOf(node) ?? 0;
  return match > 0 && group.status().commitIndex - match <= CAUGHT_UP_ENTRIES;
}

/** Returns whether a quorum of the voters was recently active. */
function hasLiveQuorum(group: AlignedGroup, membership: Membership): boolean {
  const self = group.status().nodeId;
  const alive = membership.voters.map((node) => [node, node === self || group.isPeerActive(node)] as const);
  return quorumVote(membership, new Map(alive)) === 'won';
}

function unhealthy(): MetaError {
  const message =
    'Too many voters are down: the cluster would have no quorum after this change. Nothing was changed. Start or remove the failed voters first.';
  return new MetaError('UNHEALTHY', message);
}

function unavailable(why: string): MetaError {
  return new MetaError('UNAVAILABLE', `${why}. Nothing was changed; try again.`);
}

function without(membership: Membership, nodes: readonly NodeId[]): Membership {
  if (nodes.length === 0) return membership;
  const stays = (node: NodeId) => !nodes.includes(node);
  return { ...membership, voters: membership.voters.filter(stays), learners: membership.learners.filter(stays) };
}

function has(group: AlignedGroup, node: NodeId): boolean {
  return isMember(group.status().membership, node);
}

function isLocalLeader(group: AlignedGroup): boolean {
  return group.status().role === 'leader';
}
