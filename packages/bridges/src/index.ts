export { Bridge, type BridgeState } from './bridge.js';
export type { BridgeNumbers } from './contract/bridge-numbers.js';
export type { QueueRecord, QueueRecords, RetainedRecord } from './contract/queue-records.js';
export { type Routed, Routes } from './contract/routes.js';
export type { Deferral, Deferrals, Sink, SinkMessage, SinkWork } from './contract/sink.js';
export { BRIDGE_ERRORS, BridgeError, type BridgeErrorCode } from './errors.js';
export { importMosquitto, includedBy, type MosquittoFile } from './import/mosquitto.js';
export type { OwnBroker } from './link/own-session.js';
export { registerBridgeMetrics } from './metrics.js';
export { columnWarnings } from './postgres/columns.js';
export {
  type BridgeSettings,
  checkBridge,
  connectOnce,
  prepareQueues,
  type StartBridgesDeps,
  startBridges,
} from './start-bridges.js';
