// Tracks a client's inbound QoS 2 packets between PUBLISH and PUBREL, so that each is published once however often it
// is sent. [MQTT-4.3.3-10]
//
// A restarted device may forget its unreleased packet ids and start again at 1. Its new messages are not duplicates,
// because a duplicate has the DUP flag [MQTT-3.3.1-1] and the same content.

import { assert } from '@robustmq/stdx/assert';
import { crc32 } from '@robustmq/stdx/crc32';
import type { PublishPacket } from '../../protocol/packets.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { PendingAck } from '../delivery/pending-ack.js';

/**
 * The state of an inbound QoS 2 packet.
 *
 *   - `storing`: the message is being stored.
 *   - `received`: waiting for PUBREL. A duplicate is acknowledged again. If the message has reached only `some` peers,
 *     the session's next owner forwards it to the rest.
 *   - `restored`: the message was found in its shard after a restart, or could not be retained. If a duplicate arrives,
 *     the broker makes sure that the message is retained, and that sessions that do not read the log receive it.
 *   - `releasing`: PUBREL has arrived and is being written to the session log. No later entry may mention the packet,
 *     or recovery would treat the next packet with this id as a duplicate.
 */
export type IncomingPacket =
  | { readonly kind: 'storing'; readonly ack: PendingAck }
  | { readonly kind: 'received'; readonly at: StoredAt | undefined; readonly hasUnreachedPeer?: boolean }
  | { readonly kind: 'restored'; readonly at: StoredAt }
  | { readonly kind: 'releasing'; readonly at: StoredAt };

const NO_CONTENTS: ReadonlyMap<number, number> = new Map();

export class IncomingPackets {
  #packets: Map<number, IncomingPacket> | undefined;
  /** Packet ids left by earlier connections. */
  #inherited: Set<number> | undefined;
  /** Checksums of topic and payload. Recovered packets may have none. */
  #contents: Map<number, number> | undefined;

  get size(): number {
    return this.#packets === undefined ? 0 : this.#packets.size;
  }

  /** Number of packets that count against the Receive Maximum, which applies per connection. (MQTT5 §4.9) */
  get ofThisConnection(): number {
    return this.size - (this.#inherited === undefined ? 0 : this.#inherited.size);
  }

  connectionBegins(): void {
    this.#inherited = this.size === 0 ? undefined : new Set(this.#packets?.keys());
  }

  get(packetId: number): IncomingPacket | undefined {
    return this.#packets?.get(packetId);
  }

  /** Returns false if the client has since reused the packet id for another message. */
  isStoring(ack: PendingAck): boolean {
    const packet = this.get(ack.packetId);
    return packet?.kind === 'storing' && packet.ack === ack;
  }

  set(packetId: number, packet: IncomingPacket): void {
    assert(packetId !== 0, 'a QoS 2 packet must have a packet id');
    this.#packets ??= new Map();
    this.#packets.set(packetId, packet);
  }

  /** Records the checksum of a packet, if the packet is still tracked. */
  recordContent(packetId: number, content: number): void {
    if (this.#packets?.has(packetId) !== true) return;
    this.#contents ??= new Map();
    this.#contents.set(packetId, content);
  }

  /** Checksums by packet id. */
  get contents(): ReadonlyMap<number, number> {
    return this.#contents ?? NO_CONTENTS;
  }

  /**
   * Returns whether an earlier connection left a different message under this packet id. If so, the client has
   * forgotten that message.
   *
   * A duplicate has two signs: the DUP flag and the same content. Normally either sign is enough, because some clients
   * omit DUP. If the earlier packet `predatesRestore`, both signs are required, because the client has probably
   * released that packet since. The content of a delayed message is unknown, so it then counts as different.
   */
  isForgotten(
    { packetId, dup }: Pick<PublishPacket, 'packetId' | 'dup'>,
    content: number,
    predatesRestore: boolean,
  ): boolean {
    if (this.#inherited?.has(packetId) !== true) return false;
    const known = this.#contents?.get(packetId);
    return predatesRestore ? !(dup && known === content) : !(dup || (known ?? content) === content);
  }

  /** Removes and returns the packet. */
  take(packetId: number): IncomingPacket | undefined {
    const packet = this.#packets?.get(packetId);
    if (packet === undefined) return undefined;
    this.#packets?.delete(packetId);
    this.#inherited?.delete(packetId);
    this.#contents?.delete(packetId);
    if (this.#contents?.size === 0) this.#contents = undefined; // most sessions have nothing in flight
    assert(this.ofThisConnection >= 0, 'inherited packets must not exceed the total');
    return packet;
  }

  entries(): Iterable<readonly [packetId: number, packet: IncomingPacket]> {
    return this.#packets ?? [];
  }
}

export function contentOf({ topicName, payload }: Pick<PublishPacket, 'topicName' | 'payload'>): number {
  return crc32(payload, crc32(Buffer.from(topicName)));
}
