import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { awaitFreeNodeId } from './node-id-claim.js';
import { nodeKey } from './node-registration-record.js';

it('gets a node id whose release was compacted before the watch saw it', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  await meta.put(nodeKey(1), 'another process');
  const { watch } = meta;
  jest.spyOn(meta, 'watch').mockImplementationOnce(async function* (...args) {
    await meta.delete(nodeKey(1));
    await meta.put('other', 'new');
    await meta.compact();
    yield* watch(...args);
  });
  const deps = { meta, clock, log: nullLogger, note: () => {} };
  await expect(awaitFreeNodeId(1, { isReplaceable: () => false, signal: undefined }, deps)).resolves.toBeUndefined();
});
