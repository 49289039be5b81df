// The adapter for nodes up to version 0.4, which describe their state only in text. No other file may parse that text.

import type { BrokerSummary } from '@robustmq/node-runtime/rpc-nodes';
import { NodeState } from './node-state.js';

/** How a node without a running broker refuses a query about clients. Older peers match these words. */
export const NOT_SERVING = 'it is not serving clients';

export const isNotServing = (refusal: string): boolean => refusal.includes('not serving');

/** Returns the state in a response of any version. Throws if it is malformed. */
export function nodeStateOf({
  nodeState,
  state,
  unheard = [],
}: Pick<BrokerSummary, 'state'> & Partial<BrokerSummary>): NodeState {
  if (nodeState !== undefined) return NodeState.parse(JSON.parse(nodeState));
  return {
    phase: phaseOfSummary(state),
    acceptsClients: state === 'serves' || state === 'ready',
    memoryPressure: 'normal',
    disks: [],
    // `unheard` lists the peers whose brokers this node does not reach.
    unreachablePeers: unheard.map((nodeId) => ({ nodeId, port: 'broker' })),
    isHealthy: !state.startsWith('not ready'),
  };
}

function phaseOfSummary(state: string): NodeState['phase'] {
  if (/^not ready: (closing |.*process: )/.test(state)) return 'stopping';
  if (/^not ready: (starting |waiting to become )/.test(state)) return 'starting';
  if (state.startsWith('standing by: drained')) return 'drained';
  return state.startsWith('standing by') ? 'standby' : 'running';
}

/** Returns the phase in a /status response of any version. */
export function phaseOfStatus({
  state,
  activity,
}: {
  readonly state?: NodeState;
  readonly activity: string;
}): NodeState['phase'] {
  if (state !== undefined) return state.phase;
  if (activity === 'serving' || activity === 'starting ready') return 'running';
  return phaseOfSummary(activity.startsWith('standing by') ? activity : `not ready: ${activity}`);
}
