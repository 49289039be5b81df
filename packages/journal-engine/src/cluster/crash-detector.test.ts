import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { JOURNAL_KEYS } from '../model/meta-records.js';
import { noPeers } from '../model/replica-transport.js';
import { CrashDetector } from './crash-detector.js';

it('revokes the lease of a node only if its port is closed', async () => {
  const memory = createMemoryMeta();
  const meta = memory.connect();
  for (const node of [1, 2, 3]) {
    const { id: lease } = await meta.grantLease(600_000);
    await meta.put(JOURNAL_KEYS.liveNode(node), Buffer.from('{}'), { lease });
  }
  const asked: number[] = [];
  const isDown = async (node: number) => {
    asked.push(node);
    return node === 3;
  };
  const gone = meta.watch({ prefix: JOURNAL_KEYS.live })[Symbol.asyncIterator]();
  const next = gone.next();
  new CrashDetector({ node: 1, meta, logger: nullLogger, transport: { ...noPeers, isDown } }).probe();
  expect((await next).value).toMatchObject({ events: [{ type: 'delete', key: JOURNAL_KEYS.liveNode(3) }] });
  await gone.return?.();
  expect(asked.sort()).toEqual([2, 3]);
  const { kvs } = await meta.range({ prefix: JOURNAL_KEYS.live });
  expect(kvs.map(({ key }) => key)).toEqual([JOURNAL_KEYS.liveNode(1), JOURNAL_KEYS.liveNode(2)]);
});
