// What a seed enables. Each feature is drawn on its own, so that any two meet, and none masks the others in all seeds.

import type { SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import type { Serving } from '../brokers/broker-program.js';
import type { SimNetwork } from '../brokers/sim-network.js';

/** The probability of each feature. Those that excuse a missing message are rare. */
const FEATURES = {
  // Storage and settings
  journal: 0.65,
  checkpoints: 0.5,
  pages: 0.5,
  'batched session writes': 0.5,
  'listener processes': 0.15,
  presence: 0.3,
  'short retention': 0.12,
  compaction: 0.5,
  'size limit': 0.12,
  quotas: 0, // see QUOTA_SEEDS
  // Queues, in addition to persistent sessions
  streams: 0.6,
  'memory stream': 0.4,
  'private streams': 0.4,
  replays: 0.6,
  groups: 0.6,
  'declared queues': 0.7,
  'parallel dispatch': 0, // see PARALLEL_FEATURES
  'dead letters': 0.5,
  workers: 0.4,
  'crashing jobs': 0.3,
  // Messages
  'QoS 2': 0.5,
  'large payloads': 0.4,
  'message expiry': 0.3,
  'delayed messages': 0.3,
  'retained messages': 0.3,
  wills: 0.3,
  // Changes
  'client discards': 0.6,
  'replay restarts': 0.6,
  commands: 0.7,
  previews: 0.6,
  'rule reloads': 0.3,
  'stream reloads': 0.4,
  'lower retention': 0.25,
  'more shards': 0.3,
  erasure: 0, // see ERASURE_SEEDS
  // Events
  faults: 0.4,
  kills: 0.3,
  restarts: 0.6,
  'memory pressure': 0.2,
  backups: 0.4,
  downtime: 0.3,
  uptime: 0.2,
  'wrong clock': 0.25,
  'clock faults': 0.15, // see CLOCK_SEEDS
} as const;

export type Feature = keyof typeof FEATURES;

/** What the seeds of delegated queues have in any case. */
export const PARALLEL_FEATURES: readonly Feature[] = ['declared queues', 'parallel dispatch', 'pages'];

/** These seeds have CLOCK_FEATURES in any case. Higher seeds select other workloads, and have no clock faults. */
export const CLOCK_SEEDS = { from: 900_000, to: 1_000_000 } as const;
export const CLOCK_FEATURES: readonly Feature[] = ['clock faults', 'faults'];

/** These are taken out of CLOCK_SEEDS, and have erasures instead. Only they have any, so the others keep their meaning. */
export const ERASURE_SEEDS = { from: 930_000, to: 940_000 } as const;

/** An erasure selects by time, which the checks can follow only with right clocks. A restore brings messages back. */
export const withErasure = (features: Iterable<Feature>): Set<Feature> =>
  new Set([...features, 'erasure' as const].filter((one) => !['clock faults', 'wrong clock', 'backups'].includes(one)));

export const hasClockSteps = (features: Run['features']): boolean =>
  features.has('wrong clock') || features.has('clock faults');

/** These seeds have quotas. The others have none, because quotas would delay or refuse what they are meant to reach. */
export const QUOTA_SEEDS = { from: 8_000_000, to: 9_000_000 } as const;

/** What all parts of a run share. */
export interface Run {
  readonly world: SimWorld;
  readonly network: SimNetwork;
  readonly serving: Serving;
  readonly features: ReadonlySet<Feature>;
  readonly pause: (ms: number) => Promise<void>;
  readonly say: (who: string, text: string) => void;
  /** Adds to a counter of the report. */
  readonly count: (name: string, amount?: number) => void;
  readonly violate: (what: unknown) => void;
}

export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;

/** A new feature does not change which others a seed has. */
export function drawFeatures(prng: Prng, serving: Serving): ReadonlySet<Feature> {
  const features = new Set(
    (Object.keys(FEATURES) as Feature[]).filter((name) => prng.fork(name).chance(FEATURES[name])),
  );
  if (serving !== 'alone') features.delete('memory stream'); // only a single server offers it
  return features;
}

/** Something that a client or the operator does, if the seed has all its features. */
export interface Action<Subject> {
  readonly name: string;
  readonly needs: readonly Feature[];
  readonly run: (subject: Subject) => Promise<unknown>;
}

export const enabled = <Item extends Pick<Action<never>, 'needs'>>(items: readonly Item[], { features }: Run): Item[] =>
  items.filter(({ needs }) => needs.every((feature) => features.has(feature)));
