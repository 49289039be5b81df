export interface PlantedFault {
  /** As `--plant` takes it. */
  readonly name: string;
  /** What goes wrong with it, in words. */
  readonly what: string;
  /** The violations that follow from it, assertions included. Any other does not count as its detection. */
  readonly violations: readonly RegExp[];
  /** The seed to begin with, where those from 1 on take too long. */
  readonly from?: number;
  /** The timing of that seed to begin with. Default: 0. */
  readonly timing?: number;
  /** Of chaos per seed, where less than usual shows it: in what clients do when all has healed. */
  readonly seconds?: number;
  /** The scenario of the whole nodes that exposes it. */
  readonly scenario?: string;
  /** From the root of the repository. */
  readonly file: string;
  /** What stands there exactly once, and what takes its place; in another file when that is named. */
  readonly changes: readonly (readonly [original: string, planted: string, file?: string])[];
}

export const PLANTED_FAULTS: readonly PlantedFault[];
