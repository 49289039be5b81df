import { expect, it } from '@jest/globals';
import type { PlantedFault } from '../src/planted-faults.mjs';
import { simulate } from './run-simulation.js';

interface Search {
  /** The `simulate.mjs` arguments for this simulation. The `seconds` of a fault overrides `--seconds`. */
  readonly simulation: readonly string[];
  /** A planted fault counts as missed if this many seeds do not expose it. */
  readonly seeds: number;
}

/** The number of timings with which a pinned seed is tried. */
const TIMINGS = 12;

/**
 * Defines one test per fault. It starts at `from`, the seed that last exposed the fault. After a change of timing in
 * the sources, the settings and fault schedule of that seed are still more likely to expose it than those of another.
 */
export function eachIsFound(faults: readonly PlantedFault[], { simulation, seeds }: Search): void {
  it('causes no violation while it is disabled', async () => {
    expect(await simulate(...simulation, '--plant', 'none', '--seeds', '1')).toMatchObject({ code: 0 });
  });
  for (const { name, what, from, seconds } of faults) {
    it(`is detected: ${what}`, async () => {
      const duration = seconds === undefined ? [] : ['--seconds', String(seconds)];
      const search = (...range: readonly string[]) =>
        simulate(...simulation, ...duration, '--plant', name, '--until', 'violation', ...range);
      const timings = Array.from({ length: TIMINGS }, (_, timing) => timing).join(',');
      const pinned = from && (await search('--from', String(from), '--seeds', '1', '--timings', timings));
      const { code, lines } =
        pinned && pinned.code !== 0
          ? pinned
          : await search('--from', String((from ?? 0) + 1), '--seeds', String(seeds));
      expect(lines.some((line) => line.includes('VIOLATION'))).toBe(true);
      expect(lines.some((line) => line.includes('replay: pnpm simulate') && line.includes(`--plant ${name}`))).toBe(
        true,
      );
      expect(code).toBe(1);
    });
  }
}
