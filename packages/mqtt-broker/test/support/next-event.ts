import { type EventEmitter, once } from 'node:events';
import type { MqttClient } from 'mqtt';

/** Resolves with the next event of an MQTT.js client. */
export function nextEvent(client: MqttClient, event: 'connect' | 'message' | 'error'): Promise<unknown[]> {
  return once(client as unknown as EventEmitter, event); // it is one, but has its own types
}
