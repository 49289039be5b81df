// Tests journal nodes that stop while appends are being replicated.

import { afterEach, expect, it } from '@jest/globals';
import { RealNodes } from './real-nodes.js';
import { texts } from './simulated-journal.js';

let nodes: RealNodes;
afterEach(() => nodes.close());

it('stopping nodes respond to every append, at least with an unknown outcome', async () => {
  nodes = await RealNodes.start([1, 2, 3], { diskReserveBytes: 0 });
  const { storage } = nodes.journalOf(1);
  const shard = await storage.createShard('s', { cleanup: 'keep' });
  await nodes.stop(2);
  await nodes.stop(3); // too few nodes remain for a quorum
  const appends = [1, 2, 3].map((each) => storage.append(shard, texts(`${each}`)));
  const outcomes = Promise.allSettled(appends);
  await nodes.stop(1);
  for (const outcome of await outcomes)
    expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'UNKNOWN_OUTCOME' } });
});
