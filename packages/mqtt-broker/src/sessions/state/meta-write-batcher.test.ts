import { expect, it } from '@jest/globals';
import type { Transaction, TransactionResult } from '@robustmq/meta-raft/client';
import { ManualClock } from '@robustmq/stdx/clock';
import { MetaWriteBatcher } from './meta-write-batcher.js';

/** Each transaction takes 4 ms. Returns the transactions as `writes at time`. */
async function batches(arrivalsMs: readonly number[], { lingers } = { lingers: true }): Promise<string[]> {
  const clock = new ManualClock();
  const sent: string[] = [];
  const transact = ({ when }: Transaction) => {
    sent.push(`${when.length} at ${clock.now()}`);
    const result = { succeeded: true, revision: 1, results: [] };
    return new Promise<TransactionResult>((resolve) => clock.setTimer(4, () => resolve(result)));
  };
  const batcher = new MetaWriteBatcher({ clock, lingers }, transact, () => false);
  for (const [i, ms] of arrivalsMs.entries()) {
    const key = `client${i}`;
    const when = { key, target: 'version', operator: '==', value: 0 } as const;
    clock.setTimer(ms, () => void batcher.write({ clientId: key, when, then: [{ delete: { key } }] }));
  }
  await clock.advanceAndSettle(100);
  expect(clock.pendingTimers).toBe(0);
  return sent;
}

it('a lone client never waits', async () => {
  expect(await batches([0, 5, 10])).toEqual(['1 at 0', '1 at 5', '1 at 10']);
});

it('a transaction waits for as many writes as were pending when the last one ended', async () => {
  expect(await batches([0, 1, 2, 6])).toEqual(['1 at 0', '3 at 6']);
});

it('it waits no longer than the last one took', async () => {
  expect(await batches([0, 1])).toEqual(['1 at 0', '1 at 8']);
});

it('a standalone broker never waits', async () => {
  expect(await batches([0, 1], { lingers: false })).toEqual(['1 at 0', '1 at 4']);
});
