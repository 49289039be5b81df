// The internals of broker failover and recovery, for simulations and for the tests of other packages.
export { BrokerClaim } from '../broker-election/active-broker-election.js';
export { readTierPrefix } from '../node/restore-record.js';
export { readRequest } from '../recovery/recovery-request.js';
export { brokerOptions } from '../start/broker-options.js';
export { closeWhenLost, startClaimedBroker } from '../start/fenced-broker-start.js';
export { VolatileStorage } from '../start/volatile-storage.js';
export type { BridgeReport } from '../status/bridge-status.js';
