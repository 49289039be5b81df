// A short chaos run with eight real processes and TLS, which checks what the simulation of whole nodes leaves out.
// For longer runs use `node tests/conformance/chaos.mjs --split`.

import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { runSplitChaos } from '../src/split-chaos.js';

it('a cluster with split roles delivers every acknowledged message', async () => {
  const report = await runSplitChaos({
    directory: await mkdtemp(join(tmpdir(), 'robustmq-chaos-')),
    seed: 1,
    faults: ['kill', 'pause', 'shutdown', 'kill'],
  });
  expect(report.faults).toEqual([]);
  expect(report.acknowledged).toBeGreaterThan(24);
}, 400_000);
