import { expect, it } from '@jest/globals';
import type { PlantedFault } from '../src/planted-faults.mjs';
import { type Simulate, violationsOf } from '../test/run-simulation.js';

interface Search {
  readonly simulate: Simulate;
  /** A planted fault counts as missed if this many seeds do not expose it. */
  readonly seeds: number;
}

/** The timings with which a pinned seed is tried. */
const TIMINGS = Array.from({ length: 12 }, (_, timing) => timing);

/**
 * Defines one test per fault. It starts at `from` and `timing`, which last exposed the fault. After a change of timing
 * in the sources, the settings and fault schedule of that seed are still more likely to expose it than those of
 * another.
 */
export function eachIsFound(faults: readonly PlantedFault[], { simulate, seeds }: Search): void {
  for (const { name, what, from, timing = 0, seconds } of faults) {
    it(`is detected: ${what}`, async () => {
      const job = { plant: name, until: 'violation', ...(seconds === undefined ? {} : { seconds }) } as const;
      const timings = [...new Set([timing, ...TIMINGS])];
      const reports = from === undefined ? [] : [...(await simulate({ ...job, from, timings }))];
      const isPinned = violationsOf(reports).length > 0;
      if (!isPinned) reports.push(...(await simulate({ ...job, from: (from ?? 0) + 1, seeds })));
      expect(violationsOf(reports)).toHaveLength(1);
      const pin = `from: ${reports.at(-1)?.seed}, timing: ${isPinned ? timings[reports.length - 1] : 0}`;
      if (reports.length > 2) process.stderr.write(`${name} took ${reports.length} runs. To save them, set ${pin}\n`);
    });
  }
  // Runs last, so that it also fails if a fault outlives its test.
  it('causes no violation while it is disabled', async () => {
    expect(violationsOf(await simulate({}))).toEqual([]);
  });
}
