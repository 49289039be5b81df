// Removes a lost node from the metadata membership, the journal and the broker list, in that order. Every step is
// idempotent, so the operation is repeated until the replicas are re-created, and after an error.

import {
  listJournalNodes,
  readReplicaLayout,
  segmentsToMove,
  setJournalNodeMode,
} from '@robustmq/journal-engine/client';
import { removeMember } from '@robustmq/meta-raft/client';
import { forgetNode, isTrackedNode, recordDecommission } from '@robustmq/roles';
import * as z from 'zod';
import { nodeId } from '../api-schemas/v2/common-fields.js';
import { NodeRemoval } from '../api-schemas/v2/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { force, previewRemoval, type RemovalRequest } from './departure-guard.js';
import { unregisterJournalNode } from './journal.js';
import { assertAllowed, membershipWithLeader } from './membership.js';
import { assertOffline } from './offline-check.js';
import { type Context, defineOperation } from './operation.js';
import { conflict, notFound } from './operation-error.js';
import { checkRemoval } from './quorum-checks.js';

export const removeNode = defineOperation({
  summary: 'Removes a permanently lost node from the cluster, and re-creates its replicas',
  method: 'DELETE',
  path: '/nodes/{nodeId}',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({ nodeId, force }),
  output: NodeRemoval,
  preview: async (request, context) => {
    const { nodeId: node } = request;
    const { leader, journal, warnings } = await planRemoval(request, context);
    if (!leader && !journal)
      return { message: `Node ${node} stores nothing, and would no longer be reported.`, wouldDelete: {} };
    const { segments = 0, alone = 0 } = journal ?? {};
    const sentences = [
      `Node ${node} would be removed for good: its id and its data directory could not be used again.`,
      leader && 'It would no longer be a metadata member.',
      segments > 0 && `Its ${plural(segments, 'segment replica')} would be re-created from the other nodes.`,
    ];
    const unreplicated = `Node ${node} has the only replica of ${plural(alone, 'shard')}, which cannot be re-created. Start the node instead if its disk is intact.`;
    return {
      message: sentences.filter(Boolean).join(' '),
      wouldDelete: { nodes: 1, segmentReplicas: segments, unreplicatedShards: alone },
      warnings: alone > 0 ? [unreplicated] : warnings,
    };
  },
  run: async (request, context) => {
    const { nodeId: node } = request;
    const { leader, journal, warnings } = await planRemoval(request, context);
    const meta = await context.meta();
    const removedFromMetadata = leader !== undefined && (await removeMember(node, leader, context)) === 'removed';
    if (removedFromMetadata) await context.audit(`removed node ${node} from the metadata members`);
    const isPermanent = leader !== undefined || journal !== undefined;
    if (isPermanent) await recordDecommission(meta, node, 'removed');
    // A forced removal does not wait for the replicas that cannot be re-created.
    const replicasLeftToMove =
      journal &&
      (request.force ? segmentsToMove(await readReplicaLayout(meta), node) : journal.segments + journal.shards);
    if (journal?.mode === 'serves') {
      await setJournalNodeMode(meta, node, 'drains');
      await context.audit(`drained the journal of node ${node}, to remove that node`);
    }
    if (replicasLeftToMove) {
      const message = `Re-replicating the data of node ${node}: ${replicasLeftToMove} replicas remaining.`;
      return { message, done: false, removedFromMetadata, replicasLeftToMove };
    }
    const losses = await unregisterJournalNode(node, context);
    if (losses === 'is live') throw conflict(`Node ${node} is running in the journal: stop it first.`);
    await forgetNode(meta, node);
    const message = `Node ${node} is removed.${isPermanent ? ' Its id cannot be reused.' : ''}`;
    return { message, done: true, removedFromMetadata, replicasLeftToMove, warnings: [...warnings, ...losses] };
  },
  audit: (input, { done }) => (done ? `removed node ${input.nodeId}${input.force ? ', by force' : ''}` : undefined),
});

/** `leader` is set if the node is a metadata member. */
async function planRemoval(request: RemovalRequest, context: Context<'metadata'>) {
  const { nodeId: node } = request;
  const membership = context.config().meta.backend === 'embedded' ? await membershipWithLeader(context) : undefined;
  const running = `Node ${node} is running: stop it before you remove it.`;
  await assertOffline(node, context, running);
  const member = membership?.status.members.find(({ id }) => id === node);
  if (member?.progress !== undefined) throw conflict(running); // it has not registered yet
  if (membership && member) assertAllowed(checkRemoval(membership.status, member));
  const meta = await context.meta();
  const journal = (await listJournalNodes(meta)).find((one) => one.node === node);
  if (!member && !journal && !(await isTrackedNode(meta, node)))
    throw notFound(`Node ${node} not found; see \`nodes list\`.`);
  return { leader: member && membership?.leader, journal, warnings: await previewRemoval(request, context) };
}
