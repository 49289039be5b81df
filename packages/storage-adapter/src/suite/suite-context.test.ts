import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '../memory/memory-shard-storage.js';
import { SuiteContext } from './suite-context.js';
import { useRunner } from './test-runner.js';

useRunner({ describe, it, expect, beforeEach, afterEach });
const context = new SuiteContext({ persistent: false, clock: 'own', open: async () => new MemoryShardStorage() });

it('waits for I/O that outlasts a simulated hour', async () => {
  let polls = 0;
  await context.eventually(async () => ++polls === 4_000);
  expect(polls).toBe(4_000);
});

it('ends the wait of a test that timed out, without advancing the clock of the next test', async () => {
  const next = new ManualClock();
  const startMs = next.now();
  const abandoned = context.eventually(async () => false);
  context.clock = next;
  await expect(abandoned).rejects.toThrow();
  expect(next.now()).toBe(startMs);
});
