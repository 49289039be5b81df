// Driver for MQTT.js.

import { readFile } from 'node:fs/promises';
import mqtt, { type IClientOptions, type IConnackPacket, type MqttClient } from 'mqtt';
import {
  type BrokerAddress,
  type ClientProgram,
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type PublishOptions,
  Refused,
  type Transport,
  TurnedAway,
  untilAnswered,
} from './client.js';
import { Inbox, inTime } from './inbox.js';

export class MqttJsClient implements ClientProgram {
  readonly name: string;
  readonly version: '3.1.1' | '5.0';
  readonly transports: readonly Transport[] = ['tcp', 'ws', 'tls'];
  readonly #open = new Set<MqttClient>();

  constructor(version: '3.1.1' | '5.0') {
    this.version = version;
    this.name = `MQTT.js, MQTT ${version}`;
  }

  listen(broker: BrokerAddress, options: ListenOptions): Promise<Listener> {
    return untilAnswered(() => this.#listen(broker, options));
  }

  publish(broker: BrokerAddress, options: PublishOptions): Promise<void> {
    return untilAnswered(() => this.#publish(broker, options));
  }

  async #listen(broker: BrokerAddress, options: ListenOptions): Promise<Listener> {
    const client = await this.#connecting(broker, options);
    const inbox = new Inbox();
    // Listen from the start, because queued messages arrive right after CONNACK.
    client.on('message', (topic, payload, { qos, retain, properties }) => {
      const expirySeconds = properties?.messageExpiryInterval;
      inbox.add({ topic, payload: payload.toString(), qos, retain, expirySeconds });
    });
    const closed = new Promise<void>((resolve) => client.once('close', resolve));
    await connected(client);
    const suback = new Promise<number[]>((resolve) => {
      client.on('packetreceive', (packet) => {
        if (packet.cmd === 'suback') resolve(packet.granted as number[]); // typed for other brokers' objects, too
      });
    });
    client.subscribe([...options.filters], { qos: options.qos ?? 1 }, () => {}); // an error for one hides the others
    const granted = await inTime(suback, () => `SUBACK for ${options.filters}`);
    return {
      inbox,
      closed,
      granted,
      leave: () => client.endAsync(),
      vanish: async () => {
        client.stream.destroy();
        await closed;
      },
    };
  }

  async #publish(broker: BrokerAddress, options: PublishOptions): Promise<void> {
    const client = await this.#connecting(broker, options);
    await connected(client);
    const { topic, payloads, qos = 1, retain = false, expirySeconds } = options;
    const properties = expirySeconds === undefined ? {} : { messageExpiryInterval: expirySeconds };
    const sent = payloads.map((payload) => client.publishAsync(topic, payload, { qos, retain, properties }));
    const closed = new Promise<never>((_, reject) => {
      client.once('close', () => reject(new Error('the connection was closed before all was acknowledged')));
    });
    const acknowledged = Promise.race([Promise.all(sent), closed]);
    await inTime(acknowledged, () => `the acknowledgements of ${payloads.length} messages to ${topic}`);
    await client.endAsync();
  }

  async close(): Promise<void> {
    await Promise.all([...this.#open].map((client) => client.endAsync(true)));
  }

  async #connecting(broker: BrokerAddress, options: ConnectOptions): Promise<MqttClient> {
    const { clientId, sessionSeconds, will, login, through = 'tcp' } = options;
    const isFive = this.version === '5.0';
    const given: IClientOptions = {
      protocolVersion: isFive ? 5 : 4,
      clean: sessionSeconds === undefined,
      reconnectPeriod: 0,
      ...(clientId === undefined ? {} : { clientId }),
      ...(login === undefined ? {} : { username: login.username, password: login.password }),
      ...(isFive && sessionSeconds !== undefined ? { properties: { sessionExpiryInterval: sessionSeconds } } : {}),
      ...(through === 'tls' && broker.tls ? { ca: await readFile(broker.tls.caFile) } : {}),
    };
    if (will)
      given.will = {
        topic: will.topic,
        payload: Buffer.from(will.payload),
        qos: will.qos,
        retain: will.retain ?? false,
        ...(will.delaySeconds === undefined ? {} : { properties: { willDelayInterval: will.delaySeconds } }),
      };
    const client = mqtt.connect(urlOf(broker, through), given);
    this.#open.add(client);
    client.once('close', () => this.#open.delete(client));
    return client;
  }
}

function urlOf(broker: BrokerAddress, through: Transport): string {
  if (through === 'tls') return `mqtts://${broker.tls?.address}`;
  return through === 'ws' ? `ws://${broker.ws}/mqtt` : `mqtt://${broker.tcp}`;
}

function connected(client: MqttClient): Promise<IConnackPacket> {
  const answer = new Promise<IConnackPacket>((resolve, reject) => {
    client.once('connect', resolve);
    client.on('error', (error) => reject('code' in error ? new Refused(error.message) : error));
    client.once('close', () => reject(new TurnedAway('the connection was closed before CONNACK')));
  });
  return inTime(answer, () => 'CONNACK');
}
