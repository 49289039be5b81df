// The claims of a stored user. A login with its password or its certificate carries them, as a token carries its own.

import { KiB } from '@robustmq/stdx/byte-size';
import { MqttError } from '../protocol/errors.js';

/** @internal Values by name, such as `{ tenant: 'acme' }`. */
export type Claims = Readonly<Record<string, string>>;

/** They are stored with each session and each delayed message. */
const BYTES_MAX = KiB;
/** A rule must be able to spell the name, and `NAME=VALUE` must have one reading. */
const NAME = /^(?!__proto__$)[^\s\p{C}={}"']+$/u;

/** @internal Errors: INVALID_OPTION. */
export function checkUserClaims(claims: Claims): void {
  const invalid = (why: string): MqttError => new MqttError('INVALID_OPTION', why);
  for (const [name, value] of Object.entries(claims)) {
    if (!NAME.test(name))
      throw invalid(
        `${JSON.stringify(name.slice(0, 64))} cannot name a claim: use a word such as tenant, without spaces, quotes, braces or =`,
      );
    if (value === '') throw invalid(`the claim ${name} is empty: give it a value, or leave it out`);
    if (/[\p{Cc}\p{Cs}]/u.test(value)) throw invalid(`the claim ${name} contains a control character: remove it`);
  }
  const bytes = Buffer.byteLength(JSON.stringify(claims));
  if (bytes > BYTES_MAX) throw invalid(`the claims have ${bytes} bytes as JSON, and the limit is ${BYTES_MAX}`);
}

/** Returns the text values of a stored field, sorted by name, so that equal claims have equal JSON. */
export function claimsFrom(field: unknown): Claims | undefined {
  if (typeof field !== 'object' || field === null) return undefined;
  const entries = Object.entries(field).filter(([, value]) => typeof value === 'string');
  return entries.length === 0 ? undefined : Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** @internal Returns the permissions of a login with these claims (login-permissions.ts). */
export function loginWith(given: Claims | undefined): string | undefined {
  const claims = claimsFrom(given);
  return claims && JSON.stringify({ source: 'user', claims });
}

export const mistypedClaimError = (name: string): MqttError =>
  new MqttError(
    'INVALID_OPTION',
    `a rule or a quota uses the claim "${name}", which no login supplies: correct its name, list it in mqtt.auth.jwt.claims or mqtt.auth.http.claims, or first give it to a user`,
  );

/** @internal Not an error, because the rules and quotas may precede the first user, and outlast the last. */
export const unsuppliedClaimWarning = (name: string): string =>
  `no login supplies the claim "${name}" yet: give it to a user, or list it in mqtt.auth.jwt.claims or mqtt.auth.http.claims`;
