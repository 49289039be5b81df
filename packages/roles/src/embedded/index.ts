export { currentClusterStatus, lockOwnStop } from './cluster-status.js';
export type { EmbeddedBrokerHost } from './embedded-broker-role.js';
export { type EmbeddedNode, runEmbeddedNode } from './run-embedded-node.js';
