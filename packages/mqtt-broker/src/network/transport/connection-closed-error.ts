import { MqttError } from '../../protocol/errors.js';

export function closedBecause(cause: string): MqttError {
  return new MqttError('CONNECTION_CLOSED', cause);
}
