// Applies backpressure to publishers on a peer that fill the queue of a local subscriber.
//
// The subscriber's broker decides which publishers to pause, as it does for local publishers
// (backlog.ts), and asks the peer to stop reading from them. The queue has headroom for messages that
// are already in flight (subscriber-queue.ts).

import type { Clock } from '@robustmq/stdx/clock';
import type { BackpressureGate, PausablePublisher } from '../limits/backpressure-gate.js';
import { FrameType } from './inter-broker-wire-format.js';

/**
 * Maximum number of publishers whose earlier pauses are tracked. A publisher that is no longer tracked can be paused
 * for the maximum time again.
 */
const REMEMBERED_MAX = 10_000;
/**
 * If a publisher keeps sending, the pause request is repeated at most this often. The first request may have had no
 * effect, because the publisher reconnected or had pending acknowledgements.
 */
const PAUSE_REPEAT_MS = 20;

/** Represents the publishers of one peer to the local subscriber queues. */
export class RemoteBackpressure {
  readonly #clock: Clock;
  readonly #send: (type: number, content: Uint8Array) => void;
  readonly #publishers = new Map<string, RemotePublisher>();

  constructor(clock: Clock, send: (type: number, content: Uint8Array) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  of(clientId: string): PausablePublisher {
    const known = this.#publishers.get(clientId);
    if (known !== undefined) return known;
    if (this.#publishers.size >= REMEMBERED_MAX)
      for (const [oldest, { isWaiting }] of this.#publishers) if (!isWaiting) this.#publishers.delete(oldest);
    const publisher = new RemotePublisher(this.#clock, (type) => this.#send(type, Buffer.from(clientId)));
    if (this.#publishers.size < REMEMBERED_MAX) this.#publishers.set(clientId, publisher);
    return publisher;
  }
}

class RemotePublisher implements PausablePublisher {
  readonly #clock: Clock;
  readonly #send: (type: number) => void;
  readonly #waitsFor = new Set<BackpressureGate>();
  #notifiedMs = 0;
  /**
   * Always false. The publisher's broker tracks pending acknowledgements, and does not pause a publisher that has any.
   */
  readonly owesAcks = false;

  constructor(clock: Clock, send: (type: number) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  get isWaiting(): boolean {
    return this.#waitsFor.size > 0;
  }

  holdReading(backlog: BackpressureGate): void {
    if (!this.isWaiting) this.#notify();
    this.#waitsFor.add(backlog);
  }

  sendsOn(): void {
    if (this.#clock.now() - this.#notifiedMs >= PAUSE_REPEAT_MS) this.#notify();
  }

  releaseReading(backlog: BackpressureGate): void {
    if (this.#waitsFor.delete(backlog) && !this.isWaiting) this.#send(FrameType.goOn);
  }

  #notify(): void {
    this.#notifiedMs = this.#clock.now();
    this.#send(FrameType.wait);
  }
}
