// Membership changes, as pure functions from one membership to the next.
//
// The functions run when an entry is applied, with the same result on every node. An illegal change is then a no-op
// everywhere. The leader's check at proposal time only gives the caller an early error.
//
// A retired node can never become a member again. A member's incarnation never changes, so a node that lost its data
// directory must rejoin with a new id.

import { assert } from '@robustmq/stdx/assert';
import type {
  Incarnation,
  MemberAddress,
  MemberIncarnation,
  Membership,
  MembershipChange,
  MembershipStep,
  NodeId,
} from './types.js';

export const NO_MEMBERSHIP: Membership = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

export type MembershipOutcome = { readonly outcome: 'changed'; readonly membership: Membership } | RefusedChange;

export type RefusedChange =
  /** The change is illegal for the current members. */
  | { readonly outcome: 'illegal'; readonly reason: string }
  /** The change may become legal once the pending change completes. */
  | { readonly outcome: 'not-yet'; readonly reason: string };

export function changeMembership(current: Membership, change: MembershipChange): MembershipOutcome {
  switch (change.kind) {
    case 'initial':
      return bootstrap(current, change);
    case 'simple':
      return changeSimply(current, change.steps);
    case 'joint':
      return enterJoint(current, change.steps, change.leave);
    case 'leave':
      return leaveJoint(current);
    case 'forced':
      return force(current, change.voter);
  }
}

export function isJoint(membership: Membership): boolean {
  return membership.votersOutgoing.length > 0;
}

/** Returns whether the node is a voter in either half of a joint configuration. */
export function isVoter(membership: Membership, node: NodeId): boolean {
  return membership.voters.includes(node) || membership.votersOutgoing.includes(node);
}

export function isMember(membership: Membership, node: NodeId): boolean {
  return isVoter(membership, node) || membership.learners.includes(node);
}

/** Returns all voters and learners, sorted. */
export function allMembers(membership: Membership): NodeId[] {
  return sorted([...membership.voters, ...membership.votersOutgoing, ...membership.learners]);
}

export function incarnationOf({ incarnations }: Membership, node: NodeId): Incarnation | undefined {
  return incarnations?.find((member) => member.node === node)?.incarnation;
}

function bootstrap(
  current: Membership,
  {
    voters,
    incarnations = [],
  }: { readonly voters: readonly NodeId[]; readonly incarnations?: readonly MemberIncarnation[] },
): MembershipOutcome {
  if (current.voters.length > 0) return illegal('the cluster is already bootstrapped');
  if (voters.length === 0) return illegal('a cluster needs at least one voter');
  return changed(incarnations.reduce(setIncarnation, { ...NO_MEMBERSHIP, voters: sorted(voters) }));
}

/** Makes `voter` the only member and retires all others. */
function force(current: Membership, voter: NodeId): MembershipOutcome {
  const { addresses, incarnations } = current;
  const retired = [...allMembers(current), ...(current.retired ?? [])].filter((node) => node !== voter);
  return changed({
    ...NO_MEMBERSHIP,
    voters: [voter],
    ...(addresses ? { addresses } : {}),
    ...(incarnations ? { incarnations } : {}),
    ...(retired.length > 0 ? { retired: sorted(retired) } : {}),
  });
}

function changeSimply(current: Membership, steps: readonly MembershipStep[]): MembershipOutcome {
  if (reusesRetiredId(current, steps)) return illegal(ID_USED);
  if (isJoint(current)) return notYet('a joint configuration must be left first');
  const next = applySteps(current, steps);
  if (next.voters.length === 0) return illegal('the last voter cannot be removed');
  const joined = next.voters.filter((node) => !current.voters.includes(node)).length;
  const left = current.voters.filter((node) => !next.voters.includes(node)).length;
  // If voter sets differ by more than one node, their majorities may not overlap.
  if (joined + left > 1) return illegal('more than one voter changes at once; enter a joint configuration');
  return changed(next);
}

function enterJoint(
  current: Membership,
  steps: readonly MembershipStep[],
  leave: 'auto' | 'explicit',
): MembershipOutcome {
  if (reusesRetiredId(current, steps)) return illegal(ID_USED);
  if (isJoint(current)) return notYet('a joint configuration must be left first');
  if (current.voters.length === 0) return illegal('there is no configuration to join with');
  const next = applySteps({ ...current, votersOutgoing: current.voters, autoLeave: leave === 'auto' }, steps);
  if (next.voters.length === 0) return illegal('the last voter cannot be removed');
  return changed(next);
}

function leaveJoint(current: Membership): MembershipOutcome {
  if (!isJoint(current)) return illegal('there is no joint configuration to leave');
  return changed({
    ...current,
    votersOutgoing: [],
    learners: sorted([...current.learners, ...current.learnersNext]),
    learnersNext: [],
    autoLeave: false,
  });
}

function applySteps(from: Membership, steps: readonly MembershipStep[]): Membership {
  return steps.reduce(applyStep, from);
}

function applyStep(from: Membership, step: MembershipStep): Membership {
  const { node } = step;
  if (step.change === 'address') return setAddress(from, step);
  if (step.change === 'incarnation') return setIncarnation(from, step);
  const voters = without(from.voters, node);
  const learners = without(from.learners, node);
  const learnersNext = without(from.learnersNext, node);
  switch (step.change) {
    case 'add-voter':
      return { ...from, voters: sorted([...voters, node]), learners, learnersNext };
    case 'retire':
      return { ...from, voters, learners, learnersNext, retired: sorted([...(from.retired ?? []), node]) };
    case 'remove':
      return { ...from, voters, learners, learnersNext };
    case 'add-learner':
      // An outgoing voter keeps voting until the group leaves the joint configuration.
      return from.votersOutgoing.includes(node)
        ? { ...from, voters, learners, learnersNext: sorted([...learnersNext, node]) }
        : { ...from, voters, learners: sorted([...learners, node]), learnersNext };
  }
}

function setAddress(from: Membership, { node, address }: MemberAddress): Membership {
  const others = (from.addresses ?? []).filter((other) => other.node !== node);
  return { ...from, addresses: [...others, { node, address }].sort((a, b) => a.node - b.node) };
}

/** Records a member's incarnation, unless one is already recorded. */
function setIncarnation(from: Membership, { node, incarnation }: MemberIncarnation): Membership {
  if (incarnationOf(from, node) !== undefined) return from;
  const all = [...(from.incarnations ?? []), { node, incarnation }];
  return { ...from, incarnations: all.sort((a, b) => a.node - b.node) };
}

const ID_USED = 'the id was used by a node that was removed; give the new node another id';

function reusesRetiredId({ retired = [] }: Membership, steps: readonly MembershipStep[]): boolean {
  return steps.some(({ change, node }) => change.startsWith('add-') && retired.includes(node));
}

/** Drops the addresses and incarnations of non-members. */
function withoutNonMembers(membership: Membership): Membership {
  const { addresses, incarnations, ...rest } = membership;
  const isHere = ({ node }: { readonly node: NodeId }) => isMember(membership, node);
  const kept = { addresses: addresses?.filter(isHere) ?? [], incarnations: incarnations?.filter(isHere) ?? [] };
  return {
    ...rest,
    ...(kept.addresses.length > 0 ? { addresses: kept.addresses } : {}),
    ...(kept.incarnations.length > 0 ? { incarnations: kept.incarnations } : {}),
  };
}

function changed(given: Membership): MembershipOutcome {
  const membership = withoutNonMembers(given);
  const { voters, votersOutgoing, learners, learnersNext } = membership;
  assert(voters.length > 0, 'there is a voter');
  assert(!learners.some((node) => isVoter(membership, node)), 'no node is a voter and a learner');
  assert(
    learnersNext.every((node) => votersOutgoing.includes(node)),
    'a node that is to become a learner is a voter of the outgoing half',
  );
  assert(
    votersOutgoing.length > 0 || (learnersNext.length === 0 && !membership.autoLeave),
    'a membership that is not joint has nothing to leave',
  );
  return { outcome: 'changed', membership };
}

function illegal(reason: string): MembershipOutcome {
  return { outcome: 'illegal', reason };
}

function notYet(reason: string): MembershipOutcome {
  return { outcome: 'not-yet', reason };
}

function without(nodes: readonly NodeId[], node: NodeId): readonly NodeId[] {
  return nodes.includes(node) ? nodes.filter((other) => other !== node) : nodes;
}

function sorted(nodes: readonly NodeId[]): NodeId[] {
  return [...new Set(nodes)].sort((a, b) => a - b);
}
