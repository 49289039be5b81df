// A message keeps ageing while it waits in a bridge [MQTT-3.3.2-5]. Its deadline is noted when it arrives from the
// local broker, and travels with the packet and every copy of it.

import type { PublishPacket } from '@robustmq/mqtt-broker/client/internal';
import type { Clock } from '@robustmq/stdx/clock';

/** The user property with a deadline in Unix milliseconds: in a dead letter, and beside `published-at`. */
export const EXPIRES_AT = 'expires-at';
/** The broker delivers a message with an interval of 0 only to those who can take it now, so it gets one attempt. */
const FIRST_ATTEMPT_MS = 1000;

interface Expiring extends PublishPacket {
  readonly expiry?: {
    /** In Unix milliseconds. */
    readonly atMs: number;
    /** On the monotonic clock; Infinity if the operator has asked for an expired dead letter. */
    readonly dueMs: number;
  };
}

/** Notes the deadline of a packet that the local broker has just delivered. */
export function withExpiry(packet: PublishPacket, { isDated }: { isDated: boolean }, clock: Clock): PublishPacket {
  const seconds = packet.properties?.messageExpiryInterval;
  if (seconds === undefined) return packet;
  const { userProperties = [] } = packet.properties ?? {};
  // The interval is out of date if the packet has waited in a paused connection.
  const [name, value] = (isDated && userProperties.at(-1)) || [];
  const stated = name === EXPIRES_AT ? Number(value) : undefined;
  const properties = { ...packet.properties, userProperties: userProperties.slice(0, -1) };
  const atMs = stated ?? clock.wallTime() + 1000 * seconds;
  const plain = stated === undefined ? packet : { ...packet, properties };
  return expiringAt(plain, seconds === 0 ? atMs + FIRST_ATTEMPT_MS : atMs, clock);
}

export const expiringAt = (packet: PublishPacket, atMs: number, clock: Clock): Expiring => ({
  ...packet,
  expiry: { atMs, dueMs: clock.now() + atMs - clock.wallTime() },
});

/** The message is sent although it has expired, but a dead letter of it still has its deadline. */
export const exemptFromExpiry = (packet: PublishPacket, atMs: number): Expiring => ({
  ...packet,
  expiry: { atMs, dueMs: Number.POSITIVE_INFINITY },
});

/** The deadline in Unix milliseconds, if there is one. */
export const expiresAtMsOf = ({ expiry }: Expiring): number | undefined => expiry?.atMs;

/** The deadline on the monotonic clock, or Infinity. */
export const dueMsOf = ({ expiry }: Expiring): number => expiry?.dueMs ?? Number.POSITIVE_INFINITY;

export const isExpired = ({ expiry }: Expiring, clock: Clock): boolean =>
  expiry !== undefined && clock.now() >= expiry.dueMs;

/** The Message Expiry Interval with which an unexpired message is sent now [MQTT-3.3.2-6]. */
export function secondsLeftOf({ expiry, properties }: Expiring, clock: Clock): number | undefined {
  const seconds = properties?.messageExpiryInterval;
  if (seconds === undefined || expiry === undefined) return seconds;
  return Math.min(seconds, Math.max(0, Math.ceil((expiry.dueMs - clock.now()) / 1000)));
}
