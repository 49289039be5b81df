import { MqttError } from './errors.js';

/**
 * Creates the error for a packet that cannot be parsed. `clause` identifies the violated rule (see MqttErrorOptions).
 */
export function malformed(what: string, clause: string): MqttError {
  return new MqttError('MALFORMED_PACKET', what, { clause });
}

/** Creates the error for a well-formed packet that is not allowed. */
export function protocolError(what: string, clause: string): MqttError {
  return new MqttError('PROTOCOL_ERROR', what, { clause });
}
