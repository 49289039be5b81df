// A client whose socket is held by a listener process, as the server sees it.
//
//   - What is written counts as taken until a client has more under way than it may: then it is behind, as a socket is
//     that the kernel takes nothing more from, and it has drained when the listener process says so.
//   - While it is paused, what was under way waits here. That is bounded: the listener process reads no further than
//     the server reports that it has taken.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { ClientTransport, Liveness, PeerAddress, TransportReceiver } from '../transport/transport.js';
import { ALL_CLIENTS_BYTES_MAX, CLIENT_BYTES_MAX, LEFT_STEP_BYTES, READ_STEP_BYTES } from './flow.js';
import type { Link } from './link.js';
import { FrameKind } from './link-frames.js';

/** The link with the bytes that are under way to all its clients. */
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
  /** Bytes that were handed on, and not reported yet. */
  #taken = 0;
  /** What came while the receiver had paused; undefined while it reads. */
  #waiting: Buffer[] | undefined;
  #isResuming = false;
  /** The client sends nothing more; the receiver hears it behind what waits. */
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
    queueMicrotask(() => this.#handOn()); // not within the call of the receiver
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

  // Called for the frames of the listener process.

  onBytes(bytes: Buffer): void {
    if (this.#waiting !== undefined)
      this.#waiting.push(Buffer.from(bytes)); // a copy, for a view holds all that came with it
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

  /** The connection is gone, or the process that held it. */
  onClose(cause: string): void {
    this.#counted.underWay -= this.#underWay;
    this.#underWay = 0;
    const receiver = this.#receiver;
    for (const bytes of this.#waiting ?? []) receiver?.onBytes(bytes); // it may end with a DISCONNECT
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
    if (!this.#isResuming || waiting === undefined) return; // it has paused again, or closed
    this.#isResuming = false;
    this.#waiting = undefined;
    for (let next = 0; next < waiting.length; next++) {
      this.#take(at(waiting, next));
      if (this.#waiting === undefined) continue;
      this.#waiting = waiting.slice(next + 1); // it has paused again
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
