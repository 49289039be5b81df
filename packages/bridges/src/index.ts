export { Bridge, type BridgeState } from './bridge-connection-loop.js';
export type { BridgeStats } from './contract/bridge-stats.js';
export type { QueueRecord, QueueRecords, RetainedRecord } from './contract/queue-metadata-records.js';
export type { Reason } from './contract/reason.js';
export type { Deferral, Deferrals, Sink, SinkMessage, SinkWork } from './contract/sink-interface.js';
export { type Routed, TopicRoutes } from './contract/topic-routes.js';
export { BRIDGE_ERRORS, BridgeError, type BridgeErrorCode } from './errors.js';
export { registerBridgeMetrics } from './metrics.js';
export { StepTrial, type TrialMessage, type TrialOutcome } from './payloads/step-trial.js';
export { columnWarnings } from './postgres/column-mapping.js';
export type { LocalBroker } from './queue/local-session.js';
export {
  type BridgeSettings,
  checkBridge,
  connectOnce,
  prepareQueues,
  type StartBridgesDeps,
  startBridges,
} from './start-bridges.js';
