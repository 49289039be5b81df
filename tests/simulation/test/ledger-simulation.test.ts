import { describe, expect, it } from '@jest/globals';
import type { LedgerReport } from '../src/ledger/ledger-simulation.js';
import { sharedSimulator, violationsOf } from './run-simulation.js';

/** Few, because each takes a second of CPU time. Run `pnpm simulate --ledger --minutes 60` before a release. */
const SEEDS = 26;
/** What the seeds must reach, or it is not tested. */
const EXERCISED = [
  'downtime',
  'uptime',
  'clock unset',
  'lower keep',
  'change filter',
  'restart replay',
  'previews',
  'retention',
  'reclaimed',
  'letters to retry',
  'letters to dismiss',
  'retries after a restart',
  'crashes by a job',
];
const CLOCK_FAULTS = [
  'boot in 1970',
  'boot behind',
  'boot ahead',
  'skewed nodes',
  'corrected while running',
  'corrected while stopped',
];

const simulate = sharedSimulator<LedgerReport>('ledger');

describe('brokers with random features and an operator', () => {
  it(`account for every acknowledged message for ${SEEDS} seeds, deterministically`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    const total = (name: string) => reports.reduce((sum, { calls }) => sum + (calls[name] ?? 0), 0);
    expect(EXERCISED.filter((name) => total(name) === 0)).toEqual([]);
    expect(total('exempt')).toBeLessThan(total('recorded') / 10);
    expect(await simulate({})).toEqual(reports.slice(0, 1));
  });

  it('account for them with parallel dispatch and filtered feeds', async () => {
    const reports = await simulate({ from: 9_000_000, seeds: 3, seconds: 10 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.some(({ calls }) => (calls['omitted'] ?? 0) > 0)).toBe(true);
  });

  it('account for them, and end nothing early or late, with wrong clocks', async () => {
    const reports = await simulate({ from: 900_000, seeds: 10, seconds: 1 });
    expect(violationsOf(reports)).toEqual([]);
    expect(CLOCK_FAULTS.filter((name) => !reports.some(({ calls }) => calls[name]))).toEqual([]);
  });

  it.each([
    ['a peer’s correction that an own, larger step spans, and a boot in 1970', 900_025],
    ['a ban from a node whose clock is unset', 900_024],
    ['an adoption after all clocks were set back', 922_153],
    ['the will of a node that is seconds ahead', 922_159],
    ['a ban of an unset clock, and later restarts', 921_000],
    ['a boot in 1970 after a peer was ahead', 921_041],
    ['a Clean Start on a node that cannot reach storage', 920_227],
    ['a delayed message that replaces a value from the last seconds before a boot behind', 900_027],
    ['a crash and a boot ahead just after a correction', 900_076],
    ['a node that boots ahead after all were behind', 900_087],
    ['a node that falls behind after a peer’s correction', 900_103],
    ['a node that boots ahead after all were ahead', 900_173],
    ['a peer’s corrections, and two starts in 1970', 900_177],
    ['a delayed message that becomes due during a restart after a step back', 900_211],
    ['a node that boots ahead again after its correction', 900_224],
  ])('end nothing early with %s', async (_, from) => {
    expect(violationsOf(await simulate({ from, seconds: 1 }))).toEqual([]);
  });

  it('account for them, and keep no match, with erasures that faults interrupt', async () => {
    const reports = await simulate({ from: 930_000, seeds: 8, seconds: 1 });
    expect(violationsOf(reports)).toEqual([]);
    for (const name of ['erased messages', 'erasure: dry run', 'erasure: failure', 'payloads in files'])
      expect(reports.some(({ calls }) => calls[name])).toBe(true);
  });

  it.each([
    ['an erased message in flight when its subscription ends', 930_020],
    ['a backlog that its group stores again during an erasure', 930_297],
  ])('keep no match, and record no other cause, with %s', async (_, from) => {
    expect(violationsOf(await simulate({ from, seconds: 1 }))).toEqual([]);
  });

  it('account for them under quotas that delay and refuse messages', async () => {
    const reports = await simulate({ from: 8_000_000, seeds: 5, seconds: 10 });
    expect(violationsOf(reports)).toEqual([]);
    for (const name of ['quota delays', 'quota refusals', 'quota sessions'])
      expect(reports.some(({ calls }) => calls[name])).toBe(true);
  });

  it.each([
    ['expired messages in a stream whose retention is lowered', 1_000_005],
    ['expired messages that a session skipped before a restart', 1_000_046],
    ['QoS 2 messages of a group that retention deletes from a member', 1_000_074],
    ['messages that a delegate sends while their group ends', 1_000_771],
    ['the backlog of an ended group that a member joins while the coordinator stops', 2_000_349],
    ['jobs whose queue completes a change of its filter during a shutdown', 2_200_138],
    ['a delivered message that full storage refuses to retain', 8_000_035],
  ])('account for %s', async (_, from) => {
    expect(violationsOf(await simulate({ from }))).toEqual([]);
  });
});
