import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { ApiTokenStore, hashOfToken } from './api-token-store.js';

it('notices a revocation that was compacted before the watch saw it', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const key = `api-tokens/hashes/${hashOfToken('secret')}`;
  await meta.put(key, '{}');
  const { watch } = meta;
  jest.spyOn(meta, 'watch').mockImplementationOnce(async function* (...args) {
    await meta.delete(key);
    await meta.put('other', 'new');
    await meta.compact();
    yield* watch(...args);
  });
  await expect(new ApiTokenStore(meta).untilRevoked('secret', new AbortController().signal)).resolves.toBeUndefined();
});
