import type { ClientTransport, TransportReceiver } from '../transport/transport.js';
import { LEFT_STEP_BYTES, UNREAD_BYTES_MAX } from './flow.js';
import type { Link } from './link.js';
import { FrameKind } from './link-frames.js';

/** A client whose socket this listener process holds: passes on what comes for it and from it. */
export class HeldClient implements TransportReceiver {
  readonly #transport: ClientTransport;
  readonly #link: Link;
  readonly #number: number;
  readonly #onGone: (number: number) => void;
  /** Bytes from the client that the server has not taken yet. */
  #unread = 0;
  #gathered: Buffer[] = [];
  /** Bytes for the client that were not reported to have left. */
  #unreported = 0;
  /** `behind`: the kernel has not taken all bytes, and this client waits until it has. */
  #state: 'keeps up' | 'behind' = 'keeps up';
  #isPaused = false;
  /** Whether all clients are paused, because the server does not read. */
  #isHeld = false;

  constructor(
    transport: ClientTransport,
    deps: { readonly link: Link; readonly number: number; readonly onGone: (number: number) => void },
  ) {
    this.#transport = transport;
    this.#link = deps.link;
    this.#number = deps.number;
    this.#onGone = deps.onGone;
  }

  /** Called for a frame of the server. The bytes leave with flush(): a client gets all of a turn in one write. */
  write(bytes: Buffer): void {
    this.#gathered.push(bytes);
  }

  flush(): void {
    const gathered = this.#gathered;
    const [first] = gathered;
    if (first === undefined) return;
    this.#gathered = [];
    if (gathered.length === 1) this.#transport.write(first);
    else this.#transport.writeAll(gathered);
    for (const { length } of gathered) this.#unreported += length;
    if (this.#unreported >= LEFT_STEP_BYTES && this.#state === 'keeps up') this.#report();
  }

  /** Called for a frame of the server that has no bytes. Each of them flushes. */
  onOrder(kind: FrameKind, value: number): void {
    this.flush();
    const transport = this.#transport;
    if (kind === FrameKind.taken) {
      this.#unread -= value;
      this.#readOrPause();
    } else if (kind === FrameKind.ended) transport.end();
    else if (kind === FrameKind.closed) transport.destroy();
    else if (kind === FrameKind.admitted)
      transport.admitted?.({ keepAliveSeconds: value & 0xffff, probeSeconds: value >>> 16 });
    else if (kind === FrameKind.leave && transport.leave !== undefined) transport.leave();
    else if (kind === FrameKind.leave) transport.end();
  }

  /** Stops reading while the server does not read, and goes on when it does. */
  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#readOrPause();
  }

  /** Reports a part of what has left to a client that is behind: the server sees whether the client reads. */
  reportProgress(): void {
    if (this.#state === 'behind') this.#reportLeft(this.#transport.unsentBytes);
  }

  onBytes(chunk: Buffer): void {
    this.#link.sendBytes(this.#number, chunk);
    this.#unread += chunk.length;
    if (this.#unread > UNREAD_BYTES_MAX) this.#readOrPause();
  }

  onGathering(bytes: number): void {
    this.#link.sendValue(FrameKind.gathered, this.#number, bytes);
  }

  onFrame(): void {
    this.#link.sendValue(FrameKind.counted, this.#number, 0);
  }

  onDrain(): void {
    if (this.#transport.pendingBytes > 0) {
      this.#transport.reportDrain?.(); // more has come meanwhile, perhaps too little for the transport to say so itself
      return;
    }
    this.#state = 'keeps up';
    this.#reportLeft(0);
  }

  onEnd(cause?: string): void {
    this.#link.sendBody(FrameKind.ended, this.#number, cause ?? '');
  }

  onClose(cause: string): void {
    this.#link.sendBody(FrameKind.closed, this.#number, cause);
    this.#onGone(this.#number);
  }

  #report(): void {
    if (this.#transport.pendingBytes === 0) this.#reportLeft(0);
    else {
      this.#state = 'behind';
      this.#transport.reportDrain?.();
    }
  }

  #reportLeft(unsentBytes: number): void {
    const left = this.#unreported - unsentBytes;
    if (left <= 0) return;
    this.#unreported -= left;
    this.#link.sendValue(FrameKind.taken, this.#number, left);
  }

  #readOrPause(): void {
    // Half of it lies above what the server takes before it reports.
    const isPaused = this.#isHeld || this.#unread > (this.#isPaused ? UNREAD_BYTES_MAX / 2 : UNREAD_BYTES_MAX);
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#transport.pause();
    else this.#transport.resume();
  }
}
