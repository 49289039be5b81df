// The JSON-over-POST client shared by the HTTP authenticator and the HTTP authorizer.
//
//   - Anything other than a 200 response with a JSON body, within the time and size limits, is an error. Redirects are
//     not followed, because that would send the request body elsewhere.
//   - The error's reason code is 0x87 for an unexpected response. It is 0x88 if the service is unavailable: a
//     connection error, a timeout or a retryable status.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { maskUrl, withBasicAuth } from '@robustmq/stdx/url-secrets';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';

const RESPONSE_BYTES_MAX = 64 * 1024;
export const TIMEOUT_MS_MAX = 60_000;

/** Status 401 or 403, which many services use to signal a denial. */
export class DeniedByStatus extends MqttError {
  constructor(status: 401 | 403) {
    const reasonCode = status === 401 ? ReasonCode.badUserNameOrPassword : ReasonCode.notAuthorized;
    super('NOT_AUTHORIZED', `status ${status}`, { reasonCode });
  }
}

export class AuthHttpClient {
  readonly #service: ReturnType<typeof withBasicAuth>;
  readonly #timeoutMs: number;
  readonly #clock: Clock;

  /** `setting` names the option in error messages. Errors: INVALID_OPTION for an invalid URL or timeout. */
  constructor(options: { readonly setting: string; readonly url: string; readonly timeoutMs: number }, clock: Clock) {
    const { setting, url, timeoutMs } = options;
    const { protocol } = URL.canParse(url) ? new URL(url) : { protocol: '' };
    if (protocol !== 'http:' && protocol !== 'https:') {
      throw new MqttError('INVALID_OPTION', `${setting}.url must be an http or https URL, not "${maskUrl(url)}"`);
    }
    if (!(timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX)) {
      throw new MqttError('INVALID_OPTION', `${setting}: the timeout must be 1 to 60,000 ms, not ${timeoutMs}`);
    }
    this.#service = withBasicAuth(new URL(url));
    this.#timeoutMs = timeoutMs;
    this.#clock = clock;
  }

  /**
   * Sends a request and resolves with the parsed, unvalidated response. Errors: NOT_AUTHORIZED if the request fails.
   */
  async request(query: string): Promise<unknown> {
    const abort = new AbortController();
    const timer = this.#clock.setTimer(this.#timeoutMs, () => abort.abort());
    try {
      const response = await fetch(this.#service.url, {
        method: 'POST',
        headers: { 'content-type': 'application/json', accept: 'application/json', ...this.#service.headers },
        body: query,
        redirect: 'manual',
        signal: abort.signal,
      });
      return parse(await textOf(response));
    } catch (error) {
      if (error instanceof MqttError) throw error;
      throw unavailable(abort.signal.aborted ? `no response within ${this.#timeoutMs} ms` : errorMessage(error), error);
    } finally {
      timer.cancel();
    }
  }
}

/** Returns a field of a response, or undefined if the response is not an object or lacks the field. */
export function fieldOf(answer: unknown, name: string): unknown {
  return typeof answer === 'object' && answer !== null ? Reflect.get(answer, name) : undefined;
}

/** Returns whether the error means that the service is unavailable, so that a retry may succeed. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof MqttError && error.reasonCode === ReasonCode.serverUnavailable;
}

function unavailable(why: string, cause?: unknown): MqttError {
  return new MqttError('NOT_AUTHORIZED', why, { reasonCode: ReasonCode.serverUnavailable, cause });
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new MqttError('NOT_AUTHORIZED', 'a response that is not JSON', { cause });
  }
}

/** Retryable statuses: Request Timeout, Too Many Requests and 5xx (RFC 9110, 15.5.9 and 15.6; RFC 6585, 4). */
const isRetryableStatus = (status: number): boolean => status === 408 || status === 429 || status >= 500;

async function textOf(response: Response): Promise<string> {
  const { status } = response;
  if (status !== 200) {
    await response.body?.cancel(); // an unread body holds its socket until garbage collection
    if (status === 401 || status === 403) throw new DeniedByStatus(status);
    throw isRetryableStatus(status)
      ? unavailable(`status ${status}`)
      : new MqttError('NOT_AUTHORIZED', `status ${status}`);
  }
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response.body ?? []) {
    bytes += chunk.length;
    if (bytes > RESPONSE_BYTES_MAX) throw new MqttError('NOT_AUTHORIZED', `more than ${RESPONSE_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  return new TextDecoder().decode(Buffer.concat(chunks)); // strips a byte-order mark
}
