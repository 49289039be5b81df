// Requests JSON from an external service. Anything other than a 200 response with a JSON body, within the time and size
// limits, is an error. Redirects are not followed, because that would send credentials elsewhere.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { withBasicAuth } from '@robustmq/stdx/url-secrets';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';

const UNTRUSTED_CERTIFICATE = /self.signed certificate|unable to (get|verify) .*certificate/;

/** The service gave no usable response. */
export class ServiceError extends MqttError {
  /** Set if the status was not 200. */
  readonly status: number | undefined;
  /** Whether an immediate retry may succeed. */
  readonly isTransient: boolean;

  constructor(message: string, { status, isTransient = false }: { status?: number; isTransient?: boolean } = {}) {
    super('NOT_AUTHORIZED', message, { reasonCode: ReasonCode.serverUnavailable });
    this.status = status;
    this.isTransient = isTransient;
  }
}

interface JsonRequest {
  /** Makes the request a POST. */
  readonly body?: string;
  readonly timeoutMs: number;
  readonly bytesMax: number;
  readonly clock: Clock;
}

/** Resolves with the parsed, unvalidated response. Rejects with a ServiceError. */
export async function fetchJson(address: URL, { body, timeoutMs, bytesMax, clock }: JsonRequest): Promise<unknown> {
  const { url, headers } = withBasicAuth(address);
  const abort = new AbortController();
  const timer = clock.setTimer(timeoutMs, () => abort.abort());
  const request =
    body === undefined
      ? { headers: { accept: 'application/json, application/jwk-set+json', ...headers } }
      : {
          method: 'POST',
          body,
          headers: { 'content-type': 'application/json', accept: 'application/json', ...headers },
        };
  try {
    return await jsonOf(await fetch(url, { ...request, redirect: 'manual', signal: abort.signal }), bytesMax);
  } catch (error) {
    if (error instanceof ServiceError) throw error;
    const why = abort.signal.aborted ? `no response within ${timeoutMs} ms` : errorMessage(error);
    const advice = UNTRUSTED_CERTIFICATE.test(why) ? ' (to trust a private CA, set NODE_EXTRA_CA_CERTS)' : '';
    throw new ServiceError(why + advice, { isTransient: true });
  } finally {
    timer.cancel();
  }
}

/** Returns a field of a response, or undefined if the response is not an object or lacks the field. */
export function fieldOf(answer: unknown, name: string): unknown {
  return typeof answer === 'object' && answer !== null ? Reflect.get(answer, name) : undefined;
}

async function jsonOf({ status, body }: Response, bytesMax: number): Promise<unknown> {
  if (status !== 200) {
    await body?.cancel(); // an unread body holds its socket until garbage collection
    // Request Timeout, Too Many Requests and 5xx (RFC 9110, 15.5.9 and 15.6; RFC 6585, 4).
    const isTransient = status === 408 || status === 429 || status >= 500;
    throw new ServiceError(`status ${status}`, { status, isTransient });
  }
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new ServiceError(`a response of more than ${bytesMax} bytes`);
    chunks.push(chunk);
  }
  try {
    return JSON.parse(new TextDecoder().decode(Buffer.concat(chunks))); // strips a byte-order mark
  } catch {
    throw new ServiceError('a response that is not JSON');
  }
}
