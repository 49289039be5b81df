// The server-side transport of a client whose socket is in a listener process.
//
//   - Writes count as accepted until the client exceeds its in-flight limit. The transport then signals backpressure,
//     like a socket with a full kernel buffer, until the listener process reports that it has drained.
//   - While the transport is paused, incoming bytes are queued here. The queue is bounded, because the listener process
//     reads only a fixed amount beyond the bytes that the server has reported as consumed.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { ClientTransport, Liveness, PeerAddress, TransportReceiver } from '../transport/transport.js';
import { ALL_CLIENTS_BYTES_MAX, CLIENT_BYTES_MAX, LEFT_STEP_BYTES, READ_STEP_BYTES } from './flow-control-limits.js';
import type { Link } from './ipc-channel.js';
import { FrameKind } from './ipc-frames.js';

/** A link and the total bytes in flight to its clients. */
export interface CountedLink {
  readonly link: Link;
  underWay: number;
}

export class LinkedTransport implements ClientTransport {
  readonly kind: ClientTransport['kind'];
  readonly peer: PeerAddress;
  readonly #counted: CountedLink;
  readonly #number: number;
  #receiver: TransportReceiver | undefined;
  #underWay = 0;
  #isBehind = false;
  /** Bytes delivered to the receiver but not yet reported. */
  #taken = 0;
  /** Bytes queued while the receiver is paused. Undefined if it is not paused. */
  #waiting: Buffer[] | undefined;
  #isResuming = false;
  /** Set when the client has half-closed. The receiver is notified after the queued bytes. */
  #end: { readonly cause: string | undefined } | undefined;

  constructor(counted: CountedLink, number: number, who: Pick<ClientTransport, 'kind' | 'peer'>) {
    this.#counted = counted;
    this.#number = number;
    this.kind = who.kind;
    this.peer = who.peer;
  }

  get pendingBytes(): number {
    return this.#isBehind ? this.#underWay : 0;
  }

  get unsentBytes(): number {
    return this.#underWay;
  }

  open(receiver: TransportReceiver): void {
    assert(this.#receiver === undefined, 'a transport is opened once');
    this.#receiver = receiver;
  }

  write(bytes: Buffer): void {
    const { link } = this.#counted;
    link.sendBytes(this.#number, bytes);
    this.#underWay += bytes.length;
    this.#counted.underWay += bytes.length;
    if (this.#underWay <= LEFT_STEP_BYTES) return;
    this.#isBehind ||= this.#underWay > CLIENT_BYTES_MAX || this.#counted.underWay > ALL_CLIENTS_BYTES_MAX;
  }

  writeAll(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.write(chunk);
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
    this.#waiting ??= [];
  }

  resume(): void {
    if (this.#waiting === undefined || this.#isResuming) return;
    this.#isResuming = true;
    queueMicrotask(() => this.#handOn()); // avoids re-entering the receiver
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
    if (this.#waiting !== undefined)
      this.#waiting.push(Buffer.from(bytes)); // copied, because a view would retain the whole chunk
    else this.#take(bytes);
  }

  onValue(kind: FrameKind, value: number): void {
    if (kind === FrameKind.counted) this.#receiver?.onFrame?.();
    else if (kind === FrameKind.gathered) this.#receiver?.onGathering?.(value);
    else if (kind === FrameKind.taken) this.#onLeft(value);
  }

  onEnd(cause: string | undefined): void {
    this.#end = { cause };
    if (this.#waiting === undefined || this.#waiting.length === 0) this.#sayEnd();
  }

  /** Called when the connection closes or its listener process exits. */
  onClose(cause: string): void {
    this.#counted.underWay -= this.#underWay;
    this.#underWay = 0;
    const receiver = this.#receiver;
    for (const bytes of this.#waiting ?? []) receiver?.onBytes(bytes); // may end with a DISCONNECT
    this.#waiting = undefined;
    this.#receiver = undefined;
    receiver?.onClose(cause);
  }

  #onLeft(bytes: number): void {
    this.#underWay -= bytes;
    this.#counted.underWay -= bytes;
    assert(this.#underWay >= 0, 'no more leaves than was written');
    if (!this.#isBehind || this.#underWay >= LEFT_STEP_BYTES) return;
    this.#isBehind = false;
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

  #handOn(): void {
    const waiting = this.#waiting;
    if (!this.#isResuming || waiting === undefined) return; // paused again, or closed
    this.#isResuming = false;
    this.#waiting = undefined;
    for (let next = 0; next < waiting.length; next++) {
      this.#take(at(waiting, next));
      if (this.#waiting === undefined) continue;
      this.#waiting = waiting.slice(next + 1); // paused again
      return;
    }
    this.#sayEnd();
  }

  #sayEnd(): void {
    const end = this.#end;
    this.#end = undefined;
    if (end !== undefined) this.#receiver?.onEnd(end.cause);
  }
}
