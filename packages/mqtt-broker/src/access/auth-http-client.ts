// The client of the HTTP authenticator and the HTTP authorizer. Only a valid 200 response or one of `denyStatuses` is a
// decision. Anything else is an outage, because a proxy in front of a stopped service can return any status or page.

import type { Clock } from '@robustmq/stdx/clock';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import { MqttError } from '../protocol/errors.js';
import { fetchJson, ServiceError } from './fetch-json.js';
import { ServiceHealth } from './service-health.js';

const RESPONSE_BYTES_MAX = 64 * 1024;
export const TIMEOUT_MS_MAX = 60_000;

interface AuthHttpOptions {
  /** Names the options in messages. */
  readonly setting: 'auth.http' | 'acl.http';
  readonly url: string;
  readonly timeoutMs: number;
  readonly denyStatuses: readonly number[] | undefined;
}

interface ResponseReader<Result> {
  /** Returns undefined for an unknown format. */
  readonly body: (json: unknown) => Result | undefined;
  readonly denial: (status: number) => Result;
}

export class AuthHttpClient {
  readonly health: ServiceHealth;
  readonly #setting: string;
  readonly #url: URL;
  readonly #timeoutMs: number;
  readonly #denyStatuses: readonly number[];
  readonly #clock: Clock;

  /** Errors: INVALID_OPTION. */
  constructor({ setting, url, timeoutMs, denyStatuses = [401, 403] }: AuthHttpOptions, clock: Clock) {
    const { protocol } = URL.canParse(url) ? new URL(url) : { protocol: '' };
    if (protocol !== 'http:' && protocol !== 'https:') {
      throw new MqttError('INVALID_OPTION', `${setting}.url must be an http or https URL, not "${maskUrl(url)}"`);
    }
    if (!(timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX)) {
      throw new MqttError('INVALID_OPTION', `${setting}: the timeout must be 1 to 60,000 ms, not ${timeoutMs}`);
    }
    if (!Array.isArray(denyStatuses) || !denyStatuses.every((one) => Number.isInteger(one) && one > 200 && one < 600)) {
      throw new MqttError('INVALID_OPTION', `${setting}.denyStatuses must be a list of HTTP statuses from 201 to 599`);
    }
    this.health = new ServiceHealth(clock);
    this.#setting = `mqtt.${setting}`;
    this.#url = new URL(url);
    this.#timeoutMs = timeoutMs;
    this.#denyStatuses = denyStatuses;
    this.#clock = clock;
  }

  /** Resolves with the service's decision. Rejects with a ServiceError, whose message includes a remedy. */
  async request<Result>(body: string, read: ResponseReader<Result>): Promise<Result> {
    try {
      const request = { body, timeoutMs: this.#timeoutMs, bytesMax: RESPONSE_BYTES_MAX, clock: this.#clock };
      const result = read.body(await fetchJson(this.#url, request));
      if (result === undefined) throw new ServiceError('a response in an unknown format');
      this.health.succeeded();
      return result;
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      if (error.status === undefined || !this.#denyStatuses.includes(error.status)) throw this.#failed(error);
      this.health.succeeded();
      return read.denial(error.status);
    }
  }

  #failed({ message, status, isTransient }: ServiceError): ServiceError {
    const mayBeDenial = status !== undefined && !isTransient;
    const hint = mayBeDenial ? `. If it uses ${status} as a denial, add that to ${this.#setting}.deny_statuses` : '';
    const detail = `${message}. Check the service${hint}`;
    this.health.failed(`the service at ${this.#setting}.url is failing, so clients must retry: ${detail}`);
    return new ServiceError(detail, { isTransient });
  }
}
