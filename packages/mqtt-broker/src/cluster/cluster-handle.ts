import type { ClusterFacade } from './cluster-facade.js';
import type { LowWatermarks } from './low-watermarks.js';

/** The cluster that a broker has joined. A standalone broker joins a cluster of one. */
export interface JoinedCluster {
  readonly cluster: ClusterFacade;
  /** The low watermarks of all brokers in the message shards. */
  readonly lowWatermarks: LowWatermarks;
}
