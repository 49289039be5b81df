// Standalone aedes instances and their clients, which are closed after each test.

import { afterEach } from '@jest/globals';
import { type IClientOptions, MqttClient } from 'mqtt';
import { Aedes, type AedesOptions } from '../../src/aedes.js';
import { duplexPair } from './duplex-pair.js';
import { nextEvent } from './next-event.js';

export const opened: { close(done: () => void): void }[] = [];
afterEach(async () => {
  for (const one of opened.splice(0).reverse()) await new Promise<void>((resolve) => one.close(resolve));
});

export async function start(options: AedesOptions = {}): Promise<Aedes> {
  const aedes = await Aedes.createBroker({ logger: {}, ...options });
  opened.push(aedes);
  return aedes;
}

/** Connects an MQTT.js client without a port. */
export function open(aedes: Aedes, options: IClientOptions = {}): MqttClient {
  const connect = () => {
    const [here, there] = duplexPair();
    here.once('end', () => here.destroy()).once('close', () => there.destroy()); // as sockets do
    there.once('close', () => here.destroy());
    aedes.handle(there);
    return here;
  };
  const client = new MqttClient(connect, { reconnectPeriod: 0, keepalive: 0, ...options });
  client.on('error', () => {}); // from a refusal; the tests check the broker's events
  opened.push({ close: (done) => client.end(true, () => done()) });
  return client;
}

export async function connect(aedes: Aedes, options: IClientOptions = {}): Promise<MqttClient> {
  const client = open(aedes, options);
  await nextEvent(client, 'connect');
  return client;
}

export const nextMessage = async (client: MqttClient): Promise<string> => {
  const [topic, payload] = await nextEvent(client, 'message');
  return `${topic} ${payload}`;
};
