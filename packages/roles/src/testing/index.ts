// The backup core and broker failover internals, for simulations.
export type { BackupStore } from '../backup/backup-store.js';
export { openBackup } from '../backup/catalog.js';
export { checkBackup } from '../backup/check-backup.js';
export { createBackup } from '../backup/create-backup.js';
export { readShard } from '../backup/record-file.js';
export { BrokerClaim } from '../broker-election/active-broker-election.js';
export { forgetAllHolders } from '../broker-election/claim-record.js';
export { closeWhenLost, startClaimedBroker } from '../start/fenced-broker-start.js';
