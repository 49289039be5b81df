// Runs the requests of each HTTP connection in order. Pipelined changes are all run, or the connection is closed before
// the first that is not, so that no change takes effect without the ones before it.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ConnectionLimit } from './http-connection-limit.js';

/** The limit on queued requests per connection. Few clients pipeline requests, and those send only a few. */
const PIPELINED_MAX = 256;
/** The limit on the pipelined requests of all connections. From half of it, no connection may add one. */
const PIPELINED_BYTES_MAX = 16 * MiB;
/** Node's objects for a request and its response. */
const REQUEST_BYTES = 2 * KiB;
/** Node stops reading when this much of a body is unread. */
const UNREAD_BODY_BYTES_MAX = 128 * KiB;

export interface Exchange {
  /** Stored separately, because an aborted request loses its reference to the socket. */
  readonly socket: Socket;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

interface Queued extends Exchange {
  /** The memory of a request that arrived before the previous response. Otherwise 0. */
  readonly pipelinedBytes: number;
}

interface RequestQueuesDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly connections: Pick<ConnectionLimit, 'use' | 'keepsAlive'>;
  /** Resolves when the response has been written or the connection has closed. */
  readonly respond: (exchange: Exchange) => Promise<void>;
}

export class RequestQueues {
  readonly #deps: RequestQueuesDeps;
  readonly #warnings: RateLimitedLog;
  /** The unanswered requests of each connection, oldest first. */
  readonly #queues = new Map<Socket, Queued[]>();
  #pipelinedBytes = 0;

  constructor(deps: RequestQueuesDeps) {
    this.#deps = deps;
    this.#warnings = new RateLimitedLog(deps.clock, deps.log, { level: 'warn', linesMax: 1 });
  }

  /** The requests in progress, including those whose caller has left. */
  get running(): number {
    return this.#queues.size;
  }

  /** Returns whether the connection waits for the server to begin a response. */
  owesResponse(socket: Socket): boolean {
    return this.#queues.get(socket)?.some(({ response }, i) => i === 0 && !response.headersSent) === true;
  }

  add(exchange: Exchange): void {
    const { socket, request } = exchange;
    if (!socket.writable) return; // the server has closed the connection
    const queue = this.#queues.get(socket) ?? [];
    const previous = queue.at(-1)?.response;
    const pipelinedBytes = previous === undefined || previous.writableEnded ? 0 : bytesOf(request);
    this.#pipelinedBytes += pipelinedBytes;
    queue.push({ ...exchange, pipelinedBytes });
    if (previous === undefined) {
      this.#queues.set(socket, queue);
      this.#respondInOrder(socket, queue).catch((err: unknown) => {
        this.#deps.log.error({ err }, 'an HTTP request failed');
        socket.destroy();
      });
    } else if (pipelinedBytes > 0 && (queue.length > PIPELINED_MAX || this.#pipelinedBytes > PIPELINED_BYTES_MAX / 2)) {
      previous.shouldKeepAlive = false;
      this.#refuseMore(socket, queue);
    }
  }

  /** Node parses the rest of what it has read. If even that is too much, the accepted requests cannot be answered. */
  #refuseMore(socket: Socket, queue: Queued[]): void {
    if (this.#pipelinedBytes > PIPELINED_BYTES_MAX) {
      this.#release(queue.splice(1));
      socket.destroy();
    } else if (!socket.listeners('resume').includes(pauseAgain)) {
      this.#warnings.log({ address: socket.remoteAddress }, 'closing an HTTP connection: too many pipelined requests');
      socket.on('resume', pauseAgain).pause();
    }
  }

  /** Yields to the event loop between requests. If the caller has left, the handler decides whether a change runs. */
  async #respondInOrder(socket: Socket, queue: Queued[]): Promise<void> {
    const { clock, connections, respond } = this.#deps;
    using _inUse = connections.use(socket);
    try {
      for (let next = queue[0]; next !== undefined; next = queue[0]) {
        const { request, response } = next;
        const isChange = request.method !== 'GET' && request.method !== 'HEAD';
        if (!connections.keepsAlive) response.shouldKeepAlive = false;
        if (isChange || socket.writable) await respond(next);
        await nextTurn(clock);
        this.#release(queue.splice(0, 1));
        const wouldLeaveGap = isChange && response.statusCode >= 400 && (queue[0]?.pipelinedBytes ?? 0) > 0;
        if (wouldLeaveGap || !response.shouldKeepAlive) return socket.destroySoon();
      }
    } finally {
      this.#release(queue);
      this.#queues.delete(socket);
    }
  }

  #release(requests: readonly Queued[]): void {
    for (const { pipelinedBytes } of requests) this.#pipelinedBytes -= pipelinedBytes;
  }
}

/** Node resumes a socket after each request. */
function pauseAgain(this: Socket): void {
  this.pause();
}

function bytesOf({ url = '', rawHeaders, headers }: IncomingMessage): number {
  const body = 'transfer-encoding' in headers ? Number.POSITIVE_INFINITY : Number(headers['content-length'] ?? 0);
  const head = rawHeaders.reduce((sum, { length }) => sum + length, url.length);
  return REQUEST_BYTES + head + Math.min(body, UNREAD_BODY_BYTES_MAX);
}
