// Injects faults into individual packets on a test client's connection.
//
//   client.faults.next('to-broker', 'puback', 'drop');     the broker never receives the next PUBACK
//   client.faults.next('to-client', 'publish', 'hold');    the next PUBLISH is delayed until release()
//
// A live TCP connection has none of these faults. They simulate a client that loses state, or a proxy.

import { PacketType } from '../protocol/packets.js';

export type Direction = 'to-broker' | 'to-client';

/**
 *   - `drop`: the packet never arrives.
 *   - `duplicate`: the packet arrives twice.
 *   - `hold`: the packet arrives when release() is called, after any packets sent in the meantime.
 *   - `cut`: the packet never arrives, and the connection is aborted.
 */
export type PacketFault = 'drop' | 'duplicate' | 'hold' | 'cut';

export type PacketName = keyof typeof PacketType;

interface Rule {
  readonly direction: Direction;
  readonly type: PacketName;
  readonly fault: PacketFault;
}

export interface PacketFaultsDeps {
  readonly deliver: Readonly<Record<Direction, (packet: Buffer) => void>>;
  readonly cut: () => void;
}

export class PacketFaults {
  readonly #deps: PacketFaultsDeps;
  #rules: Rule[] = [];
  #held: { readonly direction: Direction; readonly packet: Buffer }[] = [];
  /** The bytes of an incomplete packet, by direction. */
  readonly #rest: Record<Direction, Buffer> = { 'to-broker': Buffer.alloc(0), 'to-client': Buffer.alloc(0) };

  /** @internal */
  constructor(deps: PacketFaultsDeps) {
    this.#deps = deps;
  }

  /** Applies the fault to the next packet of this type. Rules for the same type are consumed in order. */
  next(direction: Direction, type: PacketName, fault: PacketFault): this {
    this.#rules.push({ direction, type, fault });
    return this;
  }

  /** Delivers all held packets, in the order in which they were held. */
  release(): void {
    for (const { direction, packet } of this.#held.splice(0)) this.#deps.deliver[direction](packet);
  }

  /**
   * @internal Forwards bytes and applies the rules. While no rule is pending for the client's bytes, they need not be
   * valid MQTT.
   */
  pass(direction: Direction, bytes: Buffer): void {
    if (direction === 'to-broker' && this.#rules.every((rule) => rule.direction !== direction)) {
      this.#deps.deliver[direction](bytes);
      return;
    }
    let left = Buffer.concat([this.#rest[direction], bytes]);
    for (let length = packetLength(left); length !== undefined && length <= left.length; length = packetLength(left)) {
      const packet = left.subarray(0, length);
      left = left.subarray(length);
      this.#passPacket(direction, packet);
    }
    this.#rest[direction] = left;
  }

  #passPacket(direction: Direction, packet: Buffer): void {
    const type = (packet[0] ?? 0) >> 4;
    const at = this.#rules.findIndex((rule) => rule.direction === direction && PacketType[rule.type] === type);
    const fault = this.#rules[at]?.fault;
    if (at >= 0) this.#rules.splice(at, 1);
    if (fault === 'drop') return;
    if (fault === 'hold') this.#held.push({ direction, packet });
    else if (fault === 'cut') this.#deps.cut();
    else {
      this.#deps.deliver[direction](packet);
      if (fault === 'duplicate') this.#deps.deliver[direction](packet);
    }
  }
}

/** Returns the total packet length, or undefined if the fixed header is incomplete. */
function packetLength(bytes: Buffer): number | undefined {
  let value = 0;
  for (let at = 1; at < Math.min(bytes.length, 5); at++) {
    const byte = bytes[at] ?? 0;
    value += (byte & 0x7f) * 128 ** (at - 1);
    if ((byte & 0x80) === 0) return at + 1 + value;
  }
  return undefined;
}
