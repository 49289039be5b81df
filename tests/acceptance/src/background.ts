// Two persistent sessions on all topics, like those of a bridge or a recorder: one connected and one offline.

import mqtt, { type MqttClient } from 'mqtt';
import type { BrokerAddress } from './client.js';
import { Inbox } from './inbox.js';

export class Background {
  readonly #broker: BrokerAddress;
  readonly #recorder: MqttClient;
  readonly #recorded: Inbox;

  static async begin(broker: BrokerAddress): Promise<Background> {
    const away = open(broker, 'archive');
    await away.client.subscribeAsync('#', { qos: 2 });
    await away.client.endAsync();
    const recorder = open(broker, 'recorder');
    await recorder.client.subscribeAsync('#', { qos: 2 });
    return new Background(broker, recorder);
  }

  private constructor(broker: BrokerAddress, recorder: { client: MqttClient; inbox: Inbox }) {
    this.#broker = broker;
    this.#recorder = recorder.client;
    this.#recorded = recorder.inbox;
  }

  /** Resumes the offline session, and resolves when it has every message that the connected session has. */
  async compare(): Promise<number> {
    const away = open(this.#broker, 'archive');
    const missing = new Set<string>();
    const name = ({ topic, payload }: { topic: string; payload: string }) => `${topic} ${payload.slice(0, 100)}`;
    // QoS 0 messages are not queued, and messages with an expiry interval may have expired.
    for (const message of this.#recorded.messages)
      if (message.qos > 0 && message.expirySeconds === undefined) missing.add(name(message));
    const total = missing.size;
    let looked = 0;
    const hasAll = (messages: readonly { topic: string; payload: string }[]) => {
      for (const message of messages.slice(looked)) missing.delete(name(message));
      looked = messages.length;
      return missing.size === 0;
    };
    await away.inbox.until(hasAll).catch((error) => {
      throw new Error(`the session that was away lacks ${[...missing].slice(0, 20).join(', ')}`, { cause: error });
    });
    await away.client.endAsync();
    return total;
  }

  async end(): Promise<void> {
    await this.#recorder.endAsync(true);
  }
}

function open(broker: BrokerAddress, clientId: string): { client: MqttClient; inbox: Inbox } {
  const client = mqtt.connect(`mqtt://${broker.tcp}`, {
    clientId,
    clean: false,
    protocolVersion: 5,
    properties: { sessionExpiryInterval: 86_400 },
    reconnectPeriod: 100,
  });
  const inbox = new Inbox();
  client.on('message', (topic, payload, { qos, retain, properties }) => {
    const expirySeconds = properties?.messageExpiryInterval;
    inbox.add({ topic, payload: payload.toString(), qos, retain, expirySeconds });
  });
  client.on('error', () => {}); // it reconnects after a server restart
  return { client, inbox };
}
