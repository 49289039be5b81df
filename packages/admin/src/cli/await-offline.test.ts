import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { awaitOffline } from './await-offline.js';

async function registeredNode(isResponding: boolean) {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const record = { nodeId: 3, incarnation: 'a', roles: ['broker'], version: '1', startedAt: '' };
  await meta.put('nodes/3', Buffer.from(JSON.stringify({ ...record, addresses: { grpc: 'node3:1228' } })));
  const printed: string[] = [];
  const print = (line: string) => printed.push(line);
  const outcome = awaitOffline(3, { meta, clock, print, responds: async () => isResponding });
  return { clock, meta, printed, outcome };
}

it('does not wait for a node that responds', async () => {
  const { outcome, printed } = await registeredNode(true);
  expect([await outcome, printed]).toEqual(['online', []]);
});

it('waits until the registration of a dead node has expired, and reports that once', async () => {
  const { clock, meta, outcome, printed } = await registeredNode(false);
  await clock.advanceAndSettle(9_000);
  await meta.delete({ key: 'nodes/3' });
  await clock.advanceAndSettle(1_000);
  expect([await outcome, printed]).toEqual(['offline', [expect.stringContaining('node 3 does not respond')]]);
});

it('treats a registered node as online, even if it is unreachable from here', async () => {
  const { clock, outcome } = await registeredNode(false);
  await clock.advanceAndSettle(31_000);
  expect(await outcome).toBe('online');
});
