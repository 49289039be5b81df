export interface Job {
  /** The first seed. Default: 1. */
  readonly from?: number;
  readonly seeds: number;
  /** Simulated seconds of chaos per seed. */
  readonly seconds: number;
  /** The variants of packet delays with which each seed runs. Default: [0]. */
  readonly timings?: readonly number[];
  /** The name of a planted fault. */
  readonly plant?: string;
  readonly until?: 'violation' | 'end';
  /** Logs every event to stderr. */
  readonly story?: boolean;
}

/** The fields that every simulation reports for a seed. */
export interface SeedReport {
  readonly seed: number;
  readonly violation: string | undefined;
}

export interface Simulator<Report> {
  /** Yields a report per seed and timing. Throws if the process exits. Run one job at a time. */
  run(job: Job): AsyncGenerator<Report>;
  stop(): void;
}

export function secondsOf(simulation: string): number;
export function startSimulator<Report>(program: string): Simulator<Report>;
