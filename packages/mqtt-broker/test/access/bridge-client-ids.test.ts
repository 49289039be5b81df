import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { TestBroker } from '../../src/testing/index.js';

it('a client cannot take the session of a bridge', async () => {
  await using broker = await TestBroker.start({ meta: createMemoryMeta() });
  const outcome = broker.connect({ clientId: '$bridge/cloud' }).then(
    () => 'let in',
    () => 'refused',
  );
  expect(await outcome).toBe('refused');
});
