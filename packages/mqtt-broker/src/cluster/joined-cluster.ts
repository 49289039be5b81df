import type { ClusterView } from './cluster-view.js';
import type { LowWatermarks } from './low-watermarks.js';

/** The cluster that a broker has joined. A standalone broker joins a cluster of one. */
export interface JoinedCluster {
  readonly others: ClusterView;
  /** The low watermarks of all brokers in the message shards. */
  readonly lowWatermarks: LowWatermarks;
}
