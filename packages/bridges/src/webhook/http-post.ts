// The HTTP client for webhooks. It uses node:http, because `fetch` does not accept custom certificates.

import dns, { type LookupAddress } from 'node:dns';
import {
  type ClientRequest,
  Agent as HttpAgent,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request as requestHttp,
} from 'node:http';
import { Agent as HttpsAgent, request as requestHttps } from 'node:https';
import type { LookupFunction } from 'node:net';
import type { Clock } from '@robustmq/stdx/clock';
import { TCP_OPTIONS } from '../contract/tcp-options.js';
import { readTlsFiles, type TlsFiles } from '../contract/tls-files.js';
import type { WebhookRequest } from './webhook-body.js';

/** How much of a response body is retained, for use as the rejection reason. */
const RESPONSE_BYTES_MAX = 1024;

export interface HttpResponse {
  readonly status: number;
  /** The Retry-After header. */
  readonly retryAfter: string | undefined;
  /** The start of the body. */
  readonly text: string;
  /** Whether the request was sent twice. */
  readonly isRepeated?: boolean;
}

export class HttpPost {
  readonly #url: URL;
  readonly #tls: TlsFiles;
  readonly #clock: Clock;
  readonly #agent: HttpAgent | HttpsAgent;
  /** The address that has worked after another failed. Otherwise each connection would wait for that one again. */
  #preferredAddress: string | undefined;

  constructor(url: URL, tls: TlsFiles, clock: Clock) {
    this.#clock = clock;
    this.#url = url;
    this.#tls = tls;
    const rank = ({ address }: LookupAddress): number => (address === this.#preferredAddress ? 0 : 1);
    const lookup: LookupFunction = (host, given, done) =>
      dns.lookup(host, given, (error, found, family) =>
        done(error, Array.isArray(found) ? found.toSorted((a, b) => rank(a) - rank(b)) : found, family),
      );
    const options = { ...TCP_OPTIONS, keepAlive: true, lookup };
    this.#agent = url.protocol === 'https:' ? new HttpsAgent(options) : new HttpAgent(options);
  }

  /** Throws NoResponse if the connection is reset, and other errors if connecting fails or the signal aborts. */
  async send({ headers, body }: WebhookRequest, signal: AbortSignal): Promise<HttpResponse> {
    const options = { ...(await readTlsFiles(this.#tls)), signal };
    try {
      return await this.#once(headers, body(), options);
    } catch (error) {
      // A server may close an idle connection just as the request is sent.
      if (!(error instanceof NoResponse && error.wasIdle)) throw error;
      return { ...(await this.#once(headers, body(), options)), isRepeated: true };
    }
  }

  /** Sends a HEAD request. Rejects if there is no response. */
  async head(headers: OutgoingHttpHeaders, signal: AbortSignal): Promise<HttpResponse> {
    return await this.#once(headers, [], { ...(await readTlsFiles(this.#tls)), signal, method: 'HEAD' });
  }

  close(): void {
    this.#agent.destroy();
  }

  #once(headers: OutgoingHttpHeaders, body: Iterable<Buffer | string>, more: object): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const open = this.#url.protocol === 'https:' ? requestHttps : requestHttp;
      const request = open(this.#url, { method: 'POST', ...more, headers, agent: this.#agent });
      request.on('response', (response) => {
        const { autoSelectFamilyAttemptedAddresses: attempted, remoteAddress } = response.socket;
        if (attempted?.length > 1) this.#preferredAddress = remoteAddress;
        readResponse(response).then(resolve, reject);
      });
      request.on('error', (error: NodeJS.ErrnoException) => {
        const isReset = error.code === 'ECONNRESET' || error.code === 'EPIPE';
        reject(isReset ? new NoResponse(error.message, { wasIdle: request.reusedSocket }) : error);
      });
      this.#write(request, body[Symbol.iterator]());
    });
  }

  /** Writes one chunk per event-loop iteration, respecting backpressure. */
  #write(request: ClientRequest, body: Iterator<Buffer | string>, chunk = body.next()): void {
    const next = chunk.done ? chunk : body.next();
    if (next.done) request.end(chunk.value);
    else
      request.write(chunk.value, (error) => {
        if (!error) this.#clock.setImmediate(() => this.#write(request, body, next));
      });
  }
}

/** No response arrived, but the server may have received the request. */
export class NoResponse extends Error {
  readonly wasIdle: boolean;

  constructor(message: string, { wasIdle }: { readonly wasIdle: boolean }) {
    super(message);
    this.wasIdle = wasIdle;
  }
}

async function readResponse(response: IncomingMessage): Promise<HttpResponse> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const body = response as AsyncIterable<Buffer>; // no encoding was set
  for await (const chunk of body) {
    if (bytes < RESPONSE_BYTES_MAX) chunks.push(chunk);
    bytes += chunk.length;
  }
  const text = Buffer.concat(chunks).subarray(0, RESPONSE_BYTES_MAX).toString('utf8');
  return { status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'], text };
}
