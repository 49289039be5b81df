import * as v1 from '../../api-schemas/index.js';
import type { Bridge, OrphanedBridgeQueue } from '../../api-schemas/v2/index.js';
import { listBridges, resendDeadLetters, retryBridge } from '../../operations/bridges.js';
import { drainNode, listSettings, resumeNode } from '../../operations/nodes.js';
import { BRIDGE_STATES } from '../../operations/peer-names.js';
import { toDone, toMissing, v1Change, v1Route } from './adapter.js';

const toV1Bridge = (bridge: Bridge): v1.BridgeRow => ({
  name: bridge.name,
  state: BRIDGE_STATES.toPeer[bridge.status],
  nextMs: bridge.retryInMs,
  why: bridge.lastError,
  behindMs: bridge.oldestQueuedMessageAgeMs,
  refused: bridge.rejectedMessagesSinceStart,
  node: bridge.nodeId,
});

const toV1Queue = (queue: OrphanedBridgeQueue): v1.OrphanedQueue => ({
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
  v1Route('POST /broker', drainNode, {
    summary: 'Drains a node, or returns it to service',
    input: v1.BrokerOrder,
    output: v1.Done,
    handle: ({ node, does }, _, { run }) =>
      run(does === 'drain' ? drainNode : resumeNode, { nodeId: node }).then(toDone),
  }),
  v1Route('GET /settings', listSettings, {
    output: v1.Settings,
    handle: async (_, run) => {
      const { respondingNodeId: nodeId, items } = await run({});
      return { node: nodeId, items: items.map(({ key, value, source }) => ({ key, value, from: source })) };
    },
  }),
  v1Route('GET /bridges', listBridges, {
    output: v1.Bridges,
    handle: async (_, run) => {
      const { items, orphanedQueues, unreachableNodes } = await run({ limit: 1000 });
      return {
        items: items.map(toV1Bridge),
        orphaned: orphanedQueues.length > 0 ? orphanedQueues.map(toV1Queue) : undefined,
        missing: toMissing(unreachableNodes),
      };
    },
  }),
  v1Change('POST /bridge/retry', retryBridge, v1.BridgeName, (input, run) => run(input)),
  v1Change('POST /bridge/resend', resendDeadLetters, v1.BridgeName, (input, run) => run(input)),
];
