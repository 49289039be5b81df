import type { LogFloors } from './log-floors.js';
import type { OtherBrokers } from './other-brokers.js';

/** The cluster that a broker has joined, which may be a cluster of one. */
export interface JoinedCluster {
  readonly others: OtherBrokers;
  /** The needs of each broker in the message shards. */
  readonly floors: LogFloors;
}
