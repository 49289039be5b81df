// A plaintext HTTP/2 proxy, as in a service mesh: it ends the connections, and forwards each stream.

import { once } from 'node:events';
import {
  connect,
  constants,
  createServer,
  type Http2Session,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { freePort } from './server-process.js';

const UNAVAILABLE = { ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '14' };

export class Http2Proxy implements AsyncDisposable {
  readonly address: string;
  /** While it is set, the proxy answers every call with UNAVAILABLE. */
  isUnavailable = false;
  /** The paths of the calls that it has answered so. */
  readonly refused: string[] = [];
  readonly #server = createServer();
  readonly #sessions = new Set<Http2Session>();
  readonly #streams = new Map<ServerHttp2Stream, string>();

  private constructor(address: string) {
    this.address = address;
  }

  static async open(target: string): Promise<Http2Proxy> {
    const port = await freePort();
    const proxy = new Http2Proxy(`127.0.0.1:${port}`);
    proxy.#server.on('session', (session) => proxy.#sessions.add(session));
    proxy.#server.on('stream', (near, headers) => proxy.#forward(near, headers, target));
    await once(proxy.#server.listen(port, '127.0.0.1'), 'listening');
    return proxy;
  }

  /** Sends RST_STREAM on the calls of a service, and returns their number. */
  reset(service: string, code: number): number {
    const meant = [...this.#streams].filter(([, path]) => path.includes(service));
    for (const [stream] of meant) stream.close(code);
    return meant.length;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const session of this.#sessions) session.destroy();
    await new Promise((closed) => this.#server.close(closed));
  }

  #forward(near: ServerHttp2Stream, headers: IncomingHttpHeaders, target: string): void {
    const path = String(headers[':path']);
    const isOpen = () => !near.closed && !near.destroyed;
    near.on('error', () => {});
    const fail = () => {
      if (!isOpen()) return;
      if (near.headersSent) near.close(constants.NGHTTP2_INTERNAL_ERROR);
      else near.respond(UNAVAILABLE, { endStream: true });
    };
    if (this.isUnavailable) {
      this.refused.push(path);
      fail();
      return;
    }
    const upstream = connect(`http://${target}`).on('error', () => {});
    const far = near.pipe(upstream.request(headers)).on('error', fail);
    let trailers: IncomingHttpHeaders = {};
    far.on('trailers', (received) => {
      trailers = received;
    });
    far.on('response', (response) => {
      if (!isOpen()) return;
      const endStream = 'grpc-status' in response;
      near.respond(response, { endStream, waitForTrailers: !endStream });
      if (!endStream) far.pipe(near).on('wantTrailers', () => near.sendTrailers(trailers));
    });
    this.#streams.set(near, path);
    near.on('close', () => {
      this.#streams.delete(near);
      upstream.destroy();
    });
  }
}
