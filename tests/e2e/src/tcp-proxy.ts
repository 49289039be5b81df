// A TCP proxy between two processes that can simulate network faults.

import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { Transform, type TransformCallback } from 'node:stream';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { freePort } from './server-process.js';

/**
 * The state of a proxy:
 *   - `open`: bytes pass.
 *   - `refused`: connections are closed, and new ones are refused.
 *   - `silent`: no bytes pass, as with an unplugged cable.
 *   - `unanswered`: bytes pass only to the target.
 *   - `unheard`: bytes pass only from the target.
 *   - `slow`: bytes are delayed by SLOW_MS.
 */
export type WireState = 'open' | 'refused' | 'silent' | 'unanswered' | 'unheard' | 'slow';

const SLOW_MS = 200;
/** The buffer limit of a slow proxy in each direction. Beyond it, the sender is blocked. */
const HELD_BYTES_MAX = 1024 * 1024;

interface Pair {
  readonly near: Socket;
  readonly far: Socket;
  readonly there: Delay;
  readonly back: Delay;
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
    const pair = { near, far, there: new Delay(), back: new Delay() };
    pair.there.pipe(far);
    pair.back.pipe(near);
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

/** Preserves byte order, even if the delay changes while bytes are buffered. */
class Delay extends Transform {
  delayMs = 0;
  #heldBytes = 0;
  #last: Promise<void> = Promise.resolve();

  override _transform(chunk: Buffer, _encoding: BufferEncoding, onTaken: TransformCallback): void {
    if (this.delayMs === 0 && this.#heldBytes === 0) {
      onTaken(null, chunk);
      return;
    }
    this.#heldBytes += chunk.length;
    const isOver = pause(systemClock, this.delayMs);
    this.#last = Promise.all([this.#last, isOver]).then(() => {
      this.#heldBytes -= chunk.length;
      this.push(chunk);
    });
    if (this.#heldBytes < HELD_BYTES_MAX) onTaken();
    else void this.#last.then(() => onTaken());
  }

  override _flush(onFlushed: TransformCallback): void {
    void this.#last.then(() => onFlushed());
  }
}

function pass({ near, far, there, back }: Pair, state: Exclude<WireState, 'refused'>): void {
  for (const socket of [near, far]) socket.unpipe().pause();
  for (const delay of [there, back]) delay.delayMs = state === 'slow' ? SLOW_MS : 0;
  if (state !== 'silent' && state !== 'unheard') near.pipe(there);
  if (state !== 'silent' && state !== 'unanswered') far.pipe(back);
}
