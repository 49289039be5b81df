// How a broker takes the place of another one, for simulations: apps see no more of it than claimBroker() and
// startBrokerRole().
export { BrokerClaim } from '../claim/broker-claim.js';
export { closeWhenLost, startClaimedBroker } from '../start/claimed-broker.js';
