// TLS with pre-shared keys (RFC 4279, RFC 8446 §2.2). The key file has the format of Mosquitto's psk_file:
//
//   identity:key      one per line, with the key in hexadecimal. Lines that start with # are comments.
//
//   - An identity is authenticated only if the handshake used its key. In TLS 1.3 a client can offer an identity
//     without knowing the key and then complete a certificate handshake.
//   - Session resumption is disabled, because a resumed session has no identity and would outlive the removal of its
//     key.

import { constants, createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { DEFAULT_CIPHERS, type SecureContextOptions, type TLSSocket } from 'node:tls';
import type { RefusalMessage } from '../../limits/refused-connection-log.js';
import { MqttError } from '../../protocol/errors.js';
import { quoted } from '../../protocol/quote-client-text.js';

/** OpenSSL's maximum identity length, and a key length that every OpenSSL version accepts. */
const IDENTITY_BYTES_MAX = 256;
const KEY_BYTES_MAX = 256;

export type PreSharedKeys = ReadonlyMap<string, Buffer>;

/** In TLS 1.3, a pre-shared key needs a SHA-256 suite. */
const TLS_13_SUITES = ['TLS_AES_128_GCM_SHA256', 'TLS_CHACHA20_POLY1305_SHA256'];

/** The group ffdhe2048 of RFC 7919. For DHE-PSK, OpenSSL would choose 1,024 bits, which current clients refuse. */
const FFDHE_2048 = `-----BEGIN DH PARAMETERS-----
MIIBCAKCAQEA//////////+t+FRYortKmq/cViAnPTzx2LnFg84tNpWp4TZBFGQz
+8yTnc4kmz75fS/jY2MMddj2gbICrsRhetPfHtXV/WVhJDP1H18GbtCFY2VVPe0a
87VXE15/V8k1mE8McODmi3fipona8+/och3xWKE2rec1MKzKT0g6eXq8CrGCsyT7
YdEIqUuyyOP7uWrat2DX9GgdT0Kj3jlN9K5W7edjcrsZCwenyO4KbXCeAvzhzffi
7MA0BM0oNC9hkXL+nOmFg/+OTxIy7vKBg8P+OxtMb61zO7X8vC7CIAXFjvGDfRaD
ssbzSibBsu/6iGtCOGEoXJf//////////wIBAg==
-----END DH PARAMETERS-----`;

/**
 * Returns the context options for the configured `ciphers`. By default PSK suites come first, otherwise a client that
 * also supports certificates would get a certificate handshake. Node's default list excludes PSK.
 */
export function pskContext(ciphers: string | undefined): SecureContextOptions {
  const others = DEFAULT_CIPHERS.split(':').filter((name) => name !== '!PSK');
  const standard = ['kECDHEPSK+HIGH', 'kPSK+HIGH', 'kDHEPSK+HIGH', ...others];
  const first = ciphers?.includes('TLS_') ? [] : TLS_13_SUITES;
  return {
    ciphers: [...first, ciphers ?? standard.join(':')].join(':'),
    dhparam: /@SECLEVEL=[3-5]/.test(ciphers ?? '') ? 'auto' : FFDHE_2048,
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}

/** Parses a key file. Errors: INVALID_OPTION, which names the file and line but never a key. */
export function parsePskFile(text: string, file: string): PreSharedKeys {
  const keys = new Map<string, Buffer>();
  for (const [index, untrimmed] of text.split('\n').entries()) {
    const line = untrimmed.trim();
    if (line === '' || line.startsWith('#')) continue;
    const refused = (why: string) => new MqttError('INVALID_OPTION', `${file}:${index + 1}: ${why}`);
    const colon = line.lastIndexOf(':'); // an identity may be a MAC address
    const identity = line.slice(0, Math.max(colon, 0)).trim();
    const key = line.slice(colon + 1).trim();
    if (identity === '') throw refused('not identity:key');
    if (Buffer.byteLength(identity) > IDENTITY_BYTES_MAX || /\p{Cc}/u.test(identity))
      throw refused(`an identity has at most ${IDENTITY_BYTES_MAX} bytes, and no control characters`);
    if (key.length > 2 * KEY_BYTES_MAX || !/^[0-9a-f]+$/i.test(key))
      throw refused(`a key is 1 to ${2 * KEY_BYTES_MAX} hexadecimal digits, as from: openssl rand -hex 32`);
    const bytes = Buffer.from(key.length % 2 === 0 ? key : `0${key}`, 'hex'); // as Mosquitto pads it
    if (keys.get(identity)?.equals(bytes) === false)
      throw refused('an earlier line has another key for the same identity: remove one of them');
    keys.set(identity, bytes);
  }
  return keys;
}

/** The identity that each socket offered last. */
const offers = new WeakMap<Socket, { readonly identity: string; readonly key: Buffer | undefined }>();

/** Implements the server's `pskCallback`. */
export function keyFor(keys: PreSharedKeys, socket: TLSSocket, identity: string): Buffer | null {
  const key = keys.get(identity);
  offers.set(socket, { identity, key });
  return key ?? null;
}

/** Identifies an entry of the key file in every process, without the key itself. */
export const keyIdOf = (identity: string, key: Buffer): string =>
  createHash('sha256').update(`${identity}\0`).update(key).digest('base64').slice(0, 16);

/** Returns the entry that a completed handshake authenticated, if any. */
export function usedKeyOf(socket: TLSSocket): { readonly identity: string; readonly id: string } | undefined {
  const offer = offers.get(socket);
  if (offer?.key === undefined) return undefined;
  // OpenSSL reports a TLS 1.3 PSK handshake as a resumed session.
  const isUsed =
    socket.getProtocol() === 'TLSv1.3' ? socket.isSessionReused() : socket.getCipher().standardName.includes('_PSK_');
  return isUsed ? { identity: offer.identity, id: keyIdOf(offer.identity, offer.key) } : undefined;
}

const WRONG_KEY = ['ERR_SSL_DECRYPTION_FAILED_OR_BAD_RECORD_MAC', 'ERR_SSL_BINDER_DOES_NOT_VERIFY'];

/** Returns the log message for a handshake that failed because of its pre-shared key, or undefined for other causes. */
export function pskFailureOf(socket: Socket, code = ''): RefusalMessage | undefined {
  const offer = offers.get(socket);
  if (offer === undefined) return undefined;
  const identity = quoted(offer.identity);
  if (offer.key === undefined) return { refusedBecause: `its PSK identity ${identity} is not in psk_file` };
  return WRONG_KEY.includes(code)
    ? { refusedBecause: `it has a wrong key for the PSK identity ${identity}` }
    : undefined;
}
