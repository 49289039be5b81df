import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { withServerProperties } from '../../protocol/server-properties.js';

/**
 * The MQTT 5 user property that carries a message's stream offset n. `$replay/offset-<n + 1>/…` resumes after that
 * message.
 */
const STREAM_OFFSET = 'stream-offset';

/** Returns a copy of the message that carries its stream offset, for a replay. */
export function withStreamOffset(message: OutgoingMessage, offset: number, nowMs: number): OutgoingMessage {
  message.own();
  const { topicName, payload, qos, retain, publisherId, publishedAtMs, expiresAtMs } = message;
  const properties = withServerProperties(message.properties, [[STREAM_OFFSET, String(offset)]]);
  const fields = { topicName, payload, qos, retain, properties, publisherId, publishedAtMs, expiresAtMs };
  return new OutgoingMessage(fields, nowMs, 'own');
}
