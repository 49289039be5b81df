import { expect, it } from '@jest/globals';
import type { LedgerReport } from '../src/ledger/ledger-simulation.js';
import { sharedSimulator, violationsOf } from './run-simulation.js';

const SEEDS = 8;
const EXERCISED = [
  'kills',
  'restarts',
  'last values',
  'retried dead letters',
  'undisturbed subscriptions',
  'replaced filters',
  'retained positions on one broker',
  'retained positions in a cluster',
  'interrupted retained reads',
  'workers that need retained messages',
  'subscriptions behind a backlog',
  'repeated subscriptions behind a backlog',
  'dead letter ids',
  'resends',
];

const simulate = sharedSimulator<LedgerReport>('order');

it(`subscribers and workers end with the last published value for ${SEEDS} seeds, deterministically`, async () => {
  const reports = await simulate({ seeds: SEEDS });
  expect(violationsOf(reports)).toEqual([]);
  expect(EXERCISED.filter((name) => !reports.some(({ calls }) => calls[name]))).toEqual([]);
  expect(await simulate({ from: 5 })).toEqual([reports[4]]); // random ids affect this seed
});

it('quotas that delay and refuse messages keep their order', async () => {
  const reports = await simulate({ from: 8_000_000, seeds: 3, seconds: 10 });
  expect(violationsOf(reports)).toEqual([]);
  for (const name of ['quota delays', 'refused bursts']) expect(reports.some(({ calls }) => calls[name])).toBe(true);
});
