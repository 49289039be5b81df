// Requests to a web server. `fetch` takes no certificates of an operator's own; the client of Node below it does.

import {
  type ClientRequest,
  Agent as HttpAgent,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request as requestHttp,
} from 'node:http';
import { Agent as HttpsAgent, request as requestHttps } from 'node:https';
import type { Clock } from '@robustmq/stdx/clock';
import { readTlsFiles, type TlsFiles } from '../contract/tls-files.js';
import type { WebhookRequest } from './webhook-body.js';

/** How much of an answer is read: what a server says about a message that it refuses. */
const ANSWER_BYTES_MAX = 1024;

export interface HttpAnswer {
  readonly status: number;
  /** The header Retry-After. */
  readonly retryAfter: string | undefined;
  /** The beginning of the body. */
  readonly text: string;
  /** The request was sent twice. */
  readonly isRepeated?: boolean;
}

export class HttpPost {
  readonly #url: URL;
  readonly #tls: TlsFiles;
  readonly #clock: Clock;
  readonly #agent: HttpAgent | HttpsAgent;

  constructor(url: URL, tls: TlsFiles, clock: Clock) {
    this.#clock = clock;
    this.#url = url;
    this.#tls = tls;
    this.#agent = url.protocol === 'https:' ? new HttpsAgent({ keepAlive: true }) : new HttpAgent({ keepAlive: true });
  }

  /** Errors: NoResponse; others where no connection is made, or the signal aborts. */
  async send({ headers, body }: WebhookRequest, signal: AbortSignal): Promise<HttpAnswer> {
    const options = { ...(await readTlsFiles(this.#tls)), signal };
    try {
      return await this.#once(headers, body(), options);
    } catch (error) {
      // A server may end an idle connection while the request is on its way there.
      if (!(error instanceof NoResponse && error.wasIdle)) throw error;
      return { ...(await this.#once(headers, body(), options)), isRepeated: true };
    }
  }

  /** Asks with HEAD. Rejects where no answer comes. */
  async head(headers: OutgoingHttpHeaders, signal: AbortSignal): Promise<HttpAnswer> {
    return await this.#once(headers, [], { ...(await readTlsFiles(this.#tls)), signal, method: 'HEAD' });
  }

  close(): void {
    this.#agent.destroy();
  }

  #once(headers: OutgoingHttpHeaders, body: Iterable<Buffer | string>, more: object): Promise<HttpAnswer> {
    return new Promise((resolve, reject) => {
      const open = this.#url.protocol === 'https:' ? requestHttps : requestHttp;
      const request = open(this.#url, { method: 'POST', ...more, headers, agent: this.#agent });
      request.on('response', (response) => answerOf(response).then(resolve, reject));
      request.on('error', (error: NodeJS.ErrnoException) => {
        const isCut = error.code === 'ECONNRESET' || error.code === 'EPIPE';
        reject(isCut ? new NoResponse(error.message, { wasIdle: request.reusedSocket }) : error);
      });
      this.#write(request, body[Symbol.iterator]());
    });
  }

  /** One portion in each turn of the event loop, and only as fast as the connection takes them. */
  #write(request: ClientRequest, body: Iterator<Buffer | string>, portion = body.next()): void {
    const next = portion.done ? portion : body.next();
    if (next.done) request.end(portion.value);
    else
      request.write(portion.value, (error) => {
        if (!error) this.#clock.setImmediate(() => this.#write(request, body, next));
      });
  }
}

/** The server may have received the request. */
export class NoResponse extends Error {
  readonly wasIdle: boolean;

  constructor(message: string, { wasIdle }: { readonly wasIdle: boolean }) {
    super(message);
    this.wasIdle = wasIdle;
  }
}

async function answerOf(response: IncomingMessage): Promise<HttpAnswer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const body = response as AsyncIterable<Buffer>; // no encoding was set
  for await (const chunk of body) {
    if (bytes < ANSWER_BYTES_MAX) chunks.push(chunk);
    bytes += chunk.length;
  }
  const text = Buffer.concat(chunks).subarray(0, ANSWER_BYTES_MAX).toString('utf8');
  return { status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'], text };
}
