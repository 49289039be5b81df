import * as z from 'zod';
import {
  BridgeName,
  type BridgeRow,
  Bridges,
  BrokerOrder,
  Done,
  type OrphanedQueue,
  Settings,
} from '../../api-schemas/index.js';
import type { Bridge, OrphanedBridgeQueue } from '../../api-schemas/v2/index.js';
import { listBridges, resendDeadLetters, retryBridge } from '../../operations/bridges.js';
import { drainNode, listSettings, resumeNode } from '../../operations/nodes.js';
import { toMissing, v1Route } from './adapter.js';

const STATES = {
  connecting: 'connecting',
  connected: 'connected',
  retrying: 'waiting',
  rejectedByTarget: 'held',
} as const;

const toV1Bridge = (bridge: Bridge): BridgeRow => ({
  name: bridge.name,
  state: STATES[bridge.status],
  nextMs: bridge.retryInMs,
  why: bridge.lastError,
  behindMs: bridge.oldestQueuedMessageAgeMs,
  refused: bridge.rejectedMessageCount,
  node: bridge.nodeId,
});

const toV1Queue = (queue: OrphanedBridgeQueue): OrphanedQueue => ({
  name: queue.name,
  filters: queue.topicFilters,
  queued: queue.queuedMessages,
  behindMs: queue.oldestQueuedMessageAgeMs,
  deadLetters: queue.deadLetters,
  isGrowing: queue.stillReceivingMessages,
  deliveredBy: queue.deliveredByBridge,
  node: queue.nodeId,
  say: queue.message,
});

export const nodeAndBridgeRoutes = [
  v1Route({
    method: 'POST',
    path: '/broker',
    role: 'operate',
    summary: 'Drains a node, or returns it to service',
    input: BrokerOrder,
    output: Done,
    handle: async ({ node, does }, { run }) => ({
      say: (await run(does === 'drain' ? drainNode : resumeNode, { nodeId: node })).message,
    }),
  }),
  v1Route({
    method: 'GET',
    path: '/settings',
    role: 'admin',
    summary: 'Lists the settings of this node',
    input: z.strictObject({}),
    output: Settings,
    handle: async (_, { run }) => {
      const { respondingNodeId: nodeId, items } = await run(listSettings, {});
      return { node: nodeId, items: items.map(({ key, value, source }) => ({ key, value, from: source })) };
    },
  }),
  v1Route({
    method: 'GET',
    path: '/bridges',
    role: 'view',
    summary: 'Lists the bridges to other systems',
    input: z.strictObject({}),
    output: Bridges,
    handle: async (_, { run }) => {
      const { items, orphanedQueues, unreachableNodes } = await run(listBridges, { limit: 1000 });
      return {
        items: items.map(toV1Bridge),
        orphaned: orphanedQueues.length > 0 ? orphanedQueues.map(toV1Queue) : undefined,
        missing: toMissing(unreachableNodes),
      };
    },
  }),
  v1Route({
    method: 'POST',
    path: '/bridge/retry',
    role: 'operate',
    summary: 'Retries a waiting bridge immediately',
    input: BridgeName,
    output: Done,
    handle: async (input, { run }) => ({ say: (await run(retryBridge, input)).message }),
  }),
  v1Route({
    method: 'POST',
    path: '/bridge/resend',
    role: 'operate',
    summary: 'Resends the dead letters of a bridge',
    input: BridgeName,
    output: Done,
    handle: async (input, { run }) => ({ say: (await run(resendDeadLetters, input)).message }),
  }),
];
