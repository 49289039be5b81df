// Reports unreachable metadata nodes in the log and the status while startup waits for them.

import { formatAddress } from '@robustmq/node-runtime';
import type { Node } from '../node/node.js';
import { reachableNodes } from '../rpc-clients/node-reachability-probe.js';

/** The delay of the first probe. Nodes that are started together are up by then. */
const FIRST_CHECK_MS = 2_000;
const POLL_INTERVAL_MS = 1_000;
/**
 * The peer list in the configuration may still name removed nodes. They do not block startup, because a quorum is
 * enough.
 */
const ADVICE = 'Start the missing nodes, and delete removed nodes from meta.peers';

/** Probes the peers until the result is disposed of. */
export function watchMissingPeers({
  config,
  clock,
  log,
  steps,
}: Pick<Node, 'config' | 'clock' | 'log' | 'steps'>): Disposable {
  const others = [...config.meta.peers].filter(([id]) => id !== config.node_id);
  const addresses = new Map(others.map(([id, address]) => [id, formatAddress(address)]));
  let state: 'watching' | 'over' = 'watching';
  let logged = '';
  const poll = async (): Promise<void> => {
    const there = await reachableNodes(addresses);
    if (state === 'over') return;
    const missing = [...addresses].filter(([id]) => !there.has(id)).map(([id, address]) => `node ${id} (${address})`);
    const text = missing.length === 0 ? '' : `waiting for ${missing.join(' and ')}: no response`;
    if (text !== logged && text !== '') log.warn(`${text}. ${config.join ? 'Start the missing nodes' : ADVICE}`);
    if (text !== '' || logged !== '') steps.note(text === '' ? undefined : text); // otherwise keep the caller's note
    logged = text;
    timer = clock.setTimer(POLL_INTERVAL_MS, () => void poll());
  };
  let timer = clock.setTimer(FIRST_CHECK_MS, () => void poll());
  return {
    [Symbol.dispose]: () => {
      state = 'over';
      timer.cancel();
    },
  };
}
