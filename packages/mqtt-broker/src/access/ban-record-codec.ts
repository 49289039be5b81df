// The format of a ban in the metadata:
//
//   mqtt/<tenant>/bans/<kind>/<value>   →   {"until": 1767225600000 | null, "forMs": 3000, "reason": "…"}
//
// `until` is in Unix milliseconds on the writer's clock, or null for a permanent ban. `forMs` is the duration at the
// time of writing, so that a node with a skewed clock can compute its own expiry time. Earlier versions neither write
// nor read `forMs`. A temporary ban is attached to a lease, which deletes it some time after it expires. Until then,
// the expired ban is ignored. The ban of a kick also has `"kick": true`, which releases up to 0.7 ignore.

import { TrustedAddressSet } from '../network/transport/trusted-address-set.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';

export const BAN_KINDS = ['client', 'user', 'address'] as const;
export type BanKind = (typeof BAN_KINDS)[number];

export interface Ban {
  readonly kind: BanKind;
  /** A client id, a user name, or an address or network such as `192.0.2.7` or `10.0.0.0/8`. */
  readonly value: string;
  /** Expiry time in Unix milliseconds, or undefined for a permanent ban. */
  readonly untilMs: number | undefined;
  /** A human-readable reason. It is shown in listings and in the log, but not sent to the client. */
  readonly reason: string;
  /** @internal Whether the ban only interrupts a client, which should keep trying to reconnect. */
  readonly isKick?: true;
}

/** A ban as stored in the metadata. */
export interface BanRecord extends Ban {
  /** The duration from the time of writing. Undefined if the ban is permanent or was written by an earlier version. */
  readonly forMs: number | undefined;
}

/** Formats a ban for the log. */
export const bannedBecause = ({ kind, reason }: Ban): string => `banned by ${kind}: ${reason}`;

/** Many clients give up after an error in CONNACK, so a kicked one gets a transient refusal, which has none. */
export const reasonOfBan = ({ isKick }: Ban): ReasonCode => (isKick ? ReasonCode.serverUnavailable : ReasonCode.banned);

/** Limits a value so that it fits in a metadata key. */
const VALUE_BYTES_MAX = 1024;
const REASON_CHARACTERS_MAX = 1000;

export const bansPrefix = (tenant: string): string => `mqtt/${tenant}/bans/`;

/** Returns the ban's key, relative to the prefix. */
export const banKey = ({ kind, value }: Pick<Ban, 'kind' | 'value'>): string => `${kind}/${value}`;

export function encodeBan({ untilMs, forMs, reason, isKick }: BanRecord): Buffer {
  return Buffer.from(JSON.stringify({ until: untilMs ?? null, forMs, reason, kick: isKick }));
}

/**
 * Decodes a ban. Returns undefined if the key or address cannot match any client. An unparsable value is treated as a
 * permanent ban, so that a typo never admits a client.
 */
export function decodeBan(key: string, bytes: Buffer): BanRecord | undefined {
  const slash = key.indexOf('/');
  const kind = BAN_KINDS.find((name) => name === key.slice(0, slash));
  const value = key.slice(slash + 1);
  if (slash < 0 || kind === undefined || value === '' || (kind === 'address' && !isAddress(value))) return undefined;
  const { until, forMs, reason, kick } = readRecord(bytes);
  return {
    kind,
    value,
    untilMs: finite(until),
    forMs: finite(forMs),
    reason: typeof reason === 'string' ? reason : 'the metadata record of this ban cannot be read',
    ...(kick === true && { isKick: true }),
  };
}

/** Whether the value can be part of a key. */
export const isStorable = (value: string): boolean =>
  Buffer.byteLength(value) <= VALUE_BYTES_MAX && !/\p{Cs}/u.test(value);

/** Errors: INVALID_OPTION if the ban is malformed or cannot match any client. */
export function checkBan({ kind, value, reason }: Ban): void {
  if (value === '' || !isStorable(value) || /\p{Cc}/u.test(value)) {
    throw new MqttError(
      'INVALID_OPTION',
      `a ${kind} must have 1 to ${VALUE_BYTES_MAX} bytes and no control characters or unpaired surrogates`,
    );
  }
  if (kind === 'address' && !isAddress(value)) {
    throw new MqttError('INVALID_OPTION', `"${value}" is not an address or network, such as 192.0.2.7 or 10.0.0.0/8`);
  }
  if (reason.length > REASON_CHARACTERS_MAX || /\p{Cc}/u.test(reason)) {
    throw new MqttError('INVALID_OPTION', `a reason must be one line of at most ${REASON_CHARACTERS_MAX} characters`);
  }
}

function isAddress(value: string): boolean {
  try {
    return new TrustedAddressSet([value]) !== undefined;
  } catch {
    return false;
  }
}

const finite = (value: unknown): number | undefined =>
  typeof value === 'number' && Number.isFinite(value) ? value : undefined;

function readRecord(bytes: Buffer): Partial<Record<'until' | 'forMs' | 'reason' | 'kick', unknown>> {
  try {
    const record: unknown = JSON.parse(bytes.toString('utf8'));
    return typeof record === 'object' && record !== null ? record : {};
  } catch {
    return {};
  }
}
