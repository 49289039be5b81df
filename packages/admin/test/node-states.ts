import type { NodeState } from '@robustmq/roles';

const RUNNING: NodeState = {
  phase: 'running',
  acceptsClients: true,
  memoryPressure: 'normal',
  disks: [],
  unreachablePeers: [],
  isHealthy: true,
};

/** The `nodeState` that a node sends to its peers. */
export const nodeStateText = (change: Partial<NodeState> = {}): string => JSON.stringify({ ...RUNNING, ...change });
