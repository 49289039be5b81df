// The internals of broker failover and recovery, for simulations and for the tests of other packages.
export { BrokerClaim } from '../broker-election/active-broker-election.js';
export { readTierPrefix } from '../node/restore-record.js';
export { readRequest } from '../recovery/recovery-request.js';
export { closeWhenLost, startClaimedBroker } from '../start/broker/fenced-broker-start.js';
export { brokerOptions } from '../start/configuration/broker-options.js';
export { VolatileStorage } from '../start/storage/volatile-storage.js';
export type { BridgeReport } from '../status/bridge-status.js';
