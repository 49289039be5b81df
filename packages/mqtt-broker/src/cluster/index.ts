// Exports the broker list for code that decides which processes may run as brokers of a cluster.

export { sessionsPrefix } from '../session/session-keys.js';
export { BROKER_KEYS, decodeBroker, type ListedBroker } from './broker-list.js';
export { isUnknownName } from './peer-connection.js';
