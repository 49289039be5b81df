import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { FencedMetaClient, raiseFence } from '../src/client/fenced-meta-client.js';
import type { MetaClient } from '../src/client/meta-client-interface.js';
import { NamespacedMetaClient } from '../src/client/namespaced-meta-client.js';
import { createMemoryMeta } from '../src/memory/memory-meta.js';
import { describeMetaClient } from './meta-client-contract.js';

const KEY = 'fence';
const bytes = (text: string) => Buffer.from(text);

async function behindFence(meta: MetaClient, epoch: number): Promise<MetaClient> {
  const fence = { key: KEY, epoch };
  await raiseFence(meta, fence);
  return new FencedMetaClient(meta, fence);
}

describeMetaClient('behind a fence', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  return {
    // The contract counts all keys, so the fence key must be outside its namespace.
    client: new NamespacedMetaClient(await behindFence(meta, 1), 'all/'),
    longestKey: 4_096 - 'all/'.length,
    other: new NamespacedMetaClient(meta.connect(), 'all/'),
    advance: (byMs) => clock.advanceAndSettle(byMs),
    compact: (revision) => meta.compact(revision),
    close: () => meta.close(),
  };
});

describe('a fence', () => {
  it('rejects every write of a lower epoch once a higher one is raised', async () => {
    await using meta = closing(createMemoryMeta());
    const first = await behindFence(meta, 7);
    await first.put('a', bytes('first'));
    const second = await behindFence(meta, 8);
    const late = [
      () => first.put('a', bytes('late')),
      () => first.delete({ prefix: '' }),
      () => first.transact({ when: [], then: [{ put: { key: 'b', value: bytes('late') } }] }),
      () => first.transact({ when: [{ key: 'a', target: 'version', operator: '==', value: 99 }], then: [] }),
    ];
    for (const write of late) await expect(write()).rejects.toMatchObject({ code: 'FENCED', next: 'never' });
    await second.put('c', bytes('second'));
    expect((await meta.range({ prefix: '' })).kvs.map(({ key, value }) => `${key} ${value}`)).toEqual([
      'a first',
      'c second',
      'fence 8',
    ]);
  });

  it('can be raised idempotently, and is never lowered', async () => {
    await using meta = closing(createMemoryMeta());
    await raiseFence(meta, { key: KEY, epoch: 10 });
    const { revision } = await meta.range({ prefix: '' });
    await raiseFence(meta, { key: KEY, epoch: 10 });
    expect((await meta.range({ prefix: '' })).revision).toBe(revision);
    await expect(raiseFence(meta, { key: KEY, epoch: 9 })).rejects.toMatchObject({ code: 'FENCED' });
  });

  it('is not lowered by a concurrent raise to a lower epoch', async () => {
    await using meta = closing(createMemoryMeta());
    const [newer, older] = await Promise.allSettled([behindFence(meta, 8), behindFence(meta, 7)]);
    expect(newer.status).toBe('fulfilled');
    expect(older).toMatchObject({ status: 'rejected', reason: { code: 'FENCED' } });
    expect((await meta.get(KEY))?.value.toString()).toBe('8');
  });

  it('rejects a client that never raised it', async () => {
    await using meta = closing(createMemoryMeta());
    const client = new FencedMetaClient(meta, { key: KEY, epoch: 1 });
    await expect(client.put('a', bytes('1'))).rejects.toMatchObject({ code: 'FENCED' });
  });
});

function closing<Client extends MetaClient>(client: Client): Client & AsyncDisposable {
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.close() });
}
