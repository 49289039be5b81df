// Collects the state of this node from its components, without I/O.

import type { HealthReport } from '@robustmq/node-runtime';
import type { NodeState } from '../node-state/node-state.js';
import { runningBroker } from './broker-instance.js';
import type { Node } from './node.js';

type LocalNode = Pick<Node, 'health' | 'facts' | 'memory' | 'diskMonitor'>;

/** With a `report`, the state includes the result of the health checks. */
export function localState(node: LocalNode, report?: HealthReport): NodeState {
  const { memory, diskMonitor } = node;
  const { metaStatus, journal, cluster, brokerInstance } = node.facts;
  const phase = phaseOf(node);
  const broker = runningBroker(node);
  const memoryPressure = memory?.refusesConnections ? 'critical' : (memory?.pressure ?? 'normal');
  const isHealthy = report && report.status !== 'not ready';
  // The peer brokers that are unreachable, that this broker could not reconnect to, and whose link is too slow.
  const { silent = brokerInstance?.unreachableBrokers ?? [], blocked = [], slow = [] } = broker?.cluster ?? {};
  const slowPeers = new Set([...slow, ...(journal?.slowReplicas() ?? []), ...(brokerInstance?.slowWriters?.() ?? [])]);
  return {
    phase,
    acceptsClients: phase === 'running' && broker !== undefined && memoryPressure !== 'critical' && isHealthy !== false,
    memoryPressure,
    disks: [...(metaStatus?.disks() ?? []), ...(journal?.disks() ?? [])].map((disk) =>
      disk.status !== 'failed' && diskMonitor.isStalled(disk.directory)
        ? { ...disk, status: 'readOnly', isStalled: true }
        : disk,
    ),
    unreachablePeers: [
      ...(cluster?.peers.unreachable ?? []).map((nodeId) => ({ nodeId, port: 'grpc' as const })),
      ...[...silent, ...blocked].map((nodeId) => ({ nodeId, port: 'broker' as const })),
    ],
    ...(slowPeers.size > 0 && { slowPeers: [...slowPeers].sort((one, other) => one - other) }),
    isHealthy,
  };
}

function phaseOf({ health, facts: { lifecycle, brokerInstance } }: LocalNode): NodeState['phase'] {
  if (lifecycle === 'stopping') return 'stopping';
  if (brokerInstance?.drain?.isDrained) return 'drained';
  if (health.standsBy !== undefined) return 'standby';
  const hasStarted = brokerInstance ? brokerInstance.serving !== undefined : lifecycle !== undefined;
  return hasStarted ? 'running' : 'starting';
}
