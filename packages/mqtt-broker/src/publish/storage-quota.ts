// Applies the `stored_per_day` limit of a client's quotas to a PUBLISH.

import type { ClientQuota } from '../limits/client-quota.js';
import { utf8Bytes } from '../protocol/encode-utf8.js';
import { messageBytes } from '../protocol/outgoing-message.js';
import type { PublishPacket } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import { contentOf } from '../session/incoming-packets.js';
import type { LinkToClient } from '../session/session.js';

/** The fixed part of a record (log/stored-message.ts). */
const HEADER_BYTES = 14;

/** Charges the records that a message needs. If they do not fit, refuses the packet and returns false. */
export function chargeStorage(link: LinkToClient, quota: ClientQuota, packet: PublishPacket, records: number): boolean {
  const { packetId, qos } = packet;
  const why = quota.chargeStorage({
    bytes: records * (HEADER_BYTES + utf8Bytes(link.session.clientId) + messageBytes(packet)),
    retry: qos === 0 ? 'never' : link.port.version === 5 ? 'on this connection' : 'after reconnecting',
    content: () => contentOf(packet),
  });
  if (why === undefined) return true;
  if (qos !== 0) link.acks.refuseInOrder({ packetId, qos }, ReasonCode.quotaExceeded, why);
  return false;
}
