// Requests JSON from an external service. Anything other than a 200 response with a JSON body, within the time and size
// limits, is an error. Redirects are not followed, because that would send credentials elsewhere.
//
// It uses node:http, because fetch() refuses ports such as 6000 and 10080 (Fetch Standard, "Port blocking").

import http, { type IncomingMessage, type RequestOptions } from 'node:http';
import https from 'node:https';
import { brotliDecompressSync, unzipSync } from 'node:zlib';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { withBasicAuth } from '@robustmq/stdx/url-secrets';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';

/** Some firewalls refuse a request without a User-Agent. */
const HEADERS = { 'user-agent': 'node', 'accept-encoding': 'identity' } as const;
/** A key set in an object store may be stored compressed, and is then sent so whatever the request accepts. */
const DECOMPRESSORS = new Map<string | undefined, (bytes: Buffer, options: { maxOutputLength: number }) => Buffer>([
  ['gzip', unzipSync],
  ['x-gzip', unzipSync],
  ['deflate', unzipSync],
  ['br', brotliDecompressSync],
]);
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
      ? { headers: { accept: 'application/json, application/jwk-set+json', ...HEADERS, ...headers } }
      : {
          method: 'POST',
          headers: { 'content-type': 'application/json', accept: 'application/json', ...HEADERS, ...headers },
        };
  try {
    return await jsonOf(await send(url, { ...request, signal: abort.signal }, body), bytesMax);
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

function send(url: URL, options: RequestOptions, body: string | undefined): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    let hasResponse = false;
    const request = (url.protocol === 'https:' ? https : http).request(url, options, (response) => {
      hasResponse = true;
      resolve(response);
    });
    request.on('error', (error: NodeJS.ErrnoException) => {
      // A server may close an idle connection just as the request is sent. The retry uses a new one.
      const wasIdle = !hasResponse && request.reusedSocket && (error.code === 'ECONNRESET' || error.code === 'EPIPE');
      if (wasIdle) resolve(send(url, { ...options, agent: false }, body));
      else reject(error);
    });
    request.end(body);
  });
}

async function jsonOf(response: IncomingMessage, bytesMax: number): Promise<unknown> {
  const { statusCode: status = 0 } = response;
  if (status !== 200) {
    // An unread body holds its socket, and the rest of one may never arrive.
    if (response.complete) response.resume();
    else response.destroy();
    // Request Timeout, Too Many Requests and 5xx (RFC 9110, 15.5.9 and 15.6; RFC 6585, 4).
    const isTransient = status === 408 || status === 429 || status >= 500;
    throw new ServiceError(`status ${status}`, { status, isTransient });
  }
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw tooLarge(bytesMax);
    chunks.push(chunk);
  }
  const received = Buffer.concat(chunks);
  const decompress = DECOMPRESSORS.get(response.headers['content-encoding']?.toLowerCase());
  try {
    const body = decompress?.(received, { maxOutputLength: bytesMax }) ?? received;
    return JSON.parse(new TextDecoder().decode(body)); // strips a byte-order mark
  } catch (error) {
    if (fieldOf(error, 'code') === 'ERR_BUFFER_TOO_LARGE') throw tooLarge(bytesMax);
    throw new ServiceError('a response that is not JSON');
  }
}

function tooLarge(bytesMax: number): ServiceError {
  return new ServiceError(`a response of more than ${bytesMax} bytes`);
}
