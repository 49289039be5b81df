// A microcontroller can need most of a minute to verify a certificate. A pending handshake holds tens of KiB, so only a
// limited number may outlast the connect timeout.

import type { Duplex } from 'node:stream';
import type { Clock } from '@robustmq/stdx/clock';
import { CONNECTION_OPTIONS } from '../../limits/option-tables.js';

const HANDSHAKE_MS = 60_000;
export const SLOW_HANDSHAKES_MAX = 1024;

/** Returns the time for a handshake after its ClientHello. An operator who has lowered the connect timeout keeps it. */
export const handshakeTimeoutMs = (connectTimeoutMs: number): number =>
  connectTimeoutMs < CONNECTION_OPTIONS.connectTimeoutMs.standard
    ? connectTimeoutMs
    : Math.max(connectTimeoutMs, HANDSHAKE_MS);

interface SlowHandshakesDeps<Socket> {
  readonly clock: Clock;
  /** The connect timeout. */
  readonly timeoutMs: number;
  readonly onRefused: (socket: Socket, why: string) => void;
}

export class SlowHandshakes<Socket extends Duplex> {
  readonly #deps: SlowHandshakesDeps<Socket>;
  readonly #finishers = new Map<Socket, () => void>();
  /** Oldest first. */
  readonly #slow = new Set<Socket>();

  constructor(deps: SlowHandshakesDeps<Socket>) {
    this.#deps = deps;
  }

  onStarted(socket: Socket): void {
    const timer = this.#deps.clock.setTimer(this.#deps.timeoutMs, () => this.#onSlow(socket));
    const finish = (): void => {
      timer.cancel();
      socket.off('close', finish);
      this.#finishers.delete(socket);
      this.#slow.delete(socket);
    };
    this.#finishers.set(socket, finish);
    socket.on('close', finish);
  }

  onFinished(socket: Socket): void {
    this.#finishers.get(socket)?.();
  }

  /** Closes the oldest, so that stalled handshakes cannot keep slow devices out. */
  #onSlow(socket: Socket): void {
    const [oldest = socket] = this.#slow.add(socket);
    if (this.#slow.size <= SLOW_HANDSHAKES_MAX) return;
    this.onFinished(oldest);
    this.#deps.onRefused(
      oldest,
      `a client was closed: more than ${SLOW_HANDSHAKES_MAX} TLS handshakes are slow. It can connect again`,
    );
    oldest.destroy();
  }
}
