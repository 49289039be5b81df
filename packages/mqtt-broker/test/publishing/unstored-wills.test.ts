import { describe, expect, it } from '@jest/globals';
import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { WILLS_PER_BATCH } from '../../src/engine/session-lifecycle/shutdown-wills.js';
import { starter, TestBroker } from '../../src/testing/test-broker.js';

const WATCHER = { clientId: 'watcher', cleanStart: false, properties: { sessionExpiryInterval: 600 } } as const;

async function start() {
  const meta = createMemoryMeta();
  const transact = meta.transact.bind(meta);
  let space: 'enough' | 'reserve' | 'none' = 'enough';
  const limited: MetaClient['transact'] = async (transaction, options) => {
    const grows = transaction.then?.some((operation) => 'put' in operation);
    if (space === 'none' || (space === 'reserve' && grows)) throw new MetaError('NO_SPACE', 'the disk is full');
    return await transact(transaction, options);
  };
  const test = await TestBroker.start({ meta: Object.assign(meta, { transact: limited }) });
  await (await test.connect(WATCHER)).subscribe('state', { qos: 1 });
  return Object.assign(test, {
    setSpace(next: typeof space) {
      space = next;
      test.failAppends(next === 'enough' ? undefined : 'DISK_FULL');
    },
    device: (text: string, clientId = 'device') =>
      test.connect({
        clientId,
        will: { topicName: 'state', payload: Buffer.from(text), qos: 1, retain: false, properties: undefined },
      }),
    async published() {
      const watcher = await test.connect(WATCHER);
      await test.advance(10_000);
      return watcher.take().flatMap((one) => (one.type === 'publish' ? `${one.payload}` : []));
    },
  });
}

describe('On a nearly full disk', () => {
  it('wills stay in memory until there is space, and a persistent session is refused', async () => {
    await using test = await start();
    test.setSpace('reserve');
    for (const name of ['a', 'b', 'c']) await test.device(name, name);
    (await test.device('discarded')).disconnect();
    await expect(test.connect({ ...WATCHER, clientId: 'other' })).rejects.toThrow();
    await test.advance(6000);
    expect(test.broker.stats.willsUnstored).toBe(3);
    test.setSpace('enough');
    await test.advance(6000);
    expect(test.broker.stats.willsUnstored).toBe(0);
    await test.kill();
    expect((await test.published()).sort()).toEqual(['a', 'b', 'c']);
  });

  it('a will is published from memory, and the one that it replaced is not', async () => {
    await using test = await start();
    await test.device('earlier');
    test.setSpace('reserve');
    const device = await test.device('current');
    test.setSpace('enough');
    device.link.cut();
    expect(await test.published()).toEqual(['current']);
  });

  it('a shutdown without time publishes the wills in memory before the stored ones', async () => {
    const { start: startBroker } = starter;
    starter.start = (options, deps) => startBroker(options, { ...deps, willsUntilMs: () => 0 });
    await using test = await start().finally(() => Object.assign(starter, { start: startBroker }));
    const stored = Array.from({ length: WILLS_PER_BATCH + 1 }, (_, i) => `stored${i}`);
    await Promise.all(stored.map((name) => test.device(name, name)));
    test.setSpace('reserve');
    await test.device('in memory');
    test.setSpace('enough');
    expect(test.broker.stats.willsUnstored).toBe(1);
    await test.restart();
    const [first, ...rest] = await test.published();
    expect([first, rest.sort()]).toEqual(['in memory', stored.sort()]);
  });

  it('a client is admitted only when its earlier will is deleted', async () => {
    await using test = await start();
    const earlier = await test.device('earlier');
    test.setSpace('none');
    earlier.disconnect();
    await test.idle();
    await expect(test.device('refused')).rejects.toThrow();
    test.setSpace('reserve');
    await test.device('lost in the crash');
    test.setSpace('enough');
    await test.kill();
    expect(await test.published()).toEqual([]);
  });
});
