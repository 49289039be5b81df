// Limits the unacknowledged bytes sent to one client, based on the client's ack rate.
//
// Kernels and proxies buffer megabytes, and a PINGRESP cannot overtake buffered data. Only acks show what the client
// has received. So the pacer measures ack latency and adjusts the limit to keep that latency near a target well below
// the keep alive.
//
//   - One message is always admitted, whatever its size.
//   - The limit at most doubles per round trip, because a rate-limited link passes an initial burst faster than its
//     sustained rate.
//   - A client that batches its acks looks at first like a client on a slow link. If it stays silent for longer than
//     even the slowest link would need, the link cannot be the cause. The limit is then lifted for this connection, and
//     only the message count in send-window.ts applies.
//   - A very long round trip or an early outage also lifts the limit. The connection may then close with most of its
//     data unacknowledged. In that case, the session's next connection waits a full keep alive before it lifts the
//     limit.
//   - A client that acks on a timer is never silent long enough to lift the limit this way. Its acks arrive together,
//     whereas a slow link spreads them out. The pacer probes with a larger limit, and lifts the limit if the acks
//     arrive together again.
//   - The clock is read at most three times per round trip. After the first few samples it is not read while little
//     data is in flight.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';

/**
 * The rate (10 kbit/s) and round trip of the slowest supported link. An even slower link looks like a client that
 * withholds its acks.
 */
const SLOWEST_BYTES_PER_MS = 1.25;
const SLOWEST_ROUND_TRIP_MS = 1500;
/**
 * The silence timeout after expedite(). It is shorter than the one second for which a full queue pauses publishers
 * (limits/backpressure-gate.ts), so the limit can be lifted before the publishers resume.
 */
const EXPEDITED_MS = 600;
const INITIAL_BYTES_MAX = 32 * KiB;
/** Client libraries commonly wait ten seconds for a response, whatever their keep alive. */
const PREFERRED_TARGET_MS = 5000;
const TARGET_MS_MIN = 1000;
/** The limit moves between these two multiples of the bytes that the link can carry in the target time. */
const SHRINK_TO = 0.75;
const GROW_TO = 1.25;
/**
 * This many initial samples are taken even if little data is in flight. They detect a client that batches its acks
 * before that client has a backlog.
 */
const EARLY_SAMPLES = 8;
/** Acks count as batched if the second half of a sample takes less than this fraction of the sample's duration. */
const BATCHED_SHARE = 0.1;
const PROBE_FACTOR_MAX = 4;
/** If the link turns out to be slow, a probe lasts this fraction of the keep alive. */
const PROBE_SHARE = 0.4;
/**
 * The maximum size of a TLS record. A client reads a record as a whole, so acks for this many bytes can arrive together
 * even on a slow link.
 */
const RECORD_BYTES = 16 * KiB;

export interface SendPaceOptions {
  readonly clock: Clock;
  /** Must be positive. */
  readonly keepAliveMs: number;
  /** Bytes sent and time elapsed on the connection before the first paced message. */
  readonly earlier: { readonly bytes: number; readonly ms: number };
  /** The `staysSlow` of the session's previous connection. */
  readonly isKnownSlow: boolean;
  /** Called when the limit is lifted. */
  readonly onLifted: () => void;
}

/** A latency measurement. It ends when the client has acknowledged up to position `end`. */
interface Sample {
  readonly startMs: number;
  readonly bytes: number;
  readonly end: number;
  /** Whether the limit deferred a message. The limit is raised only in that case. */
  readonly isLimited: boolean;
  /**
   * Set by the ack that reaches half of `bytes`: the arrival time of that ack, and the bytes that were still
   * unacknowledged.
   */
  half?: { readonly atMs: number; readonly restBytes: number };
}

/** The number of values that a packet id can take. */
const PACKET_IDS = 0x1_0000;

export class InflightByteLimiter {
  readonly #options: SendPaceOptions;
  readonly #initialBytes: number;
  readonly #targetMsMax: number;
  #targetMs: number;
  #limit: number;
  /** Positions in the stream of paced bytes. An ack proves that all earlier bytes have arrived. */
  #sent = 0;
  #acknowledged = 0;
  /** The packets between these positions, in order. Each is one number, to save memory: bytes * PACKET_IDS + id. */
  readonly #packets = new BoundedQueue<number>(PACKET_IDS);
  #firstBytes = 0;
  #sample: Sample | undefined;
  /** Consecutive samples above the target. */
  #lateSamples = 0;
  /** Number of consecutive samples that took longer than even the slowest link would need. */
  #unexplainedSamples = 0;
  #earlySamples = EARLY_SAMPLES;
  /**
   * The arrival pattern of the last delayed acks. `withheld` means that the acks were batched and arrived later than
   * they would on the slowest link. Once the pattern is `spread`, it never changes, because a retransmission on a slow
   * link would look like a batch.
   */
  #pattern: 'unknown' | 'batched' | 'withheld' | 'spread' = 'unknown';
  #isMeasured: boolean;
  #isBlocked = false;
  #isExpedited = false;
  #silence: Timer | undefined;

  constructor(options: SendPaceOptions) {
    this.#options = options;
    this.#isMeasured = options.isKnownSlow;
    this.#targetMsMax = Math.max(TARGET_MS_MIN, options.keepAliveMs / 4);
    this.#targetMs = Math.min(PREFERRED_TARGET_MS, this.#targetMsMax);
    this.#initialBytes = Math.min(INITIAL_BYTES_MAX, this.#targetMsMax * SLOWEST_BYTES_PER_MS);
    this.#limit = this.#initialBytes;
  }

  /** True between the first message and the second. */
  get hasSentOne(): boolean {
    return this.#sent > 0 && this.#sent === this.#firstBytes;
  }

  /**
   * Whether the session's next connection should start as slow. After the limit was lifted, this is true if the client
   * has acknowledged some of the bytes sent, but less than half.
   */
  get staysSlow(): boolean {
    if (this.#limit !== Number.POSITIVE_INFINITY) return this.#options.isKnownSlow;
    return this.#acknowledged > 0 && 2 * this.#acknowledged < this.#sent;
  }

  /** Returns whether a message of this size may be sent now. If not, retry after acknowledged() or `onLifted`. */
  admits(bytes: number): boolean {
    const inflight = this.#sent - this.#acknowledged;
    this.#isBlocked = inflight > 0 && inflight + bytes > this.#limit;
    if (!this.#isBlocked) return true;
    if (this.#sample?.isLimited !== true) this.#startSample();
    if (this.#silence === undefined) this.#watchSilence();
    return false;
  }

  sent(packetId: number, bytes: number): void {
    if (this.#sent === 0) this.#firstBytes = bytes;
    this.#sent += bytes;
    if (this.#packets.isFull) this.#advance(1); // ids have been reused, so handshakes have ended without these acks
    this.#packets.push(bytes * PACKET_IDS + packetId);
    if (this.#sample !== undefined) return;
    if (this.#earlySamples > 0 || this.#sent - this.#acknowledged > this.#initialBytes) this.#startSample();
  }

  /** Handles PUBACK or PUBREC. */
  acknowledged(packetId: number): void {
    const count = this.#packetsUpTo(packetId);
    if (count === 0) return;
    this.#advance(count);
    const end = this.#acknowledged;
    const sample = this.#sample;
    if (sample === undefined) return;
    const restBytes = sample.end - end;
    if (2 * restBytes <= sample.bytes) sample.half ??= { atMs: this.#options.clock.now(), restBytes };
    if (restBytes > 0) return;
    this.#sample = undefined;
    if (this.#earlySamples > 0) this.#earlySamples--;
    if (this.#limit === Number.POSITIVE_INFINITY) return;
    const tookMs = this.#options.clock.now() - sample.startMs;
    if (this.#probe(sample, tookMs)) return;
    if (sample.isLimited || sample.bytes > this.#initialBytes) this.#adapt(sample, tookMs);
  }

  /**
   * Shortens the silence timeout of a client that may be batching acks. Called when its messages are about to be
   * dropped.
   */
  expedite(): void {
    if (this.#isExpedited || !this.#isBlocked || !this.#mayBatch) return;
    this.#isExpedited = true;
    this.#silence?.cancel();
    this.#watchSilence();
  }

  close(): void {
    this.#isBlocked = false;
    this.#silence?.cancel();
  }

  get #mayBatch(): boolean {
    return !this.#options.isKnownSlow && (this.#acknowledged === 0 || this.#pattern === 'withheld');
  }

  /** Returns the number of packets up to and including this one, which is usually the first. 0 if it is not listed. */
  #packetsUpTo(packetId: number): number {
    const packets = this.#packets;
    for (let i = 0; i < packets.length; i++) if (((packets.at(i) ?? 0) & (PACKET_IDS - 1)) === packetId) return i + 1;
    return 0;
  }

  #advance(count: number): void {
    for (let i = 0; i < count; i++) this.#acknowledged += Math.floor((this.#packets.shift() ?? 0) / PACKET_IDS);
  }

  #startSample(): void {
    const end = this.#sent;
    const startMs = this.#options.clock.now();
    this.#sample = { startMs, end, bytes: end - this.#acknowledged, isLimited: this.#isBlocked };
  }

  /** Detects a client that acks on a timer. Returns true if the limit was set. */
  #probe({ startMs, bytes, isLimited, half }: Sample, tookMs: number): boolean {
    if (this.#pattern === 'spread' || tookMs <= EXPEDITED_MS || half === undefined) return false;
    if (half.atMs - startMs < (1 - BATCHED_SHARE) * tookMs) {
      if (isLimited) this.#pattern = 'spread';
      return false;
    }
    const wasBatched = this.#pattern !== 'unknown';
    this.#pattern = tookMs > bytes / SLOWEST_BYTES_PER_MS + EXPEDITED_MS ? 'withheld' : 'batched';
    if (!isLimited || tookMs <= SLOWEST_ROUND_TRIP_MS) return false;
    const factor = Math.min(PROBE_FACTOR_MAX, (PROBE_SHARE * this.#options.keepAliveMs) / tookMs);
    if (wasBatched && half.restBytes > RECORD_BYTES) this.#limit = Number.POSITIVE_INFINITY;
    else if (factor >= 2) this.#limit = Math.max(this.#limit, factor * bytes);
    else return false;
    this.#isMeasured = true;
    this.#lateSamples = -1; // a failed probe makes two samples late, which must not raise the target
    return true;
  }

  #adapt({ bytes, isLimited }: Sample, tookMs: number): void {
    this.#isMeasured ||= isLimited;
    this.#lateSamples = tookMs > this.#targetMs ? this.#lateSamples + 1 : 0;
    // The acks are still late although the limit was lowered. So the cause is not queueing, but a long round trip or a
    // timer in the client.
    if (this.#lateSamples >= 2) this.#targetMs = Math.min(this.#targetMsMax, 2 * tookMs);
    const bytesInTarget = (bytes * this.#targetMs) / tookMs;
    const slowestMs = Math.max(this.#targetMs, bytes / SLOWEST_BYTES_PER_MS + SLOWEST_ROUND_TRIP_MS);
    this.#unexplainedSamples = tookMs > slowestMs ? this.#unexplainedSamples + 1 : 0;
    if (tookMs <= this.#targetMs) {
      const raised = Math.min(2 * Math.max(bytes, this.#limit), GROW_TO * bytesInTarget);
      if (isLimited) this.#limit = Math.max(this.#limit, raised);
    } else if (this.#unexplainedSamples >= 3) this.#limit = Number.POSITIVE_INFINITY;
    else this.#limit = Math.min(this.#limit, SHRINK_TO * bytesInTarget);
  }

  /**
   * Returns how long a client on the slowest link may go without an ack. The timeout is longer once the client has sent
   * acks or been measured.
   */
  #silenceTimeoutMs(): number {
    const { keepAliveMs, earlier } = this.#options;
    // Cap the transfer time at two keep alives. A client gives up by then: it waits one keep alive before it pings, and
    // another for the response.
    const transferMs = (bytes: number) => Math.min(2 * keepAliveMs, bytes / SLOWEST_BYTES_PER_MS);
    if (this.#isExpedited) return EXPEDITED_MS;
    if (this.#acknowledged > 0 || this.#isMeasured) {
      const outageMs = this.#isMeasured ? keepAliveMs : this.#targetMsMax;
      return transferMs(this.#sent - this.#acknowledged) + SLOWEST_ROUND_TRIP_MS + outageMs;
    }
    const earlierMs = Math.min(this.#targetMsMax, Math.max(0, earlier.bytes / SLOWEST_BYTES_PER_MS - earlier.ms));
    return earlierMs + transferMs(this.#firstBytes) + SLOWEST_ROUND_TRIP_MS;
  }

  #watchSilence(): void {
    const { clock } = this.#options;
    const acknowledged = this.#acknowledged;
    const timer = clock.setTimer(this.#silenceTimeoutMs(), () =>
      // After a stall of the event loop, timers fire before the sockets are read. Defer the check, so that acks that
      // have already arrived are counted.
      clock.setImmediate(() => {
        if (this.#silence !== timer) return;
        this.#silence = undefined;
        this.#isExpedited &&= this.#isBlocked && this.#mayBatch;
        if (!this.#isBlocked) return;
        if (this.#acknowledged > acknowledged) this.#watchSilence();
        else this.lift();
      }),
    );
    this.#silence = timer;
  }

  /** Ends the pacing of this connection. */
  lift(): void {
    this.#limit = Number.POSITIVE_INFINITY;
    this.#options.onLifted();
  }
}
