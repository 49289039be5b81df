// The keys at `jwt.jwks_url`. They are fetched for the first token, and then refreshed in the background. While the
// issuer is failing, the known keys stay in use for a bounded time.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import { errors, type JWTVerifyOptions } from 'jose';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import { fetchJson, fieldOf, ServiceError } from './fetch-json.js';
import {
  isPublicJwk,
  isWrongKey,
  type JwtKey,
  publicKey,
  removedKeyIds,
  type VerifiedToken,
  verifyToken,
} from './jwt-keys.js';

const TIMEOUT_MS = 5000;
assert(
  2 * TIMEOUT_MS < CONNECTION_OPTIONS.admissionTimeoutMs.standard,
  'two fetches must fit in the admission timeout',
);
const REFRESH_MS = 300_000;
/** Older keys are used only after a refresh has failed. */
const FRESH_MS_MAX = 600_000;
/** Bounds how long a removed key is accepted by a broker that cannot reach the issuer. */
const STALE_MS_MAX = 6 * 3_600_000;
const RETRY_MS = 10_000;
/** Minimum interval between fetches, so that forged key ids cannot flood the issuer. */
const COOLDOWN_MS = 2000;

interface RemoteKeySetDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onRemoved: (keyIds: readonly string[]) => void;
}

export class RemoteKeySet {
  readonly #url: URL;
  readonly #deps: RemoteKeySetDeps;
  #keys: readonly JwtKey[] = [];
  #msSinceSuccess = (): number => Number.POSITIVE_INFINITY;
  #msSinceAttempt = (): number => Number.POSITIVE_INFINITY;
  #failure: string | undefined;
  #fetching: Promise<void> | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  /** Errors: INVALID_OPTION. */
  constructor(text: string, deps: RemoteKeySetDeps) {
    const url = URL.canParse(text) ? new URL(text) : undefined;
    const isLocal = url?.hostname === 'localhost' || url?.hostname === '127.0.0.1' || url?.hostname === '[::1]';
    if (url === undefined || !(url.protocol === 'https:' || (url.protocol === 'http:' && isLocal))) {
      throw new MqttError(
        'INVALID_OPTION',
        `jwt.jwks_url must begin with https://, not "${maskUrl(text)}": an attacker who can replace the keys can impersonate any user`,
      );
    }
    this.#url = url;
    this.#deps = deps;
  }

  /** Set while the issuer is failing. */
  get problem(): string | undefined {
    if (this.#failure === undefined) return undefined;
    const minutes = Math.ceil((STALE_MS_MAX - this.#msSinceSuccess()) / 60_000);
    const effect = minutes > 0 ? `the known keys expire in ${minutes} min` : 'no token is accepted';
    return `the keys at mqtt.auth.jwt.jwks_url cannot be fetched, and ${effect}: ${this.#failure}. Check the identity provider`;
  }

  /** Rejects with a JOSEError if the token is invalid, and with a ServiceError if that cannot be decided now. */
  async verify(token: string, options: JWTVerifyOptions): Promise<VerifiedToken> {
    const known = this.#keys;
    const ageMs = this.#msSinceSuccess();
    if (ageMs >= (this.#failure === undefined ? FRESH_MS_MAX : STALE_MS_MAX)) await this.#refresh();
    else if (ageMs >= REFRESH_MS) void this.#refresh();
    if (this.#msSinceSuccess() >= STALE_MS_MAX) throw this.#unavailable();
    try {
      return await verifyToken(token, this.#keys, options);
    } catch (error) {
      if (!isWrongKey(error)) throw error;
      await this.#refresh();
      if (this.#keys !== known) return await verifyToken(token, this.#keys, options);
      throw error instanceof errors.JWKSNoMatchingKey ? this.#unavailable() : error;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #unavailable(): ServiceError {
    const why = this.#failure ?? 'its key is not in the recently fetched key set';
    return new ServiceError(`the keys for its token cannot be fetched from jwt.jwks_url: ${why}`);
  }

  /** Never rejects. */
  async #refresh(): Promise<void> {
    if (this.#msSinceAttempt() >= COOLDOWN_MS) this.#fetching ??= this.#fetch();
    await this.#fetching;
  }

  async #fetch(): Promise<void> {
    const { clock, logger, onRemoved } = this.#deps;
    const known = this.#keys;
    const hasFailed = this.#failure !== undefined;
    this.#timer?.cancel();
    try {
      const keys = fieldOf(await fetchJson(this.#url, { timeoutMs: TIMEOUT_MS, bytesMax: MiB, clock }), 'keys');
      if (!Array.isArray(keys)) throw new ServiceError('a response that is not a JWKS');
      this.#keys = keys.filter(isPublicJwk).map(publicKey);
      this.#msSinceSuccess = stopwatch(clock);
      this.#failure = undefined;
      if (hasFailed) logger.info('the keys at mqtt.auth.jwt.jwks_url can be fetched again');
    } catch (error) {
      this.#failure = errorMessage(error);
      if (!hasFailed) logger.warn(`${this.problem}`);
    }
    this.#msSinceAttempt = stopwatch(clock);
    this.#fetching = undefined;
    if (this.#isClosed) return;
    this.#timer = clock.setTimer(this.#failure === undefined ? REFRESH_MS : RETRY_MS, () => void this.#refresh());
    onRemoved(removedKeyIds(known, this.#keys));
  }
}

/** Uses both clocks, because the monotonic one stops during a suspend, and the wall clock can be set back. */
function stopwatch(clock: Clock): () => number {
  const startMs = clock.now();
  const startWallMs = clock.wallTime();
  return () => Math.max(clock.now() - startMs, clock.wallTime() - startWallMs);
}
