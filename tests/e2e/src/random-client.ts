// One MQTT connection that sends random packets. Each is well-formed, but some break the protocol: acknowledgements may
// be early, repeated or of the wrong type.

import { connect, type Socket } from 'node:net';
import type { Prng } from '@robustmq/stdx/prng';
import { ClientFrameDecoder } from '../../../packages/mqtt-broker/src/protocol/client-frame-decoder.js';
import * as encode from '../../../packages/mqtt-broker/src/protocol/encode.js';
import { TEXT_BYTES_MAX } from '../../../packages/mqtt-broker/src/protocol/packet-writer.js';
import {
  type AckType,
  PacketType,
  type ProtocolVersion,
  VARIABLE_BYTE_INTEGER_MAX,
} from '../../../packages/mqtt-broker/src/protocol/packets.js';
import { encodePublish } from '../../../packages/mqtt-broker/src/protocol/publish-frame.js';
import { isFailure, ReasonCode } from '../../../packages/mqtt-broker/src/protocol/reason-codes.js';
import {
  maybe,
  propertiesOf,
  QUEUE_FILTER,
  randomFilter,
  randomMessage,
  randomName,
  randomSeconds,
} from './random-inputs.js';

const { puback, pubrec, pubrel, pubcomp } = PacketType;
const REJECTIONS = [ReasonCode.unspecifiedError, ReasonCode.quotaExceeded, ReasonCode.payloadFormatInvalid];

interface Ack {
  readonly type: AckType;
  readonly packetId: number;
}

export class RandomClient {
  /** The acknowledgements that it has not sent yet. */
  readonly owed: Ack[];
  received = 0;
  /** Set if the server has sent a packet that cannot be decoded. */
  decodeError: unknown;
  readonly #socket: Socket;
  readonly #version: ProtocolVersion;
  readonly #rejectionProbability: number;
  #packetId: number;
  #onPingresp = (): void => {};

  /** Many libraries send the acknowledgements of the previous connection on the next one, so it may start with some. */
  constructor(prng: Prng, address: string, clientId: string, owed: readonly Ack[]) {
    this.owed = [...owed];
    this.#version = prng.pick([5, 5, 5, 5, 4, 4, 3]);
    this.#rejectionProbability = prng.pick([0.03, 0.03, 0.6]);
    this.#packetId = prng.pick([0, 65_530]);
    const [host = '', port] = address.split(':');
    this.#socket = connect({ host, port: Number(port), noDelay: true });
    const decoder = this.#decoder();
    this.#socket.on('error', () => {}); // a close follows
    this.#socket.on('close', () => this.#onPingresp());
    this.#socket.on('data', (chunk: Buffer) => {
      try {
        decoder.push(chunk);
      } catch (error) {
        this.decodeError = error;
        this.#socket.destroy();
      }
    });
    const isWorker = prng.chance(0.12);
    this.#send([this.#connect(prng, clientId, { isWorker })]);
    this.#send([this.#subscribe(prng, [isWorker ? QUEUE_FILTER : randomFilter(prng)])]);
  }

  get isOpen(): boolean {
    return this.#socket.writable;
  }

  /** Unless it stalls or leaves, it waits until the server has read its packets or closed the connection. */
  async step(prng: Prng): Promise<void> {
    if (this.#socket.isPaused() && prng.chance(0.9)) return;
    const count = maybe(prng, 0.005, [200]) ?? prng.pick([0, 1, 1, 2, 8]);
    if (prng.chance(0.5)) this.#send(this.owed.splice(0).map((ack) => this.#acknowledge(prng, ack)));
    this.#send(Array.from({ length: count }, () => this.#packet(prng)));
    const mishap = maybe(prng, 0.03, ['stall', 'cut', 'disconnect'] as const);
    if (mishap === 'stall') this.#socket.pause();
    else if (mishap === 'cut') this.close();
    else if (mishap === 'disconnect') this.#disconnect(prng);
    else await this.#ping();
  }

  close(): void {
    this.#socket.destroy();
  }

  #ping(): Promise<void> {
    this.#socket.resume();
    this.#send([encode.PINGREQ]);
    return new Promise((resolve) => {
      this.#onPingresp = resolve;
    });
  }

  #send(packets: readonly (Buffer | undefined)[]): void {
    this.#socket.write(Buffer.concat(packets.filter((packet) => packet !== undefined)));
  }

  #packet(prng: Prng): Buffer | undefined {
    const filters = () => Array.from({ length: prng.pick([1, 1, 3]) }, () => randomFilter(prng));
    if (prng.chance(0.75)) return this.#publish(prng);
    if (prng.chance(0.6)) return this.#subscribe(prng, filters());
    if (prng.chance(0.03)) return this.#acknowledge(prng, { type: puback, packetId: prng.between(1, 200) });
    const packet = { packetId: this.#nextPacketId(), topicFilters: filters(), properties: undefined };
    return encode.encodeUnsubscribe(packet, this.#version);
  }

  #connect(prng: Prng, clientId: string, { isWorker }: { readonly isWorker: boolean }): Buffer {
    const message = randomMessage(prng);
    const will = {
      ...message,
      payload: message.payload.subarray(0, TEXT_BYTES_MAX),
      properties: propertiesOf({ ...message.properties, willDelayInterval: maybe(prng, 0.5, [randomSeconds(prng)]) }),
    };
    const role = isWorker ? 'robustmq-worker' : maybe(prng, 0.1, ['robustmq-publisher']);
    return encode.encodeConnect({
      protocolVersion: this.#version,
      clientId: randomName(prng, clientId),
      cleanStart: isWorker || prng.chance(0.15),
      keepAlive: prng.pick([0, 0, 1, 60, 65_535]),
      will: maybe(prng, 0.3, [will]),
      username: undefined,
      password: undefined,
      bridge: false,
      properties: propertiesOf({
        sessionExpiryInterval: isWorker ? 0 : prng.pick([3600, 3600, randomSeconds(prng)]),
        receiveMaximum: maybe(prng, 0.6, [1, 2, 5, 65_535]),
        maximumPacketSize: maybe(prng, 0.2, [1, 20, 60, 100, 1000]),
        topicAliasMaximum: maybe(prng, 0.3, [1, 65_535]),
        requestProblemInformation: maybe(prng, 0.1, [0] as const),
        userProperties: role === undefined ? undefined : [[role, '1']],
      }),
    });
  }

  #publish(prng: Prng): Buffer {
    const message = randomMessage(prng);
    const dup = message.qos > 0 && this.#packetId > 0 && prng.chance(0.03);
    const packetId = dup ? this.#packetId : this.#nextPacketId();
    const properties = propertiesOf({ ...message.properties, topicAlias: maybe(prng, 0.05, [1, 2]) });
    return encodePublish({ ...message, dup, packetId: message.qos === 0 ? 0 : packetId, properties }, this.#version);
  }

  #subscribe(prng: Prng, topicFilters: readonly string[]): Buffer {
    const subscriptions = topicFilters.map((topicFilter) => ({
      topicFilter,
      qos: prng.pick([0, 1, 2] as const),
      noLocal: prng.chance(0.03),
      retainAsPublished: prng.chance(0.5),
      retainHandling: prng.pick([0, 0, 1, 2] as const),
    }));
    const properties = propertiesOf({ subscriptionIdentifiers: maybe(prng, 0.3, [[1], [VARIABLE_BYTE_INTEGER_MAX]]) });
    return encode.encodeSubscribe({ packetId: this.#nextPacketId(), subscriptions, properties }, this.#version);
  }

  #acknowledge(prng: Prng, ack: Ack): Buffer | undefined {
    if (prng.chance(0.03)) this.owed.push(ack);
    const type = maybe(prng, 0.002, [puback, pubrec, pubrel, pubcomp]) ?? ack.type;
    const mayReject = type === puback || type === pubrec;
    const rejection = mayReject ? maybe(prng, this.#rejectionProbability, REJECTIONS) : undefined;
    const properties = rejection === undefined ? undefined : { reasonString: randomName(prng, 'reason') };
    const packet = { packetId: ack.packetId, reasonCode: rejection ?? ReasonCode.success, properties };
    return encode.encodeAck(type, packet, encode.PLAIN_PROFILE[this.#version]);
  }

  #disconnect(prng: Prng): void {
    const reasonCode = prng.pick([ReasonCode.normalDisconnection, ReasonCode.disconnectWithWill]);
    const properties = propertiesOf({ sessionExpiryInterval: maybe(prng, 0.3, [randomSeconds(prng)]) });
    this.#send([encode.encodeDisconnect({ reasonCode, properties }, encode.PLAIN_PROFILE[this.#version], 'client')]);
    this.#socket.end();
  }

  #nextPacketId(): number {
    this.#packetId = (this.#packetId % 65_535) + 1;
    return this.#packetId;
  }

  #decoder(): ClientFrameDecoder {
    const ignore = (): void => {};
    return new ClientFrameDecoder(
      {
        onPublish: ({ qos, packetId }) => {
          this.received++;
          if (qos > 0) this.owed.push({ type: qos === 1 ? puback : pubrec, packetId });
        },
        onPubrec: (packetId, reasonCode) => {
          if (!isFailure(reasonCode)) this.owed.push({ type: pubrel, packetId });
        },
        onPubrel: (packetId) => this.owed.push({ type: pubcomp, packetId }),
        onPingresp: () => this.#onPingresp(),
        onConnack: ignore,
        onPuback: ignore,
        onPubcomp: ignore,
        onSuback: ignore,
        onUnsuback: ignore,
        onDisconnect: ignore,
        onAuth: ignore,
      },
      this.#version,
    );
  }
}
