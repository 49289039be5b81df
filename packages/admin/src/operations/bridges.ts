// The bridges to other systems, and the queues of renamed or removed bridges.

import { DeletionStore } from '@robustmq/mqtt-broker/internal';
import { BridgeMetadataStore, clusterBridgeProblems, clusterOrphans, type NodeBridges } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import * as z from 'zod';
import { PAGE, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { Bridge, BridgeList, type OrphanedBridgeQueue } from '../api-schemas/index.js';
import type { Input, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { itemOperation } from './item-operation.js';
import { describeQueued, previewSessionDeletion, withCounts } from './message-deletion.js';
import { type Context, defineOperation, payloadReaderOf } from './operation.js';
import { notFound, unavailable } from './operation-error.js';
import { pageOf } from './paging.js';
import { BRIDGE_STATES } from './peer-names.js';

const name = z.string().max(256);
const OfBridge = z.strictObject({ name: name.describe('The name in the configuration: `[bridges.NAME]`.') });
const formerName = name.describe('The former name of the bridge.');

export const toBridge = (bridge: NodeBridges['bridges'][number], nodeId: number): Bridge => ({
  name: bridge.name,
  nodeId,
  status: BRIDGE_STATES.toApi[bridge.state],
  retryInMs: bridge.nextMs,
  lastError: bridge.why,
  oldestQueuedMessageAgeMs: bridge.behindMs,
  sentMessagesSinceStart: bridge.sentMessagesSinceStart,
  skippedMessagesSinceStart: bridge.skippedMessagesSinceStart,
  rejectedMessagesSinceStart: bridge.refused,
  deadLetters: bridge.deadLetters,
  waitingQos0Messages: bridge.waitingQos0Messages,
  droppedQos0MessagesSinceStart: bridge.droppedQos0MessagesSinceStart,
  heldMessages: bridge.heldMessages,
  busyTopic: bridge.busyTopic,
  originHint: bridge.originHint,
  duplicateMessagesSinceStart: bridge.duplicateMessagesSinceStart,
  loopedMessagesSinceStart: bridge.loopedMessagesSinceStart,
  expiredMessagesSinceStart: bridge.expiredMessagesSinceStart,
  skippedRetainedTopicCount: bridge.skippedRetainedTopicCount,
  skippedRetainedTopics: bridge.skippedRetainedTopics,
});

export const toOrphanedQueue = (queue: ReturnType<typeof clusterOrphans>[number]): OrphanedBridgeQueue => ({
  name: queue.name,
  nodeId: queue.node,
  topicFilters: queue.filters,
  queuedMessages: queue.queued,
  oldestQueuedMessageAgeMs: queue.behindMs,
  deadLetters: queue.deadLetters,
  stillReceivingMessages: queue.isGrowing,
  deliveredByBridge: queue.deliveredBy,
  message: queue.say,
});

export const listBridges = defineOperation({
  summary: 'Lists the bridges to other systems',
  method: 'GET',
  path: '/bridges',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject(PAGE),
  output: BridgeList,
  run: async (page, { cluster, caller }) => {
    const { answers, missing } = await cluster.query('bridges', { reader: payloadReaderOf(caller) });
    const all = answers.flatMap(({ node, bridges }) => bridges.map((bridge) => toBridge(bridge, node)));
    const problems = clusterBridgeProblems(answers);
    return {
      // A bridge that is moving may be reported by two nodes.
      ...pageOf(all, page, (bridge) => `${bridge.name}\0${bridge.nodeId}`),
      orphanedQueues: clusterOrphans(answers).map(toOrphanedQueue),
      ...(problems.length > 0 && { problems }),
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

const getBridge = itemOperation(listBridges, { noun: 'bridge', input: OfBridge, output: Bridge });

export const retryBridge = defineOperation({
  summary: 'Retries a failing bridge immediately',
  method: 'POST',
  path: '/bridges/{name}/retry',
  role: 'operate',
  needs: 'cluster',
  input: OfBridge,
  run: async (input, context) => {
    await queryOwner({ name: input.name, resend: false }, context);
    return { message: `${input.name} retries now; \`bridges list\` shows the result.` };
  },
  audit: (input) => `retried the bridge ${input.name}`,
});

export const resendDeadLetters = defineOperation({
  summary: 'Resends the dead letters of a bridge',
  method: 'POST',
  path: '/bridges/{name}/resend',
  role: 'operate',
  needs: 'cluster',
  input: OfBridge.extend({
    includeExpired: z.boolean().optional().describe('Whether messages that have expired are sent too. Default: false.'),
  }),
  preview: async (input, context) => {
    const {
      letters = 0,
      hasMore,
      ...skipped
    } = await queryOwner({ ...input, resend: true }, context, 'preview bridge');
    const count = `${hasMore ? 'more than ' : ''}${plural(letters, 'dead letter')}`;
    return {
      message: [`${input.name} would resend ${count}.`, ...describeSkipped(skipped)].join(' '),
      wouldDelete: {},
    };
  },
  run: async (input, context) => {
    const { letters = 0, hasMore, ...skipped } = await queryOwner({ ...input, resend: true }, context);
    const count = `${hasMore ? 'more than ' : ''}${plural(letters, 'dead letter')}`;
    const sentences = [
      letters === 0 && !hasMore
        ? `${input.name} has no dead letters to resend.`
        : `${input.name} resends ${count}; \`bridges list\` shows the progress.`,
      ...describeSkipped(skipped),
    ];
    return { message: sentences.join(' ') };
  },
  audit: (input) =>
    `resent the dead letters of the bridge ${input.name}${input.includeExpired ? ', including expired ones' : ''}`,
});

const describeSkipped = ({ unrouted = 0, expired = 0 }: QueryResult<'retry bridge'>): string[] => [
  ...(unrouted === 0 ? [] : [`Not sent, because out has no route for their topics: ${unrouted}.`]),
  ...(expired === 0 ? [] : [`Not sent, because they have expired: ${expired}. \`--include-expired\` sends them too.`]),
];

export const rejectHeldMessages = defineOperation({
  summary: 'Ends the hold of a bridge by turning its held messages into dead letters',
  method: 'POST',
  path: '/bridges/{name}/reject',
  role: 'operate',
  needs: 'cluster',
  input: OfBridge,
  preview: async (input, context) => {
    const { held = 0 } = await queryOwner({ name: input.name, resend: false }, context, 'preview bridge');
    const message = `${input.name} would send ${plural(held, 'held message')} once more, and store those that the target rejects as dead letters.`;
    return { message, wouldDelete: {} };
  },
  run: async (input, context) => {
    const { held = 0 } = await queryOwner({ name: input.name, resend: false, reject: true }, context);
    if (held === 0) return { message: `${input.name} holds no messages.` };
    return {
      message: `${input.name} sends ${plural(held, 'held message')} once more, and stores those that the target rejects as dead letters; \`bridges list\` shows the result.`,
    };
  },
  audit: (input) => `rejected the held messages of the bridge ${input.name}`,
});

async function queryOwner(
  request: Input<'retry bridge'>,
  { cluster }: Context<'cluster'>,
  query: 'retry bridge' | 'preview bridge' = 'retry bridge',
) {
  const { answers, missing } = await cluster.query(query, request);
  const response = answers.find(({ running }) => running.includes(request.name));
  if (response !== undefined) return response;
  const quoted = JSON.stringify(request.name);
  const silent = missing.map(({ node }) => `node ${node}`).join(', ');
  if (missing.length > 0)
    throw unavailable(
      `Bridge ${quoted} is not running on any reachable node; no response from ${silent}.`,
      'Retry when all nodes respond and run this version.',
    );
  const running = answers.flatMap((one) => one.running).sort();
  throw notFound(
    `Bridge ${quoted} is not running; running: ${running.join(', ') || 'none'}.`,
    'For a renamed bridge, `bridges deliver` sends the queue and the dead letters.',
  );
}

export const assignBridgeQueue = defineOperation({
  summary: 'Assigns the queue and the dead letters of a renamed or removed bridge to another bridge',
  method: 'POST',
  path: '/bridges/{name}/deliver',
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({ name: formerName, to: name.describe('The bridge that delivers the queue.') }),
  run: async ({ name: former, to }, context) => {
    const { running, missing } = await findOrphan(former, context);
    if (!running.includes(to) && missing.length > 0)
      throw unavailable(`No responding node runs the bridge ${to}.${describeMissing(missing)}`);
    if (!running.includes(to))
      throw notFound(`The bridge ${to} is not running; running: ${running.join(', ') || 'none'}.`);
    await new BridgeMetadataStore(await context.meta()).assign(former, to);
    return {
      message: `${to} delivers the queue and dead letters of ${former} before its own queue; \`bridges list\` shows the progress. Messages that both bridges have queued arrive twice, so rows in PostgreSQL may repeat.`,
    };
  },
  audit: (input) => `assigned the queue of the bridge ${input.name} to ${input.to}`,
});

export const deleteBridgeQueue = defineOperation({
  summary: 'Deletes the queue of a renamed or removed bridge',
  method: 'DELETE',
  path: '/bridges/{name}/queue',
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({ name: formerName }),
  preview: async (input, context) => {
    const { node, queued, deadLetters = 0 } = (await findOrphan(input.name, context)).queue;
    const deletion = await previewSessionDeletion({ clientId: `$bridge/${input.name}`, node, queued }, context.cluster);
    const messages = describeQueued(deletion.counts.queuedMessages, deletion.isExact);
    const message = `The queue of ${input.name} would be deleted, with ${messages} and ${plural(deadLetters, 'dead letter')}.`;
    return withCounts({ message, wouldDelete: { bridgeQueues: 1, deadLetters } }, deletion);
  },
  run: async (input, context) => {
    const { node, deadLetters: messages = 0 } = (await findOrphan(input.name, context)).queue;
    // Delete the record first. Otherwise a bridge to which the queue is assigned would reconnect to the queue.
    await new BridgeMetadataStore(await context.meta()).delete(input.name);
    const { missing } = await context.cluster.query('end client', { id: `$bridge/${input.name}`, session: true });
    const failed = missing.find((one) => one.node === node);
    if (failed) {
      await context.audit(`tried to delete the queue of the bridge ${input.name}, which node ${node} did not confirm`);
      throw unavailable(`Node ${node}, which has the queue, did not confirm the request: ${failed.reason}.`);
    }
    const message = `The queue of ${input.name} is deleted.`;
    if (messages === 0) return { message };
    const queues = [{ name: `$bridge/${input.name}`, messages }];
    const deletion = {
      atMs: context.clock.wallTime(),
      cause: 'an operator discarded these dead letters',
      code: 'operator' as const,
      messages,
      isExact: true,
      queues,
    };
    return new DeletionStore(await context.meta()).add(deletion, input.name).then(
      () => ({ message }),
      (error: unknown) => ({
        message,
        warnings: [`the dead letters are not in the list of losses: ${errorMessage(error)}`],
      }),
    );
  },
  audit: (input) => `deleted the queue of the bridge ${input.name}`,
});

/** Also returns the names of the running bridges. Errors: NOT_FOUND, UNAVAILABLE. */
async function findOrphan(former: string, { cluster }: Context<'cluster'>) {
  const { answers, missing } = await cluster.query('bridges', {});
  const orphans = clusterOrphans(answers);
  const queue = orphans.find((one) => one.name === former);
  if (queue) return { queue, missing, running: answers.flatMap(({ bridges }) => bridges.map((bridge) => bridge.name)) };
  if (missing.length > 0)
    throw unavailable(`No responding node has the queue of ${former}.${describeMissing(missing)}`);
  const known = orphans.map((one) => one.name).join(', ') || 'none';
  throw notFound(`${former} is not the queue of a renamed or removed bridge; such queues: ${known}.`);
}

export const bridgeOperations = {
  listBridges,
  getBridge,
  retryBridge,
  resendDeadLetters,
  rejectHeldMessages,
  assignBridgeQueue,
  deleteBridgeQueue,
};
