// Applies the `stored_per_day` limit of a client's quotas to a PUBLISH.

import type { ClientQuota } from '../../limits/client-quota.js';
import { utf8Bytes } from '../../protocol/encode-utf8.js';
import { messageBytes } from '../../protocol/outgoing-message.js';
import type { PublishPacket } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { contentOf } from '../../sessions/state/incoming-packets.js';
import type { LinkToClient } from '../../sessions/state/session.js';
import { mayBeApplied } from '../../storage/log/ambiguous-append-resolver.js';

/** The fixed part of a record (storage/log/stored-message.ts). */
const HEADER_BYTES = 14;

type MeasurableMessage = Parameters<typeof messageBytes>[0];

/** The records that a message needs: one in a log, and one as a retained message. */
export interface Records {
  logged: boolean;
  retained: boolean;
}

const recordBytes = (clientId: string, message: MeasurableMessage): number =>
  HEADER_BYTES + utf8Bytes(clientId) + messageBytes(message);

const recordCount = ({ logged, retained }: Records): number => (logged ? 1 : 0) + (retained ? 1 : 0);

export const storedBytes = (clientId: string, message: MeasurableMessage, records: Records): number =>
  recordCount(records) * recordBytes(clientId, message);

/** What a message costs. A record that is certainly not stored is refunded. */
export class StorageCharge {
  readonly #quota: ClientQuota;
  readonly #accounts: ClientQuota['accounts'];
  readonly #recordBytes: number;
  readonly #records: Records;

  constructor(quota: ClientQuota, message: MeasurableMessage, records: Records) {
    this.#quota = quota;
    this.#accounts = quota.accounts;
    this.#recordBytes = recordBytes(quota.client.clientId, message);
    this.#records = records;
  }

  /** Charges the records. If they do not fit, refuses the packet and returns false. */
  applyTo(link: LinkToClient, packet: PublishPacket): boolean {
    const { packetId, qos } = packet;
    const why = this.#quota.chargeStorage({
      bytes: this.#bytes,
      retry: qos === 0 ? 'never' : link.port.version === 5 ? 'on this connection' : 'after reconnecting',
      content: () => contentOf(packet),
    });
    if (why === undefined) return true;
    if (qos !== 0) link.acks.refuseInOrder({ packetId, qos }, ReasonCode.quotaExceeded, why);
    return false;
  }

  /** Charges the records of a message that the broker derives from the client's. Returns whether they fit. */
  applyToCopy(): boolean {
    return this.#quota.chargeStorage({ bytes: this.#bytes, retry: 'never', content: () => 0 }) === undefined;
  }

  /** Refunds a record that was not stored. Does nothing if `error`, the failure of its write, leaves that uncertain. */
  refund(record: keyof Records | 'all', error?: unknown): void {
    if (mayBeApplied(error)) return;
    const before = this.#bytes;
    if (record !== 'retained') this.#records.logged = false;
    if (record !== 'logged') this.#records.retained = false;
    this.#quota.refundStorage(this.#accounts, before - this.#bytes);
  }

  get #bytes(): number {
    return recordCount(this.#records) * this.#recordBytes;
  }
}
