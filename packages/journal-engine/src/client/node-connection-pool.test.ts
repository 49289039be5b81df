import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { NodeConnectionPool } from './node-connection-pool.js';
import { resolveRemoteStorageOptions } from './remote-options.js';

it('uses the cached address of a node while the metadata is unresponsive, and only the first call waits', async () => {
  const clock = new ManualClock();
  let answer: Promise<void> = Promise.resolve();
  const findNodes = async () => {
    await answer;
    return [{ node: 1, address: 'localhost:1' }]; // nothing is sent to it
  };
  const deps = { clock, prng: createPrng('nodes'), findNodes };
  const nodes = new NodeConnectionPool(resolveRemoteStorageOptions({ clusterName: 'test' }), deps);
  /** Returns the duration of the lookup in milliseconds. */
  const find = async (): Promise<number> => {
    const sinceMs = clock.now();
    let state = 'waits';
    void nodes.connection(1).then(() => (state = 'found'));
    for (;;) {
      for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
      if (state === 'found') return clock.now() - sinceMs;
      if (clock.now() - sinceMs > 60_000) throw new Error('a minute has passed, and it is not found');
      clock.advance(100);
    }
  };
  expect(await find()).toBe(0);
  let end = () => {};
  answer = new Promise((resolve) => {
    end = resolve;
  });
  clock.advance(1_000);
  expect(await find()).toBeLessThan(5_000);
  expect(await find()).toBeLessThanOrEqual(100);
  end();
  await find();
  expect(clock.pendingTimers).toBe(0);
  nodes.close();
});
