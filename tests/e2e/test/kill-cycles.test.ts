// kill -9 under load: five times for a single node, and once for each node of a cluster of three. For longer runs use
// `node tests/e2e/kill-cycles.mjs`.

import { expect, it } from '@jest/globals';
import { runKillCycles } from '../src/kill-cycles.js';

it.each([
  { nodes: 1, cycles: 5 },
  { nodes: 3, cycles: 3 },
])(
  'loses no acknowledged message, duplicates none at QoS 2 and preserves order: $cycles kills, nodes: $nodes',
  async (each) => {
    const report = await runKillCycles({ ...each, seed: 1 });
    expect(report).toMatchObject({ refused: 0, faults: [] });
    expect(report.acknowledged).toBeGreaterThan(500);
  },
  180_000,
);
