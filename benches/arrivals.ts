// Devices publish independently of each other. Evenly spaced messages would flatter a server's batching.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Prng } from '@robustmq/stdx/prng';

/** Calls `send` at random times: a Poisson process with a fixed count. Resolves when all calls have. */
export async function atRandomTimes(
  { count, durationMs }: { readonly count: number; readonly durationMs: number },
  prng: Prng,
  send: () => Promise<unknown>,
): Promise<void> {
  const startMs = performance.now();
  const sent: Promise<unknown>[] = [];
  for (const dueMs of Float64Array.from({ length: count }, () => startMs + prng.next() * durationMs).sort()) {
    for (let nowMs = performance.now(); nowMs < dueMs; nowMs = performance.now()) await sleep(dueMs - nowMs);
    sent.push(send());
  }
  await Promise.all(sent);
}
