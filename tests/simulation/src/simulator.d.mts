/** A built server. */
export interface Release {
  readonly version: string;
  /** False for the sources. */
  readonly isEarlier: boolean;
  /** The path of its robust-server.mjs. */
  readonly bundle: string;
  /** The path of meta-only as one file. Default: robust-server runs in its place. */
  readonly metaOnly?: string;
}

export interface ClusterJob {
  readonly release: Release;
  /** Runs beside it in some seeds. */
  readonly previous?: Release;
  /** The path of a program that passes the client's connect() to its global `onLoaded`. */
  readonly client?: string;
  /** The faults to choose from. Default: those that are switched on. */
  readonly faults?: readonly string[];
  /** Replaces the random faults. */
  readonly scenario?: string;
}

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
  /** For the simulation of whole nodes. */
  readonly cluster?: ClusterJob;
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
export function startSimulator<Report>(program: string, options: { readonly simulation: string }): Simulator<Report>;
