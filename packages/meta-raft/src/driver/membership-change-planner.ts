// Plans the transition from one membership to another as a sequence of legal simple changes.

import { allMembers, incarnationOf, isMember, isVoter } from '../core/membership.js';
import type { Membership, MembershipStep, NodeId } from '../core/types.js';

/** Returns the next legal simple change from `current` toward `wanted`, or no steps if none is possible now. */
export function nextSteps(
  current: Membership,
  wanted: Membership,
  caughtUp: (node: NodeId) => boolean,
): readonly MembershipStep[] {
  if (current.voters.length === 0) return [];
  const known = attributeSteps(current, wanted);
  if (known.length > 0) return known;
  for (const node of allMembers(wanted)) {
    if (!isMember(current, node)) return [{ change: 'add-learner', node }, ...attributesOf(wanted, node)];
  }
  for (const node of wanted.voters) {
    if (!isVoter(current, node) && caughtUp(node)) return [{ change: 'add-voter', node }];
  }
  const { retired = [] } = wanted;
  for (const node of allMembers(current)) {
    const isLastVoter = current.voters.length === 1 && current.voters[0] === node;
    if (isMember(wanted, node) || isLastVoter) continue;
    return [{ change: retired.includes(node) ? 'retire' : 'remove', node }];
  }
  for (const node of wanted.learners) {
    if (isVoter(current, node) && current.voters.length > 1) return [{ change: 'add-learner', node }];
  }
  return [];
}

/** Returns the steps that update the addresses and incarnations of remaining members, and that retire removed nodes. */
function attributeSteps(current: Membership, wanted: Membership): MembershipStep[] {
  const common = allMembers(wanted).filter((node) => isMember(current, node));
  const facts = common.flatMap((node) =>
    attributesOf(wanted, node).filter((step) =>
      step.change === 'address'
        ? addressOf(current, node) !== step.address
        : step.change === 'incarnation' && incarnationOf(current, node) === undefined,
    ),
  );
  const gone = (wanted.retired ?? []).filter((node) => !current.retired?.includes(node) && !isMember(current, node));
  return [...facts, ...gone.map((node) => ({ change: 'retire', node }) as const)];
}

export function attributesOf(wanted: Membership, node: NodeId): MembershipStep[] {
  const address = addressOf(wanted, node);
  const incarnation = incarnationOf(wanted, node);
  return [
    ...(address === undefined ? [] : [{ change: 'address', node, address } as const]),
    ...(incarnation === undefined ? [] : [{ change: 'incarnation', node, incarnation } as const]),
  ];
}

function addressOf({ addresses }: Membership, node: NodeId): string | undefined {
  return addresses?.find((member) => member.node === node)?.address;
}
