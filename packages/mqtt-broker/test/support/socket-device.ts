// A small MQTT client on a real socket. It follows the session rules, and records what it receives and what the broker
// acknowledges. It connects only when it is told to.

import { connect, type Socket } from 'node:net';
import { labelledPayload, labelOf } from '@robustmq/stdx/internal/payloads';
import { ClientFrameDecoder } from '../../src/protocol/client-frame-decoder.js';
import {
  encodeAck,
  encodeConnect,
  encodeSubscribe,
  encodeUnsubscribe,
  PLAIN_PROFILE,
} from '../../src/protocol/encode.js';
import {
  type AckType,
  type ConnackPacket,
  PacketType,
  type PublishPacket,
  type QoS,
  type Will,
} from '../../src/protocol/packets.js';
import { encodePublish } from '../../src/protocol/publish-frame.js';
import { isFailure, ReasonCode } from '../../src/protocol/reason-codes.js';
import { PacketRecorder, type Recorded } from '../../src/protocol/testing/packet-recorder.js';

export interface Labelled {
  readonly topic: string;
  readonly label: string;
  readonly qos: QoS;
  readonly retain: boolean;
}

export interface DeviceOptions {
  readonly version: 4 | 5;
  readonly isClean: boolean;
  readonly receiveMaximum?: number | undefined;
  /** Subscribed to with each new session. */
  readonly filters?: readonly string[];
  readonly qos?: QoS;
}

export class SocketDevice {
  readonly clientId: string;
  readonly options: DeviceOptions;
  readonly received: Labelled[] = [];
  readonly acknowledged: Labelled[] = [];
  state: 'offline' | 'connecting' | 'subscribing' | 'ready' = 'offline';
  connections = 0;
  #socket: Socket | undefined;
  #isSubscribed = false;
  #packetId = 0;
  /** Undefined from PUBREC on. */
  readonly #unanswered = new Map<number, PublishPacket | undefined>();
  readonly #unreleased = new Set<number>();

  constructor(clientId: string, options: DeviceOptions) {
    this.clientId = clientId;
    this.options = options;
  }

  get unanswered(): number {
    return this.#unanswered.size;
  }

  /** An earlier connection stays open, for the broker to take over. */
  connect(port: number, will?: Will): void {
    const { version, isClean, receiveMaximum } = this.options;
    const socket = connect({ port, host: '127.0.0.1', noDelay: true });
    const recorder = new PacketRecorder();
    const decoder = new ClientFrameDecoder(recorder, version);
    recorder.onEach = () => this.#onPacket(recorder.packets.pop() as Recorded);
    socket.on('data', (chunk) => socket === this.#socket && decoder.push(chunk)).on('error', () => {});
    socket.on('close', () => socket === this.#socket && this.drop());
    this.#socket = socket;
    this.state = 'connecting';
    this.connections++;
    const properties = { sessionExpiryInterval: isClean ? 0 : 3600, ...(receiveMaximum && { receiveMaximum }) };
    const login = { clientId: this.clientId, username: undefined, password: undefined, bridge: false, keepAlive: 0 };
    socket.write(encodeConnect({ ...login, protocolVersion: version, cleanStart: isClean, will, properties }));
  }

  drop(): void {
    this.#socket?.destroy();
    this.#socket = undefined;
    this.state = 'offline';
  }

  /** Sends the messages in one write. */
  publish(messages: readonly (Labelled & { readonly bytes: number })[]): void {
    const packets = messages.map(({ topic: topicName, label, bytes, qos, retain }) => {
      const payload = Buffer.from(labelledPayload(label, bytes));
      const packet = {
        topicName,
        payload,
        qos,
        retain,
        dup: false,
        packetId: qos && this.#nextId(),
        properties: undefined,
      };
      if (qos > 0) this.#unanswered.set(packet.packetId, packet);
      return encodePublish(packet, this.options.version);
    });
    this.#socket?.write(Buffer.concat(packets));
  }

  subscribe(filters: readonly string[], qos: QoS): void {
    const terms = { qos, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    const subscriptions = filters.map((topicFilter) => ({ topicFilter, ...terms }));
    this.#socket?.write(
      encodeSubscribe({ packetId: this.#nextId(), subscriptions, properties: undefined }, this.options.version),
    );
  }

  unsubscribe(topicFilters: readonly string[]): void {
    this.#socket?.write(
      encodeUnsubscribe({ packetId: this.#nextId(), topicFilters, properties: undefined }, this.options.version),
    );
  }

  #nextId(): number {
    this.#packetId = (this.#packetId % 65_535) + 1;
    return this.#packetId;
  }

  #ack(type: AckType, packetId: number): void {
    const packet = { packetId, reasonCode: ReasonCode.success };
    this.#socket?.write(encodeAck(type, packet, PLAIN_PROFILE[this.options.version]) as Buffer);
  }

  #onPacket([name, first, second]: Recorded): void {
    const packetId = first as number;
    if (name === 'connack') this.#onConnack(first as ConnackPacket);
    else if (name === 'publish') this.#onPublish(first as PublishPacket);
    else if (name === 'suback') [this.state, this.#isSubscribed] = ['ready', true];
    else if (name === 'pubcomp') this.#unanswered.delete(packetId);
    else if (name === 'pubrel') {
      this.#unreleased.delete(packetId);
      this.#ack(PacketType.pubcomp, packetId);
    } else if (name === 'puback' || name === 'pubrec') {
      const sent = this.#unanswered.get(packetId);
      const isAccepted = !isFailure(second as ReasonCode);
      if (sent && isAccepted) this.acknowledged.push(labelled(sent));
      this.#unanswered.delete(packetId);
      if (name === 'puback' || !isAccepted) return;
      this.#unanswered.set(packetId, undefined);
      this.#ack(PacketType.pubrel, packetId);
    }
  }

  #onConnack({ reasonCode, sessionPresent }: ConnackPacket): void {
    if (isFailure(reasonCode)) return; // the broker closes the connection
    const { version, isClean, filters = [], qos = 1 } = this.options;
    if (!sessionPresent) this.#unreleased.clear();
    if (isClean) this.#unanswered.clear();
    for (const [packetId, packet] of this.#unanswered) {
      if (packet === undefined) this.#ack(PacketType.pubrel, packetId);
      else this.#socket?.write(encodePublish({ ...packet, dup: true }, version));
    }
    this.#isSubscribed = filters.length === 0 || (sessionPresent && this.#isSubscribed);
    this.state = this.#isSubscribed ? 'ready' : 'subscribing';
    if (!this.#isSubscribed) this.subscribe(filters, qos);
  }

  #onPublish(packet: PublishPacket): void {
    const { qos, packetId } = packet;
    if (qos < 2 || !this.#unreleased.has(packetId)) this.received.push(labelled(packet));
    if (qos === 2) this.#unreleased.add(packetId);
    if (qos > 0) this.#ack(qos === 1 ? PacketType.puback : PacketType.pubrec, packetId);
  }
}

export function labelled({
  topicName,
  payload,
  qos,
  retain,
}: Pick<PublishPacket, 'topicName' | 'payload' | 'qos' | 'retain'>): Labelled {
  return { topic: topicName, label: labelOf(payload), qos, retain };
}
