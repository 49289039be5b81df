// Applies the `stored_per_day` limit of a client's quotas to a PUBLISH.

import type { ClientQuota } from '../limits/client-quota.js';
import { mayBeApplied } from '../log/ambiguous-append-resolver.js';
import { utf8Bytes } from '../protocol/encode-utf8.js';
import { messageBytes } from '../protocol/outgoing-message.js';
import type { PublishPacket } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import { contentOf } from '../session/incoming-packets.js';
import type { LinkToClient } from '../session/session.js';

/** The fixed part of a record (log/stored-message.ts). */
const HEADER_BYTES = 14;

type Sized = Parameters<typeof messageBytes>[0];

/** The records that a message needs: one in a log, and one as a retained message. */
export interface Records {
  logged: boolean;
  retained: boolean;
}

const recordBytes = (clientId: string, message: Sized): number =>
  HEADER_BYTES + utf8Bytes(clientId) + messageBytes(message);

const countOf = ({ logged, retained }: Records): number => (logged ? 1 : 0) + (retained ? 1 : 0);

export const storedBytes = (clientId: string, message: Sized, records: Records): number =>
  countOf(records) * recordBytes(clientId, message);

/** What a message costs. A record that is certainly not stored is refunded. */
export class StorageCharge {
  readonly #quota: ClientQuota;
  readonly #accounts: ClientQuota['accounts'];
  readonly #recordBytes: number;
  readonly #records: Records;

  constructor(quota: ClientQuota, message: Sized, records: Records) {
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

  /** `error` is the failure of the write, if there was one. */
  refund(record: keyof Records | 'all', error?: unknown): void {
    if (mayBeApplied(error)) return;
    const before = this.#bytes;
    if (record !== 'retained') this.#records.logged = false;
    if (record !== 'logged') this.#records.retained = false;
    this.#quota.refundStorage(this.#accounts, before - this.#bytes);
  }

  get #bytes(): number {
    return countOf(this.#records) * this.#recordBytes;
  }
}
