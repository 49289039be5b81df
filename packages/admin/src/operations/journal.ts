// The journal nodes, and the replication of their data.

import {
  forgetJournalNode,
  giveUpNodes,
  type JournalNodeHoldings,
  listJournalNodes as listHoldings,
  mostCopiesOfShards,
  setJournalNodeMode,
} from '@robustmq/journal-engine/client';
import { countReplicas, forgetNode, mostMissingFirst } from '@robustmq/roles';
import * as z from 'zod';
import { nodeId, PAGE } from '../api-schemas/v2/common-fields.js';
import { JournalDrain, JournalNode, JournalNodeList, JournalReplication } from '../api-schemas/v2/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { itemOperation } from './item-operation.js';
import { assertOffline } from './offline-check.js';
import { type Context, defineOperation } from './operation.js';
import { conflict, notFound } from './operation-error.js';
import { pageOf } from './paging.js';

const REPLICA_COUNT_MS_MAX = 5_000;

const OfNode = z.strictObject({ nodeId });

const toJournalNode = (holdings: JournalNodeHoldings): JournalNode => ({
  nodeId: holdings.node,
  zone: holdings.zone,
  online: holdings.standing === 'live',
  draining: holdings.mode === 'drains',
  segmentReplicaCount: holdings.segments,
  shardsLedCount: holdings.shards,
  singleReplicaShardCount: holdings.alone,
  fullyReplicatedOnOtherNodes: holdings.isSpare,
  filesAwaitingDeletion: holdings.filesToRemove,
  failedDisks: [...holdings.deadDisks],
});

export const listJournalNodes = defineOperation({
  summary: 'Lists the journal nodes and what they store',
  method: 'GET',
  path: '/journal/nodes',
  role: 'view',
  needs: 'metadata',
  input: z.strictObject(PAGE),
  output: JournalNodeList,
  run: async (page, { meta }) =>
    pageOf((await listHoldings(await meta())).map(toJournalNode), page, (node) => node.nodeId),
});

const getJournalNode = itemOperation(listJournalNodes, { noun: 'journal node', input: OfNode, output: JournalNode });

const getJournalReplication = defineOperation({
  summary: 'Returns how well the stored messages are replicated',
  method: 'GET',
  path: '/journal/replication',
  role: 'view',
  needs: 'node',
  output: JournalReplication,
  run: async (_, { meta, node }) => {
    const count = await countReplicas(await meta(), AbortSignal.timeout(REPLICA_COUNT_MS_MAX), mostMissingFirst);
    return {
      highestReplicationFactor: await mostCopiesOfShards(await meta()),
      worstShardAvailableReplicas: count?.least,
      underReplicatedSegments: node.facts.clusterHealth?.underReplicatedSegments ?? 0,
    };
  },
});

export const drainJournalNode = defineOperation({
  summary: 'Moves all stored messages off a node, to decommission it',
  method: 'POST',
  path: '/journal/nodes/{nodeId}/drain',
  role: 'admin',
  needs: 'metadata',
  input: OfNode,
  output: JournalDrain,
  run: async (input, { meta }) => {
    const result = planDrain(input.nodeId, await listHoldings(await meta()));
    await setJournalNodeMode(await meta(), input.nodeId, 'drains');
    return result;
  },
  audit: (input) => `started to drain the journal of node ${input.nodeId}`,
});

/** Describes the effect of a drain and the operator's next step. Errors: NOT_FOUND. */
function planDrain(node: number, nodes: readonly JournalNodeHoldings[]): JournalDrain {
  const { standing, alone } = holdingsOf(node, nodes);
  if (!nodes.some((other) => other.node !== node && other.mode === 'serves' && other.standing === 'live'))
    return {
      message: `Node ${node} is marked for draining, but no other node can take its data: the drain starts when one joins. To cancel it, run \`journal serve ${node}\`.`,
      blockedBy: 'noOtherNode',
    };
  if (alone > 0)
    return {
      message: `The drain cannot proceed: ${describeSoleReplicas(node, alone)}`,
      blockedBy: 'unreplicatedShards',
    };
  const until = 'when `journal nodes` reports that nothing is left, or that all its data is replicated elsewhere';
  const message =
    standing === 'gone'
      ? `Node ${node} is offline: its data is being replicated to other nodes. Run \`journal forget ${node}\` ${until}.`
      : `Node ${node} is draining. Stop it ${until}.`;
  return { message };
}

export const resumeJournalNode = defineOperation({
  summary: 'Returns a drained journal node to service',
  method: 'POST',
  path: '/journal/nodes/{nodeId}/resume',
  role: 'admin',
  needs: 'metadata',
  input: OfNode,
  run: async ({ nodeId: node }, { meta }) => {
    if ((await setJournalNodeMode(await meta(), node, 'serves')) === 'unknown') throw unknownNode(node);
    return { message: `Node ${node} is back in service.` };
  },
  audit: (input) => `returned the journal of node ${input.nodeId} to service`,
});

export const removeJournalNode = defineOperation({
  summary: 'Removes a stopped, fully drained node from the journal',
  method: 'DELETE',
  path: '/journal/nodes/{nodeId}',
  role: 'admin',
  needs: 'metadata',
  input: OfNode,
  preview: async ({ nodeId: node }, context) => {
    const { segments } = await planRemoval(node, context);
    const replicas = `Its ${plural(segments, 'segment replica')} would be given up; other nodes have the same data.`;
    const message = `Node ${node} would be removed from the journal. ${segments > 0 ? replicas : 'It stores nothing.'}`;
    return { message, wouldDelete: { segmentReplicas: segments } };
  },
  run: async ({ nodeId: node }, context) => {
    const { survivor } = await planRemoval(node, context);
    const meta = await context.meta();
    if (survivor !== undefined) await giveUpNodes(meta, { nodes: [node], survivor, nowMs: context.clock.wallTime() });
    else if ((await forgetJournalNode(meta, node)) !== 'forgotten') throw conflict(inService(node));
    await forgetNode(meta, node);
    const warnings = [
      survivor !== undefined &&
        'Empty its journal directory before you restart it: the cluster no longer uses that data.',
      context.config().meta.backend === 'embedded' &&
        `If node ${node} is still a metadata member, it still counts toward the quorum: remove it with \`members remove ${node}\`.`,
    ];
    return { message: `Node ${node} is no longer on the list.`, warnings: warnings.filter((one) => one !== false) };
  },
  audit: (input) => `removed node ${input.nodeId} from the journal`,
});

/** `survivor` is set if the node still holds replicas, which other nodes have too. */
async function planRemoval(node: number, context: Context<'metadata'>) {
  holdingsOf(node, await listHoldings(await context.meta()));
  await assertOffline(node, context, inService(node));
  const nodes = await listHoldings(await context.meta());
  const { segments, shards, isSpare, alone } = holdingsOf(node, nodes);
  if (segments + shards === 0) return { segments, survivor: undefined };
  const survivor = nodes.find((other) => other.node !== node && other.standing === 'live')?.node;
  if (isSpare && survivor !== undefined) return { segments, survivor };
  throw conflict(
    alone > 0
      ? describeSoleReplicas(node, alone)
      : `Node ${node} still holds replicas; run \`journal drain ${node}\`, and wait until \`journal nodes\` reports that nothing is left.`,
  );
}

function holdingsOf(node: number, nodes: readonly JournalNodeHoldings[]): JournalNodeHoldings {
  const found = nodes.find((one) => one.node === node);
  if (found === undefined) throw unknownNode(node);
  return found;
}

const inService = (node: number) =>
  `Node ${node} is in service; drain it, wait until nothing is left, and stop it first.`;

const unknownNode = (node: number) => notFound(`Node ${node} is not a journal node; see \`journal nodes\`.`);

function describeSoleReplicas(node: number, shards: number): string {
  const what = shards === 1 ? '1 shard has its only replica' : `${shards} shards have their only replica`;
  return `${what} on node ${node}. Set journal.replication_factor = 2 on all nodes and restart them one at a time to create more replicas.`;
}

export const journalOperations = {
  listJournalNodes,
  getJournalNode,
  getJournalReplication,
  drainJournalNode,
  resumeJournalNode,
  removeJournalNode,
};
