import { expect, it } from '@jest/globals';
import type { PlantedFault } from '../src/planted-faults.mjs';
import { simulate } from './run-simulation.js';

interface Search {
  /** The `simulate.mjs` arguments for this simulation. The `seconds` of a fault overrides `--seconds`. */
  readonly simulation: readonly string[];
  /** A planted fault counts as missed if this many seeds do not expose it. */
  readonly seeds: number;
}

/**
 * Defines one test per fault. Each uses a single process, because `from` is the seed that last exposed the fault, so a
 * second process would run needless seeds.
 */
export function eachIsFound(faults: readonly PlantedFault[], { simulation, seeds }: Search): void {
  it('causes no violation while it is disabled', async () => {
    expect(await simulate(...simulation, '--plant', 'none', '--seeds', '1')).toMatchObject({ code: 0 });
  });
  for (const { name, what, from = 1, seconds } of faults) {
    it(`is detected: ${what}`, async () => {
      const { code, lines } = await simulate(
        ...simulation,
        '--plant',
        name,
        '--until',
        'violation',
        '--from',
        String(from),
        '--seeds',
        String(seeds),
        ...(seconds === undefined ? [] : ['--seconds', String(seconds)]),
      );
      expect(lines.some((line) => line.includes('VIOLATION'))).toBe(true);
      expect(lines.some((line) => line.includes('replay: pnpm simulate') && line.includes(`--plant ${name}`))).toBe(
        true,
      );
      expect(code).toBe(1);
    });
  }
}
