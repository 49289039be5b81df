// An MQTT 5 client with a persistent session that sends only explicit packets, so that tests can leave handshakes
// unfinished.

import { on } from 'node:events';
import { connect, type Socket } from 'node:net';
import { generate, type IConnectPacket, type Packet, parser } from 'mqtt-packet';
import type { BrokerAddress } from './client.js';
import { inTime } from './inbox.js';

const MQTT_5 = { protocolVersion: 5 } as const;

type Connect = Pick<IConnectPacket, 'clientId' | 'username' | 'will'> & { readonly password: string };

export class PacketClient {
  readonly #socket: Socket;
  readonly #packets: AsyncIterator<Packet[]>;

  private constructor(socket: Socket) {
    const packets = parser(MQTT_5);
    this.#packets = on(packets, 'packet');
    this.#socket = socket.on('data', (bytes: Buffer) => packets.parse(bytes)).on('error', () => {}); // servers are killed
  }

  static async connect({ tcp }: BrokerAddress, { password, ...fields }: Connect): Promise<PacketClient> {
    const [host = '', port] = tcp.split(':');
    const client = new PacketClient(connect(Number(port), host));
    const session = { clean: false, keepalive: 0, properties: { sessionExpiryInterval: 4294967295 } };
    client.send({ cmd: 'connect', ...MQTT_5, ...session, ...fields, password: Buffer.from(password) });
    const { reasonCode } = await client.next('connack');
    if (reasonCode !== 0) throw new Error(`${fields.clientId} was refused with reason code ${reasonCode}`);
    return client;
  }

  send(packet: Packet): void {
    this.#socket.write(generate(packet, MQTT_5));
  }

  /** Rejects when the next packet is of another type. */
  async next<Type extends Packet['cmd']>(type: Type): Promise<Extract<Packet, { cmd: Type }>> {
    const [packet] = (await inTime(this.#packets.next(), () => type)).value;
    if (packet.cmd !== type) throw new Error(`expected ${type}, and received ${JSON.stringify(packet)}`);
    return packet;
  }
}
