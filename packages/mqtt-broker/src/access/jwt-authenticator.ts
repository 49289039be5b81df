// Authenticates clients that send a JSON Web Token as their password or user name.
//
//   - Only the configured algorithms are accepted, regardless of the token's header. A public key is never used as a
//     shared secret, or vice versa.
//   - A token must have an expiry time. When it expires, the client is disconnected with 0xA0.
//   - A token that fails verification is refused. A value that is not a token is passed to the next authenticator. An
//     example is a password that has two dots but no JWT header.
//   - If the keys are unreachable or the cached keys may be stale, the client is refused with "server unavailable" so
//     that it retries. Clients treat "not authorized" as permanent.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { maskUrl, withBasicAuth } from '@robustmq/stdx/url-secrets';
import { WatchedFiles } from '@robustmq/stdx/watched-files';
import {
  createRemoteJWKSet,
  customFetch,
  decodeProtectedHeader,
  errors,
  type JWTPayload,
  type JWTVerifyGetKey,
  type JWTVerifyOptions,
  jwtVerify,
} from 'jose';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Authentication, Authenticator, Credentials } from './authenticator.js';
import { loadKeyFile } from './jwt-key-file.js';

export interface JwtOptions {
  /** The URL of the issuer's keys: https, or http on loopback. Set either this or `keyFile`. */
  readonly jwksUrl?: string | undefined;
  /** A file with a public key in PEM, with a JWKS, or with a secret for HS256, HS384 and HS512. */
  readonly keyFile?: string | undefined;
  /** Accepted signature algorithms, such as RS256 or ES256. Required, so that a token cannot choose its own. */
  readonly algorithms: readonly string[];
  /** The required `iss` and `aud` values. Default: not checked, which suits only an issuer dedicated to this broker. */
  readonly issuer?: string | undefined;
  readonly audience?: string | undefined;
  /** The claim that holds the user name. Default `sub`. */
  readonly usernameClaim?: string | undefined;
}

const ALGORITHMS = /^(HS|RS|PS)(256|384|512)$|^ES(256|384|512)$|^(EdDSA|Ed25519)$/;
const TOKEN = /^[\w-]+\.[\w-]+\.[\w-]*$/;
/** A token with many claims is about 4 KiB. */
const TOKEN_BYTES_MAX = 16 * 1024;
const JWKS_TIMEOUT_MS = 5000;
assert(
  JWKS_TIMEOUT_MS < CONNECTION_OPTIONS.admissionTimeoutMs.standard,
  'the JWKS fetch must time out before admission does',
);
/** Key cache lifetime. Tokens signed with a removed key are accepted for at most this long. */
const JWKS_AGE_MS_MAX = 600_000;
/** Minimum interval between fetches for an unknown key, so that forged key ids cannot flood the issuer. */
const JWKS_PAUSE_MS = 2000;
assert(JWKS_PAUSE_MS < JWKS_AGE_MS_MAX, 'a JWKS refresh must be possible before the keys expire');
/** Allows for clock skew between the issuer and the broker. */
const CLOCK_TOLERANCE_SECONDS = 5;

type Keys = readonly JWTVerifyGetKey[];

export class JwtAuthenticator implements Authenticator {
  readonly #options: JwtOptions;
  readonly #clock: Clock;
  readonly #keys: { readonly value: Keys };

  private constructor(options: JwtOptions, clock: Clock, keys: { readonly value: Keys }) {
    this.#options = options;
    this.#clock = clock;
    this.#keys = keys;
  }

  /** Undefined with a JWKS URL. The caller decides whether to watch the file. */
  get keyFile(): WatchedFiles<Keys> | undefined {
    return this.#keys instanceof WatchedFiles ? this.#keys : undefined;
  }

  /** Errors: INVALID_OPTION if the algorithms and keys are incompatible. */
  static async open(options: JwtOptions, clock: Clock, logger: Logger = nullLogger): Promise<JwtAuthenticator> {
    const { jwksUrl, keyFile, algorithms = [] } = options; // JavaScript callers may omit algorithms
    const wrong = algorithms.find((one) => !ALGORITHMS.test(one));
    if (wrong !== undefined || algorithms.length === 0) {
      throw invalid(
        `jwt.algorithms must list at least one algorithm, such as RS256 or ES256${wrong === undefined ? '' : `, not "${wrong}"`}`,
      );
    }
    if ((jwksUrl === undefined) === (keyFile === undefined)) throw invalid('jwt needs either a jwks_url or a key_file');
    const symmetric = algorithms.filter((one) => one.startsWith('HS'));
    if (keyFile !== undefined)
      return new JwtAuthenticator(options, clock, await loadKeyFile(keyFile, { algorithms, clock, logger }));
    if (symmetric.length > 0) throw invalid(`jwt: ${symmetric[0]} needs a secret, and jwks_url serves public keys`);
    return new JwtAuthenticator(options, clock, { value: [remoteKeys(jwksUrl ?? '')] });
  }

  async authenticate({ username: claimed, password }: Credentials): Promise<Authentication> {
    const shown = password?.toString('latin1') ?? '';
    const isPassword = isToken(shown);
    const [token, username] = isPassword ? [shown, claimed] : [claimed ?? '', undefined];
    if (!isPassword && !isToken(token)) return { kind: 'unknown' };
    if (token.length > TOKEN_BYTES_MAX) return refused(`its token is longer than ${TOKEN_BYTES_MAX} bytes`);
    const { algorithms, issuer, audience, usernameClaim = 'sub' } = this.#options;
    let payload: JWTPayload;
    try {
      payload = await verify(token, this.#keys.value, {
        algorithms: [...algorithms],
        requiredClaims: ['exp'], // tokens must expire
        clockTolerance: CLOCK_TOLERANCE_SECONDS,
        currentDate: new Date(this.#clock.wallTime()),
        ...(issuer === undefined ? {} : { issuer }),
        ...(audience === undefined ? {} : { audience }),
      });
    } catch (error) {
      if (error instanceof errors.JOSEError) return refused(`its token is invalid: ${errorMessage(error)}`);
      return { kind: 'refused', reasonCode: ReasonCode.serverUnavailable, why: errorMessage(error) };
    }
    const name = payload[usernameClaim];
    if (typeof name !== 'string' || name === '') return refused(`its token has no ${usernameClaim}`);
    if (username && username !== name) return refused('its token is for another user name');
    return { kind: 'accepted', username: name, expiresAtMs: (payload.exp ?? 0) * 1000 };
  }
}

/** Returns whether the text has three parts and a JSON header that names an algorithm (RFC 7515, 4.1.1 and 7.1). */
function isToken(text: string): boolean {
  if (!TOKEN.test(text)) return false;
  try {
    return typeof decodeProtectedHeader(text).alg === 'string';
  } catch {
    return false;
  }
}

function remoteKeys(text: string): JWTVerifyGetKey {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isLocal = url?.hostname === 'localhost' || url?.hostname === '127.0.0.1' || url?.hostname === '[::1]';
  if (url === undefined || !(url.protocol === 'https:' || (url.protocol === 'http:' && isLocal))) {
    throw invalid(
      `jwt.jwks_url must begin with https://, not "${maskUrl(text)}": an attacker who can replace the keys can impersonate any user`,
    );
  }
  let answers = 0;
  const { url: address, headers } = withBasicAuth(url);
  const keys = createRemoteJWKSet(address, {
    headers,
    timeoutDuration: JWKS_TIMEOUT_MS,
    cacheMaxAge: JWKS_AGE_MS_MAX,
    cooldownDuration: JWKS_PAUSE_MS,
    [customFetch]: async (from: string, options: RequestInit) => {
      const response = await fetch(from, options);
      answers++;
      // jose does not read an error body, and an unread body holds its socket until garbage collection.
      if (response.status !== 200) await response.body?.cancel();
      return response;
    },
  });
  return async (header, token) => {
    const before = answers;
    try {
      return await keys(header, token);
    } catch (error) {
      if (error instanceof errors.JWKSMultipleMatchingKeys || error instanceof errors.JOSENotSupported) throw error;
      const isUnknown = error instanceof errors.JWKSNoMatchingKey;
      if (isUnknown && answers > before) throw error;
      const why = isUnknown ? 'its key is not in the recently fetched key set' : errorMessage(error);
      throw new MqttError('NOT_AUTHORIZED', `the keys for its token cannot be fetched from jwt.jwks_url: ${why}`, {
        cause: error,
      });
    }
  };
}

/**
 * Verifies a token. If it has no key id and several keys match, each is tried. Rejects with a JOSEError if the token is
 * invalid.
 */
async function verify(token: string, keys: readonly JWTVerifyGetKey[], options: JWTVerifyOptions): Promise<JWTPayload> {
  const candidates = [...keys];
  for (const key of candidates) {
    try {
      return (await jwtVerify(token, key, options)).payload;
    } catch (error) {
      if (error instanceof errors.JWKSMultipleMatchingKeys) for await (const one of error) candidates.push(() => one);
      else if (!(error instanceof errors.JWSSignatureVerificationFailed)) throw error;
    }
  }
  throw new errors.JWSSignatureVerificationFailed();
}

function invalid(message: string): MqttError {
  return new MqttError('INVALID_OPTION', message);
}

function refused(why: string): Authentication {
  return { kind: 'refused', reasonCode: ReasonCode.notAuthorized, why };
}
