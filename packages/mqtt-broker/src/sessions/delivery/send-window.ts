// Manages one client's outbound packet ids and send quota, and the in-memory part of the QoS 1 and 2 handshakes.
//
// Invariants:
//   - The quota starts at the lower of the client's Receive Maximum and `inflightMax`. Each PUBLISH decrements it.
//     PUBACK, PUBCOMP and a failure PUBREC increment it, up to the initial value (MQTT5 §4.9). A handshake resumed from
//     an earlier connection also uses quota, from its resend or its first ack on. Otherwise its end would free quota
//     that was never taken.
//   - While retained messages wait, a share of the freed quota is reserved for them, so that neither they nor the other
//     messages starve.
//   - A packet id stays in use until its handshake completes, across connections.
//   - An ack of the wrong type for the message's QoS is a protocol error. Ignoring it would leave the message in flight
//     forever. If the violation is tolerated, the message counts as acknowledged. Otherwise the connection is closed.

import { assert } from '@robustmq/stdx/assert';
import { ackFirstByte, encodeAck } from '../../protocol/encode.js';
import { PacketType } from '../../protocol/packets.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import type { DeliveryLink } from './delivery-interfaces.js';
import type { DeliveryStats } from './delivery-stats.js';
import { PacketIdState, type PacketIds } from './packet-id-table.js';
import type { SessionPort } from './session-connection-interface.js';

const PUBREL_FIRST_BYTE = ackFirstByte(PacketType.pubrel);

/**
 * The effect of an ack:
 *   - `settled`: it completed the delivery.
 *   - `cut-short`: it completed the delivery, but had the wrong type.
 *   - `released`: it was the first PUBREC.
 *   - `repeated`: it was a duplicate PUBREC.
 *   - `unknown`: it matched no message.
 *   - `unanswered`: it needs no response.
 */
export type AckEffect = 'settled' | 'cut-short' | 'released' | 'repeated' | 'unknown' | 'unanswered';

/** Every `period`-th unit of freed quota is reserved, starting with the first. */
interface Reservation {
  period: number;
  freed: number;
  quota: number;
}

export class SendWindow<Ids extends PacketIds = PacketIds> {
  readonly ids: Ids;
  readonly #stats: DeliveryStats;
  readonly #inflightMax: number;
  #initialQuota = 0;
  #quota = 0;
  #forRetained: Reservation | undefined;

  constructor(ids: Ids, inflightMax: number, stats: DeliveryStats) {
    this.ids = ids;
    this.#inflightMax = inflightMax;
    this.#stats = stats;
  }

  /** Number of further messages that may be sent, besides those for which quota is reserved. */
  get quota(): number {
    return Math.max(0, this.#quota - (this.#forRetained?.quota ?? 0)); // negative after a reconnect with a smaller Receive Maximum
  }

  /** Resets the quota for a new connection. Packet ids stay in use. */
  open(receiveMaximum: number): void {
    assert(receiveMaximum >= 0, 'receive maximum must not be negative');
    this.#initialQuota = Math.min(receiveMaximum, this.#inflightMax);
    this.#quota = this.#initialQuota;
    this.#forRetained = undefined;
  }

  /** Reserves one in `period` units of the quota that is freed from now on for retained messages. */
  reserveForRetained(period = 2): void {
    this.#forRetained ??= { period, freed: 0, quota: 0 };
    this.#forRetained.period = period;
  }

  get isReserving(): boolean {
    return this.#forRetained !== undefined;
  }

  /** Returns whether quota was reserved, which other messages may use now. */
  endReservation(): boolean {
    const wasReserved = (this.#forRetained?.quota ?? 0) > 0;
    this.#forRetained = undefined;
    return wasReserved;
  }

  /** Lets `send` begin one handshake with reserved quota. Returns false if there is none. */
  useReserved(send: () => unknown): boolean {
    const reservation = this.#forRetained;
    if (reservation === undefined || reservation.quota === 0 || this.#quota <= 0) return false;
    const before = this.#quota;
    send();
    if (this.#quota < before) reservation.quota--; // a hook may have withheld the message
    return true;
  }

  /** Uses one unit of quota for a resumed handshake. */
  spend(): void {
    assert(this.#initialQuota > 0, 'a handshake requires a connection');
    this.#quota--;
  }

  /** Allocates a packet id and one unit of quota for a new message. */
  begin(qos: 1 | 2): number {
    assert(this.#quota > 0, 'the send quota must not be exceeded');
    const packetId = this.ids.allocate(qos === 1 ? PacketIdState.qos1 : PacketIdState.qos2);
    assert(packetId !== 0, 'a packet id must be free within the quota');
    this.#quota--;
    return packetId;
  }

  puback(packetId: number, { port }: DeliveryLink): AckEffect {
    if (this.ids.stateOf(packetId) !== PacketIdState.qos1) return this.#stray(packetId, port);
    this.#settle(packetId);
    return 'settled';
  }

  /** For 'released' and 'repeated', the caller must send PUBREL after persisting any required state. */
  pubrec(packetId: number, reason: ReasonCode, { port }: DeliveryLink): AckEffect {
    const state = this.ids.stateOf(packetId);
    const isRefused = isFailure(reason); // neither PUBREL nor a resend follows (MQTT5 §4.3.3)
    if (state === PacketIdState.released) return isRefused ? 'unanswered' : 'repeated';
    if (state !== PacketIdState.qos2) {
      const effect = this.#stray(packetId, port);
      return isRefused && effect === 'unknown' ? 'unanswered' : effect;
    }
    if (isRefused) {
      this.#settle(packetId);
      return 'settled';
    }
    this.ids.advance?.(packetId);
    return 'released';
  }

  pubcomp(packetId: number, { port }: DeliveryLink): AckEffect {
    if (this.ids.stateOf(packetId) !== PacketIdState.released) return this.#stray(packetId, port);
    this.#settle(packetId);
    return 'settled';
  }

  /** Frees a packet id without completing its handshake. */
  forget(packetId: number): void {
    this.#settle(packetId);
  }

  #settle(packetId: number): void {
    this.ids.release?.(packetId);
    assert(this.#quota <= this.#initialQuota, 'the quota must not exceed its initial value');
    if (this.#quota === this.#initialQuota) return; // an earlier connection has spent more
    this.#quota++;
    const reservation = this.#forRetained;
    if (reservation !== undefined && this.#quota > 0 && reservation.freed++ % reservation.period === 0)
      reservation.quota++;
  }

  #stray(packetId: number, port: SessionPort): 'unknown' | 'cut-short' | 'unanswered' {
    this.#stats.strayAcks++;
    if (this.ids.stateOf(packetId) === PacketIdState.free) return 'unknown';
    if (port.tolerates('ack_kind')) {
      this.#settle(packetId); // treat as acknowledged
      return 'cut-short';
    }
    port.disconnect(
      ReasonCode.protocolError,
      'client',
      `the acknowledgement of packet id ${packetId} does not match the QoS of its message`,
    );
    return 'unanswered';
  }
}

export function sendPubrel(link: DeliveryLink, packetId: number): void {
  link.port.writeBuffer.writeAck(PUBREL_FIRST_BYTE, packetId);
}

/**
 * Responds to a PUBREC with an unknown packet id. MQTT 5 gets a failure code, and MQTT 3 a plain PUBREL. [MQTT-4.3.3-7]
 */
export function sendPubrelForUnknown(link: DeliveryLink, packetId: number): void {
  const packet = { packetId, reasonCode: ReasonCode.packetIdentifierNotFound };
  const bytes = encodeAck(PacketType.pubrel, packet, link.profile);
  if (bytes) link.port.writeBuffer.write(bytes);
}
