export {
  ANOMALIES,
  type Anomaly,
  findAnomalies,
  type GroupEvent,
  type HistoryEvent,
  type HistoryRecord,
  HistoryRecorder,
  type LastRead,
  type PendingEvent,
  type PollEvent,
  type RecordHistory,
  type SendEvent,
  type Timed,
} from './history-anomaly-checker.js';
export { JOURNAL_FAULTS } from './simulation/journal-nemesis.js';
/** @internal */
export {
  type JournalSimulationOptions,
  type JournalSimulationReport,
  simulateJournal,
} from './simulation/journal-simulation.js';
export {
  /** @internal */
  SimJournalNode,
} from './simulation/sim-journal-node.js';
export {
  /** @internal */
  SimMeta,
} from './simulation/sim-meta.js';
export {
  /** @internal */
  SimReplicaNetwork,
} from './simulation/sim-replica-network.js';
