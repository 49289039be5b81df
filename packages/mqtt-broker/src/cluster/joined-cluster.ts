import type { OtherBrokers } from './cluster-view.js';
import type { LogFloors } from './low-watermarks.js';

/** The cluster that a broker has joined. A standalone broker joins a cluster of one. */
export interface JoinedCluster {
  readonly others: OtherBrokers;
  /** The low watermarks of all brokers in the message shards. */
  readonly floors: LogFloors;
}
