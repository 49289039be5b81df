// Broker failover internals for simulations. Apps use only claimBroker() and startBrokerRole().
export { BrokerClaim } from '../claim/broker-claim.js';
export { closeWhenLost, startClaimedBroker } from '../start/fenced-broker-start.js';
