import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { BridgeMetadataStore } from '../../settings/bridge-metadata-store.js';
import { closeUnusedQueues } from './bridge-queues.js';

const ERP = new Map([['erp', 'eligible']] as const);

it('keeps the former bridges of a node until it drops them', async () => {
  await using meta = createMemoryMeta({ clock });
  const records = new BridgeMetadataStore(meta);
  const billing = new Map([['billing', 'eligible']] as const);
  await records.configure(1, ERP);
  await records.configure(1, billing, { keepsOthers: true });
  expect((await records.configured()).get(1)).toEqual(new Map<string, string>([...billing, ['erp', 'unconfigured']]));
  await records.configure(1, billing);
  expect((await records.configured()).get(1)).toEqual(billing);
});

it('does not close the queue of a bridge that a node adds while the lock is busy', async () => {
  await using meta = createMemoryMeta({ clock });
  const records = new BridgeMetadataStore(meta);
  await records.put('erp', { out: ['a'], previous: [], filters: [{ filter: 'a' }] });
  const lock = await records.lock(clock);
  const transact = meta.transact.bind(meta);
  const isWaiting = new Promise<void>((resolve) =>
    jest.spyOn(meta, 'transact').mockImplementation((...request) => transact(...request).finally(resolve)),
  );
  const subscriptionsOf = jest.fn();
  const broker = { cluster: {}, admin: { bridges: { subscriptionsOf } } } as never;
  const node = { config: { node_id: 1 }, clock, log: nullLogger } as never;
  const closing = closeUnusedQueues(node, ['erp'], { broker, meta, prng: createPrng('test'), hasPeers: true });
  await isWaiting;
  await records.configure(2, ERP);
  await lock[Symbol.asyncDispose]();
  await closing;
  expect(subscriptionsOf).not.toHaveBeenCalled();
});
