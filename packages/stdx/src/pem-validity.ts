// Extracts the validity period and name of the certificates and revocation lists in a PEM file. This module parses the
// DER itself, because Node.js cannot parse revocation lists. The few fields it needs have fixed positions (RFC 5280
// §4.1, §5.1):
//
//   certificate       SEQ { SEQ { [0] version?, serial, algorithm, issuer, SEQ { notBefore, notAfter }, subject, … }, … }
//   revocation list   SEQ { SEQ { version?, algorithm, issuer, thisUpdate, nextUpdate?, … }, … }
//
// Names are compared byte by byte, because a signer copies them verbatim.

export interface PemPart {
  readonly kind: 'certificate' | 'revocation list';
  /** A display name: the last component of a certificate's subject or a list's issuer. */
  readonly name: string;
  /** A certificate's subject or a list's issuer, as hexadecimal DER. */
  readonly ofWhom: string;
  readonly fromMs: number;
  /** The expiry time in Unix milliseconds. Undefined for a list without nextUpdate. */
  readonly untilMs: number | undefined;
  /** The PEM block as it appears in the file. */
  readonly pem: string;
}

const BLOCK = /-----BEGIN (X509 CRL|(?:X509 |TRUSTED )?CERTIFICATE)-----([^-]*)-----END \1-----/g;
const INTEGER = 0x02;
const UTC_TIME = 0x17;
const GENERALIZED_TIME = 0x18;
const SEQUENCE = 0x30;
const VERSION = 0xa0;

/**
 * Returns the certificates and revocation lists in file order. Skips unparsable blocks and leaves their validation to
 * OpenSSL.
 */
export function partsOfPem(pem: Buffer): readonly PemPart[] {
  return Array.from(pem.toString('latin1').matchAll(BLOCK), ([block, label, base64 = '']): PemPart | undefined => {
    const kind = label === 'X509 CRL' ? 'revocation list' : 'certificate';
    const fields = derFieldsOf(Buffer.from(base64, 'base64'));
    const dated = kind === 'certificate' ? certificateFields(fields) : listFields(fields);
    return dated && { kind, pem: block, ...dated };
  }).filter((part) => part !== undefined);
}

/** Converts a DER certificate or revocation list to PEM. Returns undefined for other input. */
export function pemOfDer(der: Buffer): Buffer | undefined {
  if (der[0] !== SEQUENCE) return undefined;
  for (const label of ['CERTIFICATE', 'X509 CRL']) {
    const lines = der.toString('base64').replace(/.{64}(?=.)/g, '$&\n');
    const pem = Buffer.from(`-----BEGIN ${label}-----\n${lines}\n-----END ${label}-----\n`);
    if (partsOfPem(pem).length === 1) return pem;
  }
  return undefined;
}

type Fields = readonly DerValue[];

function certificateFields(given: Fields) {
  const [, , , validity, subject] = given[0]?.tag === VERSION ? given.slice(1) : given;
  const [from, until] = (validity && derValuesIn(validity.content)) ?? [];
  return subject && datesOf({ subject, from, until });
}

function listFields(given: Fields) {
  const [, issuer, from, next] = given[0]?.tag === INTEGER ? given.slice(1) : given;
  const until = next?.tag === UTC_TIME || next?.tag === GENERALIZED_TIME ? next : undefined;
  return issuer && datesOf({ subject: issuer, from, until });
}

function datesOf(fields: {
  readonly subject: DerValue;
  readonly from: DerValue | undefined;
  readonly until: DerValue | undefined;
}) {
  const { subject, from, until } = fields;
  const fromMs = timeOf(from);
  const untilMs = until && timeOf(until);
  if (fromMs === undefined || (until !== undefined && untilMs === undefined)) return undefined;
  return { name: lastNameIn(subject.content), ofWhom: subject.content.toString('hex'), fromMs, untilMs };
}

/** Parses `YYMMDDhhmmssZ`, where years from 50 mean 19YY, or `YYYYMMDDhhmmssZ` (RFC 5280 §4.1.2.5). */
function timeOf(value: DerValue | undefined): number | undefined {
  const text = value?.content.toString('latin1') ?? '';
  const century = value?.tag === UTC_TIME ? (text < '5' ? '20' : '19') : '';
  const [, year, month, day, hour, minute, second] =
    /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + text) ?? [];
  const ms = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return Number.isNaN(ms) ? undefined : ms;
}

/** Returns the last value of a Name (SEQ of SET of SEQ { type, value }), which is usually the common name. */
function lastNameIn(name: Buffer): string {
  const set = derValuesIn(name).at(-1);
  const pair = set && derValuesIn(set.content)[0];
  return (pair && derValuesIn(pair.content)[1]?.content.toString('utf8')) ?? '';
}

/** Returns the fields of the signed part. @internal */
export function derFieldsOf(der: Buffer): readonly DerValue[] {
  const [whole] = derValuesIn(der);
  const [signed] = whole?.tag === SEQUENCE ? derValuesIn(whole.content) : [];
  return signed?.tag === SEQUENCE ? derValuesIn(signed.content) : [];
}

/** @internal */
export interface DerValue {
  readonly tag: number;
  readonly content: Buffer;
  /** With the tag and the length. */
  readonly encoding: Buffer;
}

/** Parses consecutive DER values, stopping at the first truncated one. @internal */
export function derValuesIn(bytes: Buffer): readonly DerValue[] {
  const values: DerValue[] = [];
  for (let at = 0; at + 2 <= bytes.length; ) {
    const tag = bytes.readUInt8(at);
    const first = bytes.readUInt8(at + 1);
    const more = first < 0x80 ? 0 : first & 0x7f;
    const start = at + 2 + more;
    if (more > 4 || start > bytes.length) break;
    const length = more === 0 ? first & 0x7f : bytes.readUIntBE(at + 2, more);
    if (start + length > bytes.length) break;
    values.push({ tag, content: bytes.subarray(start, start + length), encoding: bytes.subarray(at, start + length) });
    at = start + length;
  }
  return values;
}
