// What a seed does. It depends only on the seed and the list of faults, so it is the same on every release.

import type { Prng } from '@robustmq/stdx/prng';
import { IDENTICAL, type Layout, SPLIT } from './cluster.js';
import type { Fault } from './fault.js';
import { FAULTS, type FaultName } from './faults.js';

export interface Step {
  readonly fault: FaultName;
  readonly ms: number;
  /** Selects the node among those that the fault can hit. */
  readonly choice: number;
  /** `peer`: a node with the role of the episode's main fault. */
  readonly target: 'any' | 'peer' | 'metadata leader' | 'journal writer';
}

/**
 * A fault, and up to two outages that overlap it in turn. The time of an outage counts outside the fault.
 *
 *   outages  [ before ][ after ]
 *   main          [  main  ]
 */
export interface Episode {
  readonly main: Step;
  readonly before?: Step;
  readonly after?: Step;
  /** The time from the beginning of the main fault to that of `after`. */
  readonly overlapMs: number;
}

export interface Plan extends Required<Pick<Layout, 'nodes' | 'ids' | 'directLink'>> {
  readonly releases: 'one' | 'two';
  readonly messageShards: number;
  readonly episodes: readonly Episode[];
  /** Selects the node that fails in the end, to prove the fault tolerance. */
  readonly lastChoice: number;
}

const SECONDS_PER_EPISODE = 30;
const CHOICES = 840; // divisible by any number of nodes up to eight
/** The last outlasts every timeout. */
const DURATIONS_MS = [300, 3_000, 12_000, 32_000, 32_000];
const NAMES = Object.keys(FAULTS) as FaultName[]; // its own keys
const OUTAGES = NAMES.filter((name) => FAULTS[name].kind === 'outage');

export function drawPlan(prng: Prng, seconds: number, faults: readonly FaultName[] = NAMES): Plan {
  const length = Math.ceil(seconds / SECONDS_PER_EPISODE);
  const episodes = Array.from({ length }, (_, index) => drawEpisode(prng.fork(`episode ${index}`), faults));
  const needsJoin = episodes.some(({ main }) => (FAULTS[main.fault] as Fault).needsJoin);
  const needsIdenticalNodes = episodes.some(({ main }) => (FAULTS[main.fault] as Fault).needsIdenticalNodes);
  const needsOneRelease = episodes.some(({ main }) => (FAULTS[main.fault] as Fault).needsOneRelease);
  return {
    nodes: prng.chance(0.35) && !needsIdenticalNodes ? SPLIT : IDENTICAL,
    ids: prng.chance(0.25) && !needsJoin ? 'explicit' : 'join',
    releases: prng.chance(0.25) && !needsOneRelease ? 'two' : 'one',
    messageShards: prng.pick([1, 1, 2]),
    // The clients' history ends with a restore, and no check is left after a loss of data. A moved vote leaves neither layout.
    episodes: episodes.slice(0, episodes.findIndex(({ main }) => isLast(main.fault)) + 1 || undefined),
    lastChoice: prng.between(0, CHOICES - 1),
    directLink: prng.pick(['none', 'none', 'none', 'every second', 'all']),
  };
}

const isLast = (fault: FaultName): boolean =>
  fault === 'restore beside running nodes' || fault === 'two lost disks' || fault === 'moved vote';

function drawEpisode(prng: Prng, faults: readonly FaultName[]): Episode {
  const step = (among: readonly FaultName[], targets: readonly Step['target'][]): Step => ({
    fault: prng.pick(among),
    ms: prng.pick(DURATIONS_MS),
    choice: prng.between(0, CHOICES - 1),
    target: prng.pick(targets),
  });
  const weighted = faults.flatMap((name) => Array<FaultName>((FAULTS[name] as Fault).weight ?? 1).fill(name));
  const main = step(weighted, ['any', 'any', 'metadata leader', 'journal writer']);
  const [before, after] = [step(OUTAGES, ['any', 'peer', 'peer']), step(OUTAGES, ['any', 'peer', 'peer'])];
  const overlapping = prng.pick([{}, { before }, { after }, { before, after }, { before, after }, { before, after }]);
  return { main, ...(FAULTS[main.fault].kind !== 'alone' && overlapping), overlapMs: main.ms * prng.next() };
}
