// Pauses the publishers that send faster than one peer receives.
//
// Invariants:
//   - While the link makes progress, the size of the unconfirmed frames stays near its send window. This also keeps
//     heartbeats from waiting long. They are queued behind the other frames, because a response must prove that the
//     peer has everything sent earlier.
//   - A message counts from its arrival, even if it is stored first. Otherwise all publishers would resume together,
//     and their messages would reach the link at once.
//   - Messages that wait for storage pause only publishers of such messages, so that slow storage delays no others.
//   - A peer that has stopped consuming pauses nobody.

import type { Clock } from '@robustmq/stdx/clock';
import { SendWindow } from '@robustmq/stdx/internal/send-window';
import {
  BackpressureGate,
  type BackpressureKind,
  NO_LIMITS,
  type PausablePublisher,
} from '../limits/backpressure-gate.js';
import { LARGE_BYTES } from '../protocol/frame-reader.js';

/**
 * - `moving`: the peer has recently consumed data or answered a heartbeat.
 * - `uncertain`: it has not, but this process may be unable to read its confirmations.
 * - `stopped`: it consumes nothing, so nobody is paused for it.
 */
export type LinkProgress = 'moving' | 'uncertain' | 'stopped';

/** Whether a message goes to the peer at once, or first waits for storage. */
export type Forwarding = 'at once' | 'after storage';

export class PeerBackpressure {
  readonly window = new SendWindow();
  readonly #clock: Clock;
  /** The limit that applies while the send window does not set a lower one. */
  readonly #bytesMax: number;
  /** The bytes that the peer has not confirmed. */
  readonly #sent: BackpressureGate;
  /** The unconfirmed bytes, plus the messages that will be sent once they are stored. */
  readonly #accepted: BackpressureGate;
  /** The number of messages above LARGE_BYTES that wait for storage. */
  #largeReservations = 0;
  #progress: LinkProgress = 'stopped';

  constructor(kind: BackpressureKind, bytesMax: number) {
    this.#clock = kind.clock;
    this.#bytesMax = bytesMax;
    this.#sent = new BackpressureGate(kind, { ...NO_LIMITS, bytesMax });
    this.#accepted = new BackpressureGate(kind, { ...NO_LIMITS, bytesMax });
  }

  /** Whether publishers are paused. Each may have sent one more message before that. */
  get isPausing(): boolean {
    return this.#sent.isAwaited || this.#accepted.isAwaited;
  }

  /** Whether a message whose payload was sent ahead may be waiting for storage or for the link. */
  get mayHoldLargeMessage(): boolean {
    return this.#largeReservations > 0 || (this.isPausing && this.window.isNarrow);
  }

  /** Whether the link is slow, and has at least a quarter of its send window in flight. */
  get isSaturated(): boolean {
    return this.window.isNarrow && this.#sent.bytes >= this.window.bytes / 4;
  }

  setProgress(progress: LinkProgress): void {
    if (progress === this.#progress) return;
    this.#progress = progress;
    this.#updateLimits();
    if (progress !== 'stopped') return;
    this.#sent.releaseAll();
    this.#accepted.releaseAll();
  }

  /** Counts bytes that were sent. */
  add(bytes: number): void {
    this.#sent.add(bytes, 0);
    this.#accepted.add(bytes, 0);
  }

  /** Stops counting bytes that add() has counted. */
  remove(bytes: number): void {
    this.#sent.remove(bytes, 0);
    this.#accepted.remove(bytes, 0);
  }

  /**
   * Counts a message that waits for storage. A large one counts only as LARGE_BYTES, because its payload is sent to the
   * peer ahead of it.
   */
  reserve(bytes: number): void {
    if (bytes > LARGE_BYTES) this.#largeReservations++;
    this.#accepted.add(Math.min(bytes, LARGE_BYTES), 0);
  }

  unreserve(bytes: number): void {
    if (bytes > LARGE_BYTES) this.#largeReservations--;
    this.#accepted.remove(Math.min(bytes, LARGE_BYTES), 0);
  }

  /** Adapts the window. `inFlightBytes` counts the confirmed data, and what was ahead of it at `sentMs`. */
  onConfirmed(inFlightBytes: number, sentMs: number): void {
    const { bytes } = this.window;
    this.window.onConfirmed(inFlightBytes, this.#clock.now() - sentMs);
    if (this.window.bytes !== bytes) this.#updateLimits();
  }

  /** Returns the backlog on which the publisher of a message waits, if it may have to. */
  backlogFor(forwarding: Forwarding): BackpressureGate | undefined {
    if (this.#progress === 'stopped') return undefined;
    return forwarding === 'at once' ? this.#sent : this.#accepted;
  }

  /** Pauses the publisher if the peer is lagging. Call it after counting the publisher's message. */
  holdIfBehind(publisher: PausablePublisher, forwarding: Forwarding): void {
    this.backlogFor(forwarding)?.holdIfFull(publisher);
  }

  #updateLimits(): void {
    const { bytes, isNarrow } = this.window;
    const sentBytesMax = this.#progress === 'moving' ? Math.min(bytes, this.#bytesMax) : this.#bytesMax;
    this.#sent.setBytesMax(sentBytesMax);
    // Only a slow link applies its window to messages that wait for storage. On a fast link, that would throttle the
    // appends.
    this.#accepted.setBytesMax(isNarrow ? sentBytesMax : this.#bytesMax);
  }
}
