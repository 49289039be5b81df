export type { ClusterBroker, ClusterHealth } from './cluster-broker.js';
export { createClusterBroker } from './create-cluster-broker.js';
export { ClusterError, type ClusterErrorCode } from './errors.js';
export type { ClusterBrokerOptions } from './options.js';
