import { describe, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { CrashWorkload, type CrashWorkloadOptions } from './crash-workload.js';

const RANDOM_SEEDS = Number(process.env['SEEDS'] ?? 150);
const LIVES = 4;
const OPERATIONS = 16;
const TIER_STEPS = 5;

/**
 * Runs a workload, crashes it after `operations` disk operations, reopens and checks it, then continues and checks
 * again.
 */
async function crashAfter(
  seed: number,
  operations: number,
  options: CrashWorkloadOptions = {},
): Promise<'cut' | 'finished'> {
  const { tiering } = options;
  const workload = new CrashWorkload(`every ${seed}`, options);
  workload.disk.haltAfter(operations);
  const isOpen = await workload.open();
  if (isOpen) await workload.run(OPERATIONS);
  if (isOpen && tiering === 'on') await workload.runTiering();
  const outcome = workload.disk.halted ? 'cut' : 'finished';
  await workload.crash(operations % 4 === 0 ? 'process' : 'power');
  expect(await workload.open()).toBe(true);
  await workload.check();
  await workload.run(4);
  await workload.check();
  await workload.closeCleanly();
  return outcome;
}

/** Returns the number of acknowledged records that the relaxed shard lost in crashes. */
async function randomLives(seed: number): Promise<number> {
  const prng = createPrng(`lives ${seed}`);
  const workload = new CrashWorkload(`random ${seed}`, {
    tiering: seed % 2 === 0 ? 'off' : 'on',
    directories: seed % 3 === 0 ? 'two' : 'one',
  });
  for (let life = 0; life < LIVES; life++) {
    workload.disk.haltAfter(prng.between(1, 400));
    if (await workload.open()) {
      await workload.check();
      await workload.run(OPERATIONS);
    }
    await workload.crash(prng.chance(0.8) ? 'power' : 'process');
  }
  expect(await workload.open()).toBe(true);
  await workload.check();
  await workload.closeCleanly();
  return workload.lost;
}

/** Like crashAfter(), but with tiering. The crash occurs at a request to the object store. */
async function crashWhileTiering(seed: number, requests: number): Promise<'cut' | 'finished'> {
  const workload = new CrashWorkload(`tiers ${seed}`, { tiering: 'on' });
  workload.objects.requestsLeft = requests;
  expect(await workload.open()).toBe(true);
  for (let step = 0; step < TIER_STEPS && workload.objects.requestsLeft >= 0; step++) await workload.runTiering();
  const outcome = workload.objects.requestsLeft < 0 ? 'cut' : 'finished';
  workload.objects.requestsLeft = Number.POSITIVE_INFINITY;
  await workload.crash(requests % 4 === 0 ? 'process' : 'power');
  expect(await workload.open()).toBe(true);
  await workload.check();
  for (let step = 0; step < 3; step++) await workload.runTiering();
  await workload.check();
  await workload.closeCleanly();
  return outcome;
}

describe('a crash', () => {
  it('after any disk operation of a workload loses no acknowledged record', async () => {
    let operations = 0;
    while ((await crashAfter(1, operations)) === 'cut') operations++;
    expect(operations).toBeGreaterThan(100);
  }, 60_000);

  it('after any object store request, or any concurrent disk operation, loses nothing', async () => {
    let requests = 0;
    while ((await crashWhileTiering(1, requests)) === 'cut') requests++;
    expect(requests).toBeGreaterThan(40);
    let operations = 0;
    while ((await crashAfter(2, operations, { tiering: 'on' })) === 'cut') operations++;
    expect(operations).toBeGreaterThan(100);
  }, 120_000);

  it('after any disk operation of a node with two disks loses nothing, wherever its shards moved', async () => {
    let operations = 0;
    while ((await crashAfter(3, operations, { directories: 'two' })) === 'cut') operations++;
    expect(operations).toBeGreaterThan(100);
  }, 120_000);

  it(`in any of ${RANDOM_SEEDS} random histories of ${LIVES} runs loses no acknowledged record`, async () => {
    let lost = 0;
    for (let seed = 0; seed < RANDOM_SEEDS; seed++) {
      try {
        lost += await randomLives(seed);
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
    }
    expect(lost).toBeGreaterThan(0); // proves that relaxed differs from strict
  }, 1_200_000);
});
