// Exports the broker list, for code that decides which processes may run as brokers of a cluster. Also exports the
// stored formats that a backup needs.

export { StoredMessage } from '../log/stored-message.js';
export { sessionsPrefix } from '../metadata/session-keys.js';
export { BROKER_KEYS, decodeBroker, type ListedBroker } from './broker-list.js';
export { pauseSessions } from './pause-sessions.js';
export {
  isDnsError,
  /** @deprecated Use `isDnsError`. */
  isDnsError as isUnknownName,
} from './peer-connection.js';
