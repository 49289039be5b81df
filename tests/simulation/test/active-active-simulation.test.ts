import { describe, expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { rewindsAreCorrect } from './rewinds.js';
import { sharedSimulator, violationsOf } from './run-simulation.js';

/**
 * Few, because each takes half a second of CPU time. Run `pnpm simulate --many-brokers --seeds 1000` after a change to
 * the cluster code.
 */
const SEEDS = 8;

const simulate = sharedSimulator<BrokerSimulationReport>('many-brokers');

describe('active-active brokers under chaos', () => {
  it(`keep their guarantees for ${SEEDS} seeds`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ calls }) => calls.acknowledged > 50).length).toBeGreaterThan(SEEDS / 2);
  });

  it('keep them when storage sends pages with the log ends', async () => {
    expect(violationsOf(await simulate({ from: 70, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  it('keep them with memory for only a few messages in flight', async () => {
    expect(violationsOf(await simulate({ from: 150, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  it('keep them while applications call them from listeners and delivery hooks', async () => {
    expect(violationsOf(await simulate({ from: 200_001, seeds: 3, seconds: 15 }))).toEqual([]);
  });

  it('keep them while their streams change', async () => {
    expect(violationsOf(await simulate({ from: 442, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  it('keep them with several message shards, and while their number is raised', async () => {
    expect(violationsOf(await simulate({ from: 870, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  it('keep them while the log is compacted', async () => {
    expect(violationsOf(await simulate({ from: 885, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  it('pass a QoS 2 message of a share group to one member, once', async () => {
    expect(violationsOf(await simulate({ from: 50_348, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  it('handle or dead-letter each message of a work queue, in order, with one shard and with several', async () => {
    const reports = await simulate({ from: 100_000, seeds: 6, seconds: 15 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ calls }) => calls.acknowledged < 50)).toEqual([]);
  });

  it('keep the order of each key through retries', async () => {
    const reports = await simulate({ from: 100_500, seeds: 2, seconds: 15 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ calls }) => calls.acknowledged < 50)).toEqual([]);
  });

  it('keep the messages of a declared queue while it has no workers', async () => {
    const reports = await simulate({ from: 150_000, seeds: 4, seconds: 15 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ calls }) => calls.acknowledged < 50)).toEqual([]);
  });

  it('handle or dead-letter each job of a queue that several of them dispatch', async () => {
    const reports = await simulate({ from: 160_501, seeds: 1, seconds: 15 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ calls }) => calls.acknowledged < 50)).toEqual([]);
  });

  rewindsAreCorrect(simulate);
});
