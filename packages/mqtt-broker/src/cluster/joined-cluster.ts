import type { LogFloors } from './log-floors.js';
import type { OtherBrokers } from './other-brokers.js';

/** The cluster that a broker has joined. A standalone broker joins a cluster of one. */
export interface JoinedCluster {
  readonly others: OtherBrokers;
  /** The low watermarks of all brokers in the message shards. */
  readonly floors: LogFloors;
}
