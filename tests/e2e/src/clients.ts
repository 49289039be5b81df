// MQTT.js clients that end with their test, however that ends.

import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';

/** A client that was subscribed before, and wants the messages that came meanwhile. */
export const DASHBOARD: IClientOptions = {
  clientId: 'dashboard',
  clean: false,
  protocolVersion: 5,
  properties: { sessionExpiryInterval: 86_400 },
  reconnectPeriod: 0,
};

/** Tries one address (host:port) after the other, over and over, until one takes it. */
export async function connectToAny(addresses: readonly string[], options: IClientOptions): Promise<MqttClient> {
  const servers = addresses.map((address) => {
    const [host = '', port = ''] = address.split(':');
    return { host, port: Number(port), protocol: 'mqtt' as const };
  });
  const client = mqtt.connect({ ...options, servers, reconnectPeriod: 50 });
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  client.on('error', () => {}); // refused, or its server goes away: MQTT.js goes on to the next one
  await new Promise((resolve) => client.once('connect', resolve));
  return client;
}

/** Closes all that the running test has opened, the newest last. */
export const cleanups: (() => Promise<unknown>)[] = [];

/** Closes what the test opened; to be called by afterEach(). */
export async function cleanUp(): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}

export async function connect(url: string, options: IClientOptions): Promise<MqttClient> {
  const client = await mqtt.connectAsync(url, options);
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  return client;
}

/** What a client has received, and when there is so much of it. */
export function received(client: MqttClient) {
  const payloads: string[] = [];
  let onMore = () => {};
  client.on('message', (_topic, payload) => {
    payloads.push(payload.toString());
    onMore();
  });
  const until = async (isThere: (payloads: readonly string[]) => boolean): Promise<readonly string[]> => {
    while (!isThere(payloads))
      await new Promise<void>((resolve) => {
        onMore = resolve;
      });
    return payloads;
  };
  return { payloads, until };
}

/** The session of the dashboard goes on. Who listens is there first: what waits comes right behind CONNACK. */
export async function resume(url: string, options = DASHBOARD) {
  const client = mqtt.connect(url, options);
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  const inbox = received(client);
  await new Promise((resolve, reject) => client.once('connect', resolve).once('error', reject));
  return { client, ...inbox };
}
