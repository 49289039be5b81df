import type { StoredAt } from '../../storage/log/message-position.js';

/**
 * The stage of a QoS 2 handshake. Outbound stages are `sent`, `released` (PUBREL was sent) and `done`. `inbound` is a
 * message from the client that awaits PUBREL.
 */
export type QoS2Stage = 'sent' | 'released' | 'done' | 'inbound';

/** The QoS 2 state of one message, as stored in session log snapshots and transferred in a session migration. */
export interface QoS2SnapshotEntry {
  readonly kind: QoS2Stage;
  /** 0 for a message that is `done`. */
  readonly packetId: number;
  readonly at: StoredAt;
  /** The number of the shared subscription or replay that has sent the message, if the session log names it. */
  readonly subscription?: number | undefined;
  /** The packet checksum of an inbound message, if known (incoming-packets.ts). */
  readonly content?: number | undefined;
}
