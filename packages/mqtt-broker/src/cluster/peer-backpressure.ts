// Pauses the publishers that send faster than one peer receives.
//
// Invariants:
//   - While the link makes progress, the size of the unconfirmed frames stays near its send window. This also keeps
//     heartbeats from waiting long. They are queued behind the other frames, because a response must prove that the
//     peer has everything sent earlier.
//   - A message counts towards the peer's backlog as soon as this broker receives it, even if it is stored first.
//     Otherwise all publishers would resume together, and their messages would reach the link at once.
//   - Messages that wait for storage pause only publishers of such messages, so that slow storage delays no others.
//   - A peer that has stopped consuming pauses nobody.
//
// A send window is "narrow" if it has shrunk below its initial size (send-window.ts), as on a slow link.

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
 * - `uncertain`: it has not, but on this transport, pending writes may delay the reading of its confirmations.
 *   Publishers are paused only at the fixed limit, not at the send window.
 * - `stopped`: it consumes nothing, so nobody is paused for it.
 */
export type LinkProgress = 'moving' | 'uncertain' | 'stopped';

/** Whether a message goes to the peer at once, or first waits for storage. */
export type Forwarding = 'at once' | 'after storage';

/** The message count to pass to a gate: these gates limit only bytes. */
const NO_MESSAGES = 0;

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

  /** `shared` holds the clock and the settings that the backlogs of all peers have in common. */
  constructor(shared: BackpressureKind, bytesMax: number) {
    this.#clock = shared.clock;
    this.#bytesMax = bytesMax;
    this.#sent = new BackpressureGate(shared, { ...NO_LIMITS, bytesMax });
    this.#accepted = new BackpressureGate(shared, { ...NO_LIMITS, bytesMax });
  }

  /** Whether a publisher is paused on (awaits) either gate. Each may have sent one more message before that. */
  get isPausing(): boolean {
    return this.#sent.isAwaited || this.#accepted.isAwaited;
  }

  /**
   * Whether a large message may still be on its way to the link: it waits for storage, or its publisher may be one of
   * those that a slow link has paused. The payload of such a message is sent to the peer in advance, and the peer must
   * keep it until the message follows.
   */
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
    this.#sent.add(bytes, NO_MESSAGES);
    this.#accepted.add(bytes, NO_MESSAGES);
  }

  /** Stops counting bytes that add() has counted. */
  remove(bytes: number): void {
    this.#sent.remove(bytes, NO_MESSAGES);
    this.#accepted.remove(bytes, NO_MESSAGES);
  }

  /**
   * Counts a message that waits for storage. A large one counts only as LARGE_BYTES, because its payload is sent to the
   * peer ahead of it.
   */
  reserve(bytes: number): void {
    if (bytes > LARGE_BYTES) this.#largeReservations++;
    this.#accepted.add(Math.min(bytes, LARGE_BYTES), NO_MESSAGES);
  }

  unreserve(bytes: number): void {
    if (bytes > LARGE_BYTES) this.#largeReservations--;
    this.#accepted.remove(Math.min(bytes, LARGE_BYTES), NO_MESSAGES);
  }

  /**
   * Adapts the window to the rate of the link. The peer has just confirmed data that was sent at `sentMs`.
   * `inFlightBytes` is what was unconfirmed at that time, including that data.
   */
  onConfirmed(inFlightBytes: number, sentMs: number): void {
    const { bytes } = this.window;
    this.window.onConfirmed(inFlightBytes, this.#clock.now() - sentMs);
    if (this.window.bytes !== bytes) this.#updateLimits();
  }

  /**
   * Returns the gate that pauses the publishers of such messages when it is full, or undefined if the peer has stopped.
   */
  backlogFor(forwarding: Forwarding): BackpressureGate | undefined {
    if (this.#progress === 'stopped') return undefined;
    return forwarding === 'at once' ? this.#sent : this.#accepted;
  }

  /** Pauses (holds) the publisher if the peer is lagging. Call it after counting the publisher's message. */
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
