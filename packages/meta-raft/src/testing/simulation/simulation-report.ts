export interface MetaSimulationOptions {
  readonly seed: number;
  /** The simulated seconds of chaos. */
  readonly seconds: number;
  /** Values above 0 vary the packet delays, and keep the settings and fault schedule of the seed. */
  readonly timing?: number;
}

export interface MetaSimulationReport {
  readonly seed: number;
  /** A hash of all events. Equal seeds give equal hashes. */
  readonly trace: number;
  /** The first violation, if any. */
  readonly violation: string | undefined;
  readonly nodes: number;
  readonly simulatedMs: number;
  readonly events: number;
  readonly leaders: number;
  readonly committed: number;
  readonly calls: { readonly returned: number; readonly failed: number; readonly unknown: number };
  readonly snapshots: number;
  readonly restarts: number;
  /** The number of rejected starts of nodes that had lost their disk. */
  readonly turnedAway: number;
  readonly bitsFlipped: number;
  /** The number of starts that failed because of a flipped bit. */
  readonly damageFound: number;
  /** The simulated time for which the checked group rejected writes for lack of space. */
  readonly shortMs: number;
  /** The number of nested transactions on key pairs. */
  readonly transactions: number;
  /** 1 if the linearizability search was abandoned. */
  readonly unjudged: number;
  readonly leasesEnded: number;
  readonly watched: number;
  readonly faults: Readonly<Record<string, number>>;
}
