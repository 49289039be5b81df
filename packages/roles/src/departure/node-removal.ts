// Removes a node permanently. The same steps, in the same order, serve `nodes delete`, a node that replaces a dead one,
// `recover` and the background cleanup. The next step is derived from the state of the cluster and is idempotent, so
// any of them can continue a removal that another has begun.

import { forgetJournalNode, setJournalNodeMode } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert, unreachable } from '@robustmq/stdx/assert';
import { forgetHolders } from '../broker-election/claim-record.js';
import { checkDecommission, checkNodeRemoval } from '../fault-tolerance/departure-check.js';
import { readDecommission, recordDecommission } from '../node-table/decommission-record.js';
import { forgetNode } from '../node-table/expected-nodes.js';
import { keyOf, prefixesDeletedBy } from '../node-table/node-keys.js';
import type { NodeRow } from '../node-table/node-rows.js';
import type { ProbedCluster, ProbedNode } from './cluster-probe.js';
import type { DepartureCheck } from './departure-lock.js';

export interface Removal {
  readonly node: number;
  /** Undefined until the removal is recorded in the metadata and the node's journal is draining. */
  readonly progress: NodeRow['decommission'];
  /** Whether the node is a Raft member of the metadata service. */
  readonly isMember: boolean;
  /** Set while the node is registered. */
  readonly running?: Pick<ProbedNode, 'isStopping' | 'clients'> | undefined;
  /** Whether the removal must wait until the journal has moved the node's replicas to other nodes. */
  readonly hasReplicasToMove: boolean;
  /**
   * Whether `recover` has already removed the node from the metadata and the journal. Its id may then be used again.
   */
  readonly isLost?: boolean;
}

/** What a removal waits for, or `done`. */
export type RemovalPhase = 'movingReplicas' | 'movingClients' | 'stopping' | 'done';

/**
 * `excludeNode` records the node as removed, so that it cannot start again. `unregister` deletes it from the journal
 * and from the expected nodes. `giveUp` releases the claims and keys of a node that `recover` has removed.
 */
export type RemovalStep =
  | 'drainJournal'
  | 'drainClients'
  | 'removeMember'
  | 'stop'
  | 'excludeNode'
  | 'unregister'
  | 'giveUp'
  | 'awaitReplicas'
  | 'awaitStop';

/** The actions that differ between the callers that remove a node. */
export interface Remover {
  readonly meta: MetaClient;
  /** Calls `act` if the check allows it, and throws otherwise. Default: the caller has checked. */
  readonly guard?: (check: DepartureCheck, act: () => Promise<void>) => Promise<unknown>;
  /** Required if the node is a member of the metadata. */
  readonly removeMember?: () => Promise<unknown>;
  /** Needed for a running node. `drainClients` returns false if the clients cannot move before the stop. */
  readonly process?: { drainClients(): Promise<boolean>; stop(): Promise<void> } | undefined;
  /** Gives up the replicas that could not move. Default: the removal waits for them. */
  readonly abandonReplicas?: () => Promise<void>;
  readonly onStep?: (step: RemovalStep) => Promise<void>;
}

export function removalOf(node: number, cluster: ProbedCluster): Omit<Removal, 'hasReplicasToMove'> {
  const { rows, topology, registered, membership } = cluster;
  const isServing = topology.journal.disks.some(({ replica, mode }) => replica.node === node && mode === 'serves');
  return {
    node,
    progress: isServing ? undefined : rows.find(({ id }) => id === node)?.decommission,
    isMember: membership?.members.some(({ id }) => id === node) ?? false,
    running: registered.find(({ nodeId }) => nodeId === node),
  };
}

/** The steps that can be taken now. Pure. */
export function removalSteps({ progress, isMember, running, hasReplicasToMove, isLost }: Removal): RemovalStep[] {
  if (isLost) return ['giveUp'];
  const steps: RemovalStep[] = progress === undefined ? ['drainJournal'] : [];
  if (running === undefined) {
    // Remove the member before waiting for the replicas, because a dead voter weakens the quorum.
    if (isMember) steps.push('removeMember');
    if (progress !== 'removed') steps.push('excludeNode');
    return [...steps, hasReplicasToMove ? 'awaitReplicas' : 'unregister'];
  }
  if (running.isStopping) return [...steps, 'awaitStop'];
  if (hasReplicasToMove) return [...steps, 'awaitReplicas'];
  // A shutdown drains the clients, but a removed member exits without doing so.
  if (isMember && running.clients > 0) steps.push('drainClients');
  return [...steps, isMember ? 'removeMember' : 'stop', 'awaitStop'];
}

/** Takes steps until one has to wait. Errors: MetaError, JournalError, and those of the remover. */
export async function advanceRemoval(removal: Removal, remover: Remover): Promise<RemovalPhase> {
  for (const step of removalSteps(removal)) {
    const waitingFor = await takeStep(step, removal.node, remover);
    if (waitingFor) return waitingFor;
    await remover.onStep?.(step);
  }
  return 'done';
}

/** For the nodes that a recovery has given up. Errors: MetaError. */
export async function removeLostNodes(meta: MetaClient, lost: readonly number[]): Promise<void> {
  const removal = { progress: undefined, isMember: false, hasReplicasToMove: false, isLost: true };
  for (const node of lost) await advanceRemoval({ ...removal, node }, { meta });
}

/** Returns what the removal has to wait for, or undefined if the step is complete. */
async function takeStep(step: RemovalStep, node: number, remover: Remover): Promise<RemovalPhase | undefined> {
  const { meta, guard = (_, act) => act(), abandonReplicas } = remover;
  const exclude = () => recordDecommission(meta, node, 'removed');
  switch (step) {
    case 'drainJournal':
      await guard(checkDecommission, async () => {
        await recordDecommission(meta, node, 'begun');
        await setJournalNodeMode(meta, node, 'drains');
      });
      return undefined;
    case 'drainClients':
      return (await requireAction(remover.process).drainClients()) ? 'movingClients' : undefined;
    case 'removeMember':
      await guard(checkNodeRemoval, async () => {
        await requireAction(remover.removeMember)();
        // This write can fail if the removed node itself runs it. That is harmless: the node cannot restart as a
        // member, and a later step repeats the write.
        await exclude().catch(() => {});
      });
      return undefined;
    case 'stop':
      await guard(checkNodeRemoval, async () => {
        await exclude(); // before the stop, because a service manager may restart the node at once
        await requireAction(remover.process).stop();
      });
      return undefined;
    case 'excludeNode':
      await exclude();
      return undefined;
    case 'unregister': {
      const outcome = await forgetJournalNode(meta, node);
      if (outcome === 'is live') return 'stopping';
      if (outcome === 'has something') {
        // The journal still depends on the node's disks.
        if (abandonReplicas === undefined) return 'movingReplicas';
        await abandonReplicas();
      }
      await forgetNode(meta, node);
      return undefined;
    }
    case 'giveUp': {
      await forgetHolders(meta, [node]);
      const keys = prefixesDeletedBy('removal').map((prefix) => prefix + node);
      if ((await readDecommission(meta, node)) === 'begun') keys.push(keyOf('decommission', node));
      const marker = { put: { key: keyOf('lost', node), value: Buffer.from('{}') } };
      await meta.transact({ when: [], then: [marker, ...keys.map((key) => ({ delete: { key } }))] });
      return undefined;
    }
    case 'awaitReplicas':
      return 'movingReplicas';
    case 'awaitStop':
      return 'stopping';
    default:
      return unreachable(step);
  }
}

function requireAction<Action>(action: Action | undefined): Action {
  assert(action !== undefined, 'the remover can take every step of this removal');
  return action;
}
