// The internals of broker failover and recovery, for simulations and for the tests of other packages.
export { BrokerClaim } from '../broker-election/active-broker-election.js';
export { readRequest } from '../recovery/recovery-request.js';
export { readTierPrefix } from '../recovery/restore-record.js';
export { brokerOptions } from '../settings/options/broker-options.js';
export { closeWhenLost, startClaimedBroker } from '../start/broker/fenced-broker-start.js';
export { VolatileStorage } from '../start/storage/volatile-storage.js';
export type { BridgeReport } from '../status/bridge-status.js';
