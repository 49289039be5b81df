// Decommissions a node of any role, running or dead. Each request derives the next step from the state of the cluster,
// so it can be repeated from any node, at any time. The re-replication controller moves the data.

import { segmentsToMove, setJournalNodeMode } from '@robustmq/journal-engine/client';
import { RuntimeError } from '@robustmq/node-runtime';
import {
  type ClusterTopology,
  checkDecommission,
  forgetNode,
  type ProbedNode,
  probeCluster,
  readDecommission,
  recordDecommission,
} from '@robustmq/roles';
import * as z from 'zod';
import { nodeId } from '../api-schemas/v2/common-fields.js';
import { Decommission, type ProblemDetails } from '../api-schemas/v2/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { clusterAccess, nodeCalls } from './cluster-access.js';
import { assertSafe, force, type RemovalRequest, withRemovalLock } from './departure-guard.js';
import { unregisterJournalNode } from './journal.js';
import { assertAllowed, removeFromMembers } from './membership.js';
import { stopNode } from './node-lifecycle.js';
import { stillRegistered } from './offline-check.js';
import { type Context, defineOperation } from './operation.js';
import { notFound, unavailable } from './operation-error.js';
import { checkRemoval } from './quorum-checks.js';

const STOP_MS_MAX = 15_000;

export const decommissionNode = defineOperation({
  summary: 'Moves the messages and clients off a running or dead node, and removes it for good; repeat until `done`',
  method: 'POST',
  path: '/nodes/{nodeId}/decommission',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({ nodeId, force }),
  output: Decommission,
  preview: async (request, context) => {
    const { nodeId: node } = request;
    const { isKnown, isMember, running, segments, topology, warnings } = await planDecommission(request, context);
    if (!isKnown) return { message: `Node ${node} is already decommissioned.`, wouldDelete: {} };
    const sentences = [
      `Node ${node} would be removed for good: its id and its data directory could not be used again.`,
      segments > 0 && `Its replicas of ${plural(segments, 'segment')} would move to other nodes first.`,
      isMember && 'It would no longer be a metadata member.',
      running && 'Its process would stop.',
    ];
    return {
      message: sentences.filter(Boolean).join(' '),
      wouldDelete: { nodes: 1 },
      warnings: [...warnings, ...redundancyWarnings(topology, node)],
    };
  },
  run: async (request, context) => {
    const plan = await planDecommission(request, context);
    if (plan.isKnown && !plan.hasBegun) await begin(request, context);
    const step = await (plan.running ? retire(plan, plan.running, context) : cleanUp(plan, context));
    const warnings = [...plan.warnings, ...(step.warnings ?? [])];
    return { ...step, done: step.phase === 'done', segmentsLeftToMove: plan.segments, warnings };
  },
  audit: (input, { done }) => (done ? `decommissioned node ${input.nodeId}` : undefined),
});

interface Plan {
  readonly request: RemovalRequest;
  readonly topology: ClusterTopology;
  /** False once nothing is left of the node. */
  readonly isKnown: boolean;
  readonly hasBegun: boolean;
  readonly isMember: boolean;
  /** Set while the node is registered. */
  readonly running: ProbedNode | undefined;
  readonly segments: number;
  /** Offline journal nodes that may have to replace the replicas of the running node. */
  readonly awaited: readonly number[];
  readonly warnings: readonly string[];
}

type Step = Pick<Decommission, 'phase' | 'message' | 'warnings'>;

/** Errors: NOT_FOUND; NODE_STILL_REGISTERED; CONFLICT if the node cannot leave. */
async function planDecommission(request: RemovalRequest, context: Context<'metadata'>): Promise<Plan> {
  const { nodeId: node } = request;
  const { topology, registered, membership } = await probeCluster(node, await clusterAccess(context));
  const disk = topology.journal.disks.find(({ replica }) => replica.node === node);
  const isKnown = disk !== undefined || topology.nodes.some(({ id }) => id === node);
  const isMarked = (await readDecommission(await context.meta(), node)) !== undefined;
  if (!isKnown && !isMarked)
    throw notFound(
      `Node ${node} not found; see \`nodes list\`.`,
      'A stopped broker that stores nothing has already left.',
    );
  const running = registered.find((one) => one.nodeId === node);
  if (running && !running.state && !running.isStopping) throw stillRegistered(node);
  const member = membership?.members.find(({ id }) => id === node);
  if (membership && member) assertAllowed(checkRemoval(membership, member)); // even if forced
  const awaited = running && !request.force ? offlineJournalNodes(topology).filter((id) => id !== node) : [];
  return {
    request,
    topology,
    isKnown,
    hasBegun: isMarked && disk?.mode !== 'serves',
    isMember: member !== undefined,
    running,
    segments: segmentsToMove(topology.journal, node, awaited),
    awaited,
    warnings: running?.isStopping ? [] : assertSafe(checkDecommission(topology, node), request),
  };
}

function offlineJournalNodes({ journal: { disks } }: ClusterTopology): number[] {
  const serving = new Set(disks.filter(({ mode }) => mode === 'serves').map(({ replica }) => replica.node));
  return [...serving].filter(
    (id) => !disks.some(({ replica, standing }) => replica.node === id && standing === 'live'),
  );
}

async function begin(request: RemovalRequest, context: Context<'metadata'>): Promise<void> {
  const { nodeId: node } = request;
  const meta = await context.meta();
  const drain = async () => {
    await recordDecommission(meta, node, 'begun');
    await setJournalNodeMode(meta, node, 'drains');
  };
  await withRemovalLock(request, context, drain, checkDecommission);
  await context.audit(`started to decommission node ${node}${request.force ? ', by force' : ''}`);
}

const movingReplicas = (node: number, segments: number, awaited: readonly number[] = []): Step => ({
  phase: 'movingReplicas',
  message: [
    `Moving the replicas of node ${node}: ${plural(segments, 'segment')} left.`,
    ...awaited.map((id) => `They may need node ${id}, which is offline: start or decommission it.`),
  ].join(' '),
});

/** Empties a running node, and then stops it. */
async function retire(plan: Plan, running: ProbedNode, context: Context<'metadata'>): Promise<Step> {
  const { nodeId: node, state, clients, isStopping } = running;
  const stopping = { phase: 'stopping', message: `Node ${node} is stopping.` } as const;
  if (isStopping || state === undefined) return stopping;
  if (plan.segments > 0) return movingReplicas(node, plan.segments, plan.awaited);
  // A shutdown drains the clients, but a removed member exits without doing so.
  if (plan.isMember && clients > 0 && (await drainClients(running, context)))
    return { phase: 'movingClients', message: `Moving the clients of node ${node}: ${clients} left.` };
  await withRemovalLock(plan.request, context, () =>
    plan.isMember ? removeMember(node, context) : requestStop(running, context),
  );
  return stopping;
}

/** Removes the records of a node that is down. The membership comes first, because a dead voter weakens the quorum. */
async function cleanUp({ request, topology, isMember, segments }: Plan, context: Context<'metadata'>): Promise<Step> {
  const { nodeId: node } = request;
  if (isMember) await withRemovalLock(request, context, () => removeMember(node, context));
  await recordDecommission(await context.meta(), node, 'removed');
  if (segments > 0) return movingReplicas(node, segments);
  const warnings = await unregisterJournalNode(node, context);
  if (warnings === 'is live') return { phase: 'stopping', message: `Node ${node} is stopping.` };
  await forgetNode(await context.meta(), node);
  return {
    phase: 'done',
    message: `Node ${node} is decommissioned.`,
    warnings: [...warnings, ...redundancyWarnings(topology, node)],
  };
}

async function removeMember(node: number, context: Context<'metadata'>): Promise<void> {
  await removeFromMembers(node, context);
  // This may be the removed node itself. It cannot restart as a member, and the next request repeats the write.
  await recordDecommission(await context.meta(), node, 'removed').catch(() => {});
  await context.audit(`removed node ${node} from the metadata members`);
}

/** Returns false if the clients cannot move before the node stops, as in active-standby mode. */
async function drainClients(
  { nodeId: node, addresses, state }: ProbedNode,
  context: Context<'metadata'>,
): Promise<boolean> {
  if (state?.phase !== 'running' || !state.isHealthy) return state?.phase === 'drained';
  try {
    await (await nodeCalls(context)).change(addresses['grpc'] ?? '', { kind: 'drain' }, node);
    return true;
  } catch (error) {
    if (error instanceof RuntimeError && error.code === 'USAGE') return false;
    throw error;
  }
}

async function requestStop({ nodeId: node, addresses }: ProbedNode, context: Context<'metadata'>): Promise<void> {
  const { caller } = context;
  await recordDecommission(await context.meta(), node, 'removed'); // a service manager may restart it at once
  const input = { operation: `${stopNode.method} ${stopNode.path}`, input: { nodeId: node }, dryRun: false, caller };
  const request = { question: 'command', input, timeoutMs: STOP_MS_MAX };
  const { problem }: { readonly problem?: ProblemDetails } = await (await nodeCalls(context)).ask(
    addresses['grpc'] ?? '',
    request,
    node,
  );
  if (problem) throw unavailable(`Node ${node} did not stop: ${problem.detail}`);
}

function redundancyWarnings({ metadata, journal }: ClusterTopology, node: number): string[] {
  const voters = metadata?.voters.filter((voter) => voter !== node).length ?? 0;
  const staying = journal.disks.filter(({ replica, mode }) => replica.node !== node && mode === 'serves');
  const nodes = new Set(staying.map(({ replica }) => replica.node)).size;
  const factor = journal.sets.reduce((most, set) => Math.max(most, set.replicationFactor), 0);
  const isStoring = journal.disks.some(({ replica }) => replica.node === node);
  return [
    metadata?.voters.includes(node) === true &&
      voters < 3 &&
      `With ${plural(voters, 'voter')} left, one failure loses the quorum.`,
    isStoring &&
      nodes > 0 &&
      nodes < factor &&
      `Add a node to replace node ${node}: the replication factor of ${factor} exceeds the ${plural(nodes, 'remaining journal node')}. Only if the cluster is to stay smaller, run \`journal set-replication-factor ${nodes}\`.`,
  ].filter((warning) => warning !== false);
}
