// The server-side transport of a client whose socket is in a listener process.
//
//   - Writes count as accepted until the client exceeds its in-flight limit. The transport then signals backpressure,
//     like a socket with a full kernel buffer, until the listener process reports that it has drained.
//   - While the transport is paused, incoming bytes are queued here. The queue is bounded, because the listener process
//     reads only a fixed amount beyond the bytes that the server has reported as consumed.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { ClientTransport, Liveness, PeerAddress, TransportReceiver } from '../transport/transport.js';
import { ALL_CLIENTS_BYTES_MAX, CLIENT_BYTES_MAX, READ_STEP_BYTES, SENT_STEP_BYTES } from './flow-control-limits.js';
import type { IpcChannel } from './ipc-channel.js';
import { FrameKind } from './ipc-frames.js';

/** A link and the total bytes in flight to its clients. */
export interface CountedChannel {
  readonly link: IpcChannel;
  inFlight: number;
  /** See ClientTransport. Default: at once. */
  readonly onceRead?: (done: () => void) => void;
}

export class IpcTransport implements ClientTransport {
  readonly kind: ClientTransport['kind'];
  readonly peer: PeerAddress;
  readonly #counted: CountedChannel;
  readonly #number: number;
  #receiver: TransportReceiver | undefined;
  #inFlight = 0;
  #isBackpressured = false;
  /** Bytes delivered to the receiver but not yet reported. */
  #taken = 0;
  /** Bytes queued while the receiver is paused. Undefined if it is not paused. */
  #queued: Buffer[] | undefined;
  #isResuming = false;
  /** Set when the client has half-closed. The receiver is notified after the queued bytes. */
  #end: { readonly cause: string | undefined } | undefined;

  constructor(counted: CountedChannel, number: number, who: Pick<ClientTransport, 'kind' | 'peer'>) {
    this.#counted = counted;
    this.#number = number;
    this.kind = who.kind;
    this.peer = who.peer;
  }

  get pendingBytes(): number {
    return this.#isBackpressured ? this.#inFlight : 0;
  }

  get unsentBytes(): number {
    return this.#inFlight;
  }

  open(receiver: TransportReceiver): void {
    assert(this.#receiver === undefined, 'a transport must be opened only once');
    this.#receiver = receiver;
  }

  write(bytes: Buffer): void {
    const { link } = this.#counted;
    link.sendBytes(this.#number, bytes);
    this.#inFlight += bytes.length;
    this.#counted.inFlight += bytes.length;
    if (this.#inFlight <= SENT_STEP_BYTES) return;
    this.#isBackpressured ||= this.#inFlight > CLIENT_BYTES_MAX || this.#counted.inFlight > ALL_CLIENTS_BYTES_MAX;
  }

  writeAll(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.write(chunk);
  }

  /** The listener process reports whole steps only, so a smaller backlog might never drain. */
  reportDrain(): void {
    if (this.#inFlight > SENT_STEP_BYTES) this.#isBackpressured = true;
  }

  admitted({ keepAliveSeconds, probeSeconds }: Liveness): void {
    if (this.kind === 'ws' || this.kind === 'wss' || probeSeconds > 0)
      this.#counted.link.sendValue(FrameKind.admitted, this.#number, (probeSeconds << 16) | keepAliveSeconds);
  }

  endRecord(): void {
    this.#send(FrameKind.flush);
  }

  pause(): void {
    this.#isResuming = false;
    this.#queued ??= [];
  }

  resume(): void {
    if (this.#queued === undefined || this.#isResuming) return;
    this.#isResuming = true;
    queueMicrotask(() => this.#deliverQueued()); // avoids re-entering the receiver
  }

  onceRead(done: () => void): void {
    if (this.#counted.onceRead === undefined) done();
    else this.#counted.onceRead(done);
  }

  end(): void {
    this.#counted.link.sendBody(FrameKind.ended, this.#number, '');
  }

  leave(): void {
    this.#send(FrameKind.leave);
  }

  destroy(): void {
    this.#counted.link.sendBody(FrameKind.closed, this.#number, '');
  }

  #send(kind: FrameKind): void {
    this.#counted.link.sendValue(kind, this.#number, 0);
  }

  // Handles a `bytes` frame from the listener process.

  onBytes(bytes: Buffer): void {
    if (this.#queued !== undefined)
      this.#queued.push(Buffer.from(bytes)); // copied, because a view would retain the whole chunk
    else this.#take(bytes);
  }

  onValue(kind: FrameKind, value: number): void {
    if (kind === FrameKind.counted) this.#receiver?.onFrame?.();
    else if (kind === FrameKind.gathered) this.#receiver?.onGathering?.(value);
    else if (kind === FrameKind.taken) this.#onSent(value);
    else if (kind === FrameKind.leave) this.#receiver?.onWriteFailed?.();
  }

  onEnd(cause: string | undefined): void {
    this.#end = { cause };
    if (this.#queued === undefined || this.#queued.length === 0) this.#notifyEnd();
  }

  /** Called when the connection closes or its listener process exits. */
  onClose(cause: string, by?: 'broker'): void {
    this.#counted.inFlight -= this.#inFlight;
    this.#inFlight = 0;
    const receiver = this.#receiver;
    for (const bytes of this.#queued ?? []) receiver?.onBytes(bytes); // may end with a DISCONNECT
    this.#queued = undefined;
    this.#receiver = undefined;
    receiver?.onClose(cause, by);
  }

  #onSent(bytes: number): void {
    this.#inFlight -= bytes;
    this.#counted.inFlight -= bytes;
    assert(this.#inFlight >= 0, 'in-flight bytes must not be negative');
    if (!this.#isBackpressured || this.#inFlight >= SENT_STEP_BYTES) return;
    this.#isBackpressured = false;
    this.#receiver?.onDrain();
  }

  #take(bytes: Buffer): void {
    this.#taken += bytes.length;
    if (this.#taken >= READ_STEP_BYTES) {
      this.#counted.link.sendValue(FrameKind.taken, this.#number, this.#taken);
      this.#taken = 0;
    }
    this.#receiver?.onBytes(bytes);
  }

  #deliverQueued(): void {
    const waiting = this.#queued;
    if (!this.#isResuming || waiting === undefined) return; // paused again, or closed
    this.#isResuming = false;
    this.#queued = undefined;
    for (let next = 0; next < waiting.length; next++) {
      this.#take(at(waiting, next));
      if (this.#queued === undefined) continue;
      this.#queued = waiting.slice(next + 1); // paused again
      return;
    }
    this.#notifyEnd();
  }

  #notifyEnd(): void {
    const end = this.#end;
    this.#end = undefined;
    if (end !== undefined) this.#receiver?.onEnd(end.cause);
  }
}
