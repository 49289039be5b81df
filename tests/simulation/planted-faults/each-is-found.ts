import { expect, it } from '@jest/globals';
import type { PlantedFault } from '../src/planted-faults.mjs';
import type { Job } from '../src/simulator.mjs';
import type { Simulate } from '../test/run-simulation.js';

interface Search {
  /** Runs one seed for a fault. The job says whether the fault is planted. */
  readonly simulate: (job: Partial<Job>, fault: PlantedFault) => ReturnType<Simulate>;
  /** A planted fault counts as missed if this many seeds do not expose it. */
  readonly seeds: number;
}

interface Run {
  readonly from: number;
  readonly timing: number;
}

/** The timings with which a pinned seed is tried. */
const TIMINGS = Array.from({ length: 12 }, (_, timing) => timing);

/** Defines one test per fault. */
export function eachIsFound(faults: readonly PlantedFault[], search: Search): void {
  for (const fault of faults)
    it(`is detected: ${fault.what}`, async () => {
      const { runs, found, ignored } = await find(fault, search);
      const notes = ignored.map((line) => `${fault.name}: ${line}\n`);
      if (found && runs > 2)
        notes.push(`${fault.name} took ${runs} runs. To save them, set from: ${found.from}, timing: ${found.timing}\n`);
      process.stderr.write(notes.join(''));
      expect(found).toBeDefined();
    });
}

/**
 * Searches for a run that detects the fault: it reports one of the fault's violations, and none without the fault.
 * `ignored` describes the other runs with a violation.
 */
export async function find(fault: PlantedFault, { simulate, seeds }: Search) {
  const { name, violations, seconds } = fault;
  const ignored: string[] = [];
  let runs = 0;
  for (const run of runsOf(fault, seeds)) {
    const job = { from: run.from, timings: [run.timing], ...(seconds === undefined ? {} : { seconds }) };
    const where = `seed ${run.from}, timing ${run.timing}`;
    runs++;
    const violation = (await simulate({ ...job, plant: name }, fault))[0]?.violation;
    if (violation === undefined) continue;
    if (!violations.some((pattern) => pattern.test(violation))) {
      ignored.push(`${where} has a violation that is not listed: ${violation}`);
      continue;
    }
    const withoutFault = (await simulate(job, fault))[0]?.violation;
    if (withoutFault === undefined) return { runs, found: run, ignored };
    ignored.push(`${where} fails WITHOUT the fault: ${withoutFault}`);
  }
  return { runs, found: undefined, ignored };
}

/**
 * Starts at `from` and `timing`, which last exposed the fault. After a change of timing in the sources, the settings and
 * fault schedule of that seed are still more likely to expose it than those of another.
 */
function* runsOf({ from, timing = 0 }: PlantedFault, seeds: number): Generator<Run> {
  if (from !== undefined) for (const next of new Set([timing, ...TIMINGS])) yield { from, timing: next };
  for (let seed = 1; seed <= seeds; seed++) yield { from: (from ?? 0) + seed, timing: 0 };
}
