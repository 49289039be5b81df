// A TCP proxy between two processes that can simulate network faults.

import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { freePort } from './server-process.js';

/**
 * The state of a proxy:
 *   - `open`: bytes pass.
 *   - `refused`: connections are closed, and new ones are refused.
 *   - `silent`: no bytes pass, as with an unplugged cable.
 *   - `one-way`: bytes reach the target, and its responses wait.
 *   - `downstream`: bytes come from the target, and those to it wait.
 */
export type WireState = 'open' | 'refused' | 'silent' | 'one-way' | 'downstream';

interface Pair {
  readonly near: Socket;
  readonly far: Socket;
}

export class TcpProxy {
  readonly #server: Server;
  readonly #target: number;
  readonly #at: { readonly host: string; readonly port: number };
  readonly #pairs = new Set<Pair>();
  #state: WireState = 'open';

  private constructor(server: Server, target: number, at: { readonly host: string; readonly port: number }) {
    this.#server = server;
    this.#target = target;
    this.#at = at;
    server.on('connection', (near) => this.#accept(near));
  }

  /** `at` is the listen address. Default: a free local port. */
  static async open(targetPort: number, at?: { readonly host: string; readonly port: number }): Promise<TcpProxy> {
    const place = at ?? { host: '127.0.0.1', port: await freePort() };
    const server = createServer({ pauseOnConnect: true }).listen(place);
    await once(server, 'listening');
    return new TcpProxy(server, targetPort, place);
  }

  get port(): number {
    return this.#at.port;
  }

  /**
   * Changes the state of the proxy. Bytes buffered while it was silent are delivered late when it opens, as on a real
   * network.
   */
  set(state: WireState): void {
    if (state === 'refused') this.#server.close();
    else if (this.#state === 'refused') this.#server.listen(this.#at);
    this.#state = state;
    for (const pair of this.#pairs) {
      if (state === 'refused') pair.near.destroy();
      else pass(pair, state);
    }
  }

  async close(): Promise<void> {
    for (const { near } of this.#pairs) near.destroy();
    this.#server.close();
    await once(this.#server, 'close');
  }

  #accept(near: Socket): void {
    if (this.#state === 'refused') {
      near.destroy(); // accepted just before the change
      return;
    }
    const far = connect(this.#target, '127.0.0.1');
    const pair = { near, far };
    this.#pairs.add(pair);
    for (const socket of [near, far]) {
      socket.setNoDelay(true);
      socket.on('error', () => {}); // the following close event closes the other side
      socket.on('close', () => {
        near.destroy();
        far.destroy();
        this.#pairs.delete(pair);
      });
    }
    pass(pair, this.#state);
  }
}

function pass({ near, far }: Pair, state: Exclude<WireState, 'refused'>): void {
  for (const socket of [near, far]) socket.unpipe().pause();
  if (state === 'open' || state === 'one-way') near.pipe(far);
  if (state === 'open' || state === 'downstream') far.pipe(near);
}
