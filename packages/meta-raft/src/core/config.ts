import { assert } from '@robustmq/stdx/assert';
import type { InflightLimits } from './inflights.js';

/** Limits of the Raft core. options.ts explains the values. */
export interface RaftConfig {
  /** A follower without leader contact campaigns after a random timeout in [electionTicks, 2 * electionTicks) ticks. */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Replaces heartbeatTicks while every peer has the whole log. If it is absent, no tick is deferred either. */
  readonly idleHeartbeatTicks?: number;
  /** The maximum size of an append request. A larger entry is sent in a request of its own. */
  readonly appendBytesMax: number;
  readonly inflight: InflightLimits;
  /** The maximum size of uncommitted entries. Further proposals are rejected. */
  readonly uncommittedBytesMax: number;
  /** The maximum size of a slice of committed entries to apply. */
  readonly applyBytesMax: number;
  /** The maximum number of reads that wait on the leader for quorum confirmation. */
  readonly readsMax: number;
}

/** Returns two and a half heartbeat intervals, or less if an election timeout would not outlast one lost heartbeat. */
export function idleHeartbeatTicksOf(heartbeatTicks: number, electionTicks: number): number {
  return Math.max(heartbeatTicks, Math.floor(Math.min(2.5 * heartbeatTicks, electionTicks / 2 - 1)));
}

export function checkConfig(config: RaftConfig): RaftConfig {
  for (const [name, value] of Object.entries({ ...config, ...config.inflight, inflight: 1 })) {
    assert(Number.isSafeInteger(value) && value > 0, 'a Raft setting is a positive integer', name);
  }
  // Otherwise one lost heartbeat would depose a leader.
  const longestTicks = Math.max(config.heartbeatTicks, config.idleHeartbeatTicks ?? 0);
  assert(config.electionTicks > 2 * longestTicks, 'an election waits for more than two heartbeats');
  return config;
}
