// Tells the cluster that it has continued without metadata changes that only this node has.

import { LossStore } from '@robustmq/mqtt-broker/access';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Node } from '../../node/node.js';
import { metaClientFor } from '../../rpc-clients/create-meta-client.js';

/** Records the loss through the other members, because the local one has stopped. Never rejects. */
export async function recordDivergence({ config, clock, prng, log }: Node): Promise<void> {
  const why = `the histories have diverged, because the cluster continued without them after a node lost data. They and the messages of that time are kept in ${config.data_path} on node ${config.node_id}`;
  const peers = new Map([...config.meta.peers].filter(([id]) => id !== config.node_id));
  try {
    const deps = { clock, logger: log, prng: prng.fork('divergence') };
    const meta = await metaClientFor({ ...config, meta: { ...config.meta, peers } }, deps);
    const recording = new LossStore(meta, clock).recording({ kind: 'metadata', why, atMs: clock.wallTime() });
    await meta.transact({ when: [], then: [recording] }).finally(() => meta.close());
  } catch (error) {
    log.error({ part: 'meta' }, `the loss could not be recorded in the cluster: ${errorMessage(error)}`);
  }
}
