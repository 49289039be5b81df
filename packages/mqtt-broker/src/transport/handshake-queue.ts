// Holds the sockets of a TLS listener until their handshake should start.
//
//   - A socket waits for its ClientHello. Node sizes the input buffer of a TLS connection by the first read: 64 KiB if
//     it reads from the socket, but only the size of the bytes that the socket has already buffered.
//   - While logins are queued, handshakes wait too, so that a client that gives up has cost almost nothing.
//   - A client that has waited for most of the connect timeout would probably give up during its login. It yields to
//     newer clients, because in strict order a long storm would serve only such clients.

import type { Duplex } from 'node:stream';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { LoginBackpressure } from '../limits/login-backpressure.js';
import { connectTimedOut } from '../limits/refused-connection-log.js';

/** Handshakes per event-loop iteration, so that connected clients are served in between. */
const BATCH = 8;
/** Under backpressure, a batch still starts at this interval: the queued logins may be those of another listener. */
const BACKPRESSURE_INTERVAL_MS = 250;
/** The share of the connect timeout after which a client yields. */
const YIELD_AFTER = 0.7;
const YIELDING_MS_MAX = 60_000;
/** Far more than a ClientHello with early data. */
const BUFFERED_BYTES_MAX = 128 * KiB;

const NOTHING = Buffer.alloc(0);

interface HandshakeQueueDeps<Socket> {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly backpressure: LoginBackpressure | undefined;
  readonly startHandshake: (socket: Socket) => void;
  readonly onRefused: (socket: Socket, why: string) => void;
}

/** Its length is bounded by the listener's limit of open sockets. */
export class HandshakeQueue<Socket extends Duplex> {
  readonly #deps: HandshakeQueueDeps<Socket>;
  /** The functions that start the waiting handshakes, oldest first. */
  readonly #waiting = new Set<() => void>();
  readonly #yielding = new Set<() => void>();
  #isScheduled = false;

  constructor(deps: HandshakeQueueDeps<Socket>) {
    this.#deps = deps;
  }

  add(socket: Socket): void {
    const { clock, timeoutMs, startHandshake, onRefused } = this.#deps;
    let hello: Buffer = NOTHING;
    let timer: Timer = clock.setTimer(timeoutMs, () => refuse(connectTimedOut('its TLS handshake')));
    // The bytes are read instead of left in the socket, which would not report its end behind them.
    const onReadable = (): void => {
      const chunk: Buffer | null = socket.read();
      if (chunk === null) return;
      if (hello === NOTHING) enqueue();
      hello = hello === NOTHING ? chunk : Buffer.concat([hello, chunk]);
      if (hello.length > BUFFERED_BYTES_MAX) start(); // the TLS server rejects it with the reason
    };
    const enqueue = (): void => {
      timer.cancel();
      timer = clock.setTimer(timeoutMs * YIELD_AFTER, yieldToNewer);
      this.#waiting.add(start);
      this.#schedule();
    };
    const yieldToNewer = (): void => {
      timer = clock.setTimer(YIELDING_MS_MAX, () =>
        refuse('a client was turned away before its TLS handshake: too many logins are queued. It can connect again'),
      );
      this.#waiting.delete(start);
      this.#yielding.add(start);
    };
    const start = (): void => {
      remove();
      if (socket.destroyed) return;
      socket.unshift(hello);
      startHandshake(socket);
    };
    const refuse = (why: string): void => {
      onRefused(socket, why);
      drop();
    };
    const drop = (): void => {
      remove();
      socket.destroy();
    };
    const remove = (): void => {
      timer.cancel();
      this.#waiting.delete(start);
      this.#yielding.delete(start);
      socket.off('readable', onReadable).off('end', drop).off('close', drop);
    };
    socket.on('error', ignoreError).on('readable', onReadable).on('end', drop).on('close', drop);
    if (socket.readableLength > 0) onReadable(); // it followed a PROXY header
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size + this.#yielding.size === 0) return;
    this.#isScheduled = true;
    const { clock, backpressure } = this.#deps;
    if (!backpressure?.isOn) {
      clock.setImmediate(this.#startBatch);
      return;
    }
    const resume = (): void => {
      timer.cancel();
      unwatch();
      clock.setImmediate(this.#startBatch);
    };
    const timer = clock.setTimer(BACKPRESSURE_INTERVAL_MS, resume);
    const unwatch = backpressure.watch(resume);
  }

  readonly #startBatch = (): void => {
    for (let started = 0; started < BATCH; started++) {
      const [start] = this.#waiting.size > 0 ? this.#waiting : this.#yielding;
      start?.();
    }
    this.#isScheduled = false;
    this.#schedule();
  };
}

/** A `close` event follows every error. A closure would keep the first bytes for the life of the connection. */
export function ignoreError(): void {}
