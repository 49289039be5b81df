// Bounds the unacknowledged bytes towards one client by the rate at which it acknowledges them.
//
// Buffers of kernels and proxies take megabytes, and a PINGRESP cannot overtake what is in them. Only acknowledgements
// tell what has arrived. So the limit follows the measured time from sending a message to its acknowledgement, and
// keeps that time near a target well within the keep alive.
//
//   - One message is always admitted, whatever its size.
//   - The limit at most doubles in a round trip: a shaped link passes a first burst faster than it can sustain.
//   - A client that acknowledges in batches looks like a slow link, until it has been silent for longer than the
//     slowest link needs. Then the limit is lifted for this connection, and only the count in send-window.ts applies.
//   - A very long round trip or an early outage looks the same. If the connection then ends with most of its messages
//     unacknowledged, the next one of its session waits a whole keep alive before it lifts the limit.
//   - A client that acknowledges on a timer is never silent for that long. Its acknowledgements arrive together, while
//     a slow link spreads them out. So it is probed with a larger limit, which is lifted if they arrive together again.
//   - The clock is read three times in a round trip at most, and after the first few not while little is in flight.

import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';

/** The slowest link that is told from a client that withholds its acknowledgements: 10 kbit/s, and its round trip. */
const SLOWEST_BYTES_PER_MS = 1.25;
const SLOWEST_ROUND_TRIP_MS = 1500;
/** Less than the second for which publishers wait for a full queue (limits/backlog.ts). */
const HURRIED_MS = 600;
const INITIAL_BYTES_MAX = 32 * KiB;
/** Client libraries commonly wait ten seconds for a response, whatever their keep alive. */
const PREFERRED_TARGET_MS = 5000;
const TARGET_MS_MIN = 1000;
/** The limit oscillates between these multiples of what the link carries in the target time. */
const SHRINK_TO = 0.75;
const GROW_TO = 1.25;
/** Samples that are taken however little is in flight, to recognize a batching client before its first backlog. */
const EARLY_SAMPLES = 8;
/** Acknowledgements are batched if the second half of a sample takes less than this part of its time. */
const BATCHED_SHARE = 0.1;
const PROBE_FACTOR_MAX = 4;
/** The part of the keep alive that a probe takes if the link is slow after all. */
const PROBE_SHARE = 0.4;
/** The messages of one TLS record are acknowledged together on any link. */
const RECORD_BYTES = 16 * KiB;

export interface SendPaceOptions {
  readonly clock: Clock;
  /** Above 0. */
  readonly keepAliveMs: number;
  /** What the connection has sent before the first paced message, and in how much time. */
  readonly earlier: { readonly bytes: number; readonly ms: number };
  /** The `staysSlow` of the session's previous connection. */
  readonly isKnownSlow: boolean;
  /** Called when the limit is lifted. */
  readonly onLifted: () => void;
}

/** A measurement: ends when the client has acknowledged up to the position `end`. */
interface Sample {
  readonly startMs: number;
  readonly bytes: number;
  readonly end: number;
  /** Whether the limit deferred a message: only then is there a reason to raise it. */
  readonly isLimited: boolean;
  /** The first acknowledgement that covered half of `bytes`: when it arrived, and how much it left. */
  half?: { readonly atMs: number; readonly restBytes: number };
}

const NO_POSITIONS = new Float64Array(0);

export class SendPace {
  readonly #options: SendPaceOptions;
  readonly #initialBytes: number;
  readonly #targetMsMax: number;
  #targetMs: number;
  #limit: number;
  /** Positions in the sequence of all paced bytes. An acknowledgement proves that all before it has arrived. */
  #sent = 0;
  #acknowledged = 0;
  /** By packet id, the position at which its PUBLISH ends. */
  #ends = NO_POSITIONS;
  #firstBytes = 0;
  #sample: Sample | undefined;
  /** Consecutive samples above the target. */
  #lateSamples = 0;
  /** Consecutive late samples that not even the slowest link explains. */
  #unexplainedSamples = 0;
  #earlySamples = EARLY_SAMPLES;
  /**
   * How the last delayed acknowledgements arrived. `withheld`: batched, and later than the slowest link explains.
   * `spread` is final, because a retransmission on a slow link looks like a batch.
   */
  #pattern: 'unknown' | 'batched' | 'withheld' | 'spread' = 'unknown';
  #isMeasured: boolean;
  #isBlocked = false;
  #isHurried = false;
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

  /** Whether the limit was lifted for a client that acknowledges, but less than half of what it was sent. */
  get staysSlow(): boolean {
    if (this.#limit !== Number.POSITIVE_INFINITY) return this.#options.isKnownSlow;
    return this.#acknowledged > 0 && 2 * this.#acknowledged < this.#sent;
  }

  /** Whether a message of this size may be sent now. If not, ask again after acknowledged() or `onLifted`. */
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
    if (packetId >= this.#ends.length) this.#growEnds(packetId);
    this.#ends[packetId] = this.#sent;
    if (this.#sample !== undefined) return;
    if (this.#earlySamples > 0 || this.#sent - this.#acknowledged > this.#initialBytes) this.#startSample();
  }

  /** PUBACK or PUBREC has arrived. */
  acknowledged(packetId: number): void {
    const end = this.#ends[packetId] ?? 0;
    if (end <= this.#acknowledged) return;
    this.#acknowledged = end;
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

  /** Messages for this client are about to be dropped: shortens the wait for one that may acknowledge in batches. */
  hurry(): void {
    if (this.#isHurried || !this.#isBlocked || !this.#mayBatch) return;
    this.#isHurried = true;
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

  #growEnds(packetId: number): void {
    const ends = new Float64Array(Math.min(0x1_0000, Math.max(8, 2 * packetId)));
    ends.set(this.#ends);
    this.#ends = ends;
  }

  #startSample(): void {
    const end = this.#sent;
    const startMs = this.#options.clock.now();
    this.#sample = { startMs, end, bytes: end - this.#acknowledged, isLimited: this.#isBlocked };
  }

  /** Looks for a client that acknowledges on a timer. Returns whether it has set the limit. */
  #probe({ startMs, bytes, isLimited, half }: Sample, tookMs: number): boolean {
    if (this.#pattern === 'spread' || tookMs <= HURRIED_MS || half === undefined) return false;
    if (half.atMs - startMs < (1 - BATCHED_SHARE) * tookMs) {
      if (isLimited) this.#pattern = 'spread';
      return false;
    }
    const wasBatched = this.#pattern !== 'unknown';
    this.#pattern = tookMs > bytes / SLOWEST_BYTES_PER_MS + HURRIED_MS ? 'withheld' : 'batched';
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
    // Late again although the limit was lowered: the delay is a long round trip or a timer of the client, and no queue.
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

  /** For how long a client on the slowest link may acknowledge nothing; the more it has shown, the longer. */
  #silenceTimeoutMs(): number {
    const { keepAliveMs, earlier } = this.#options;
    // Clients wait one keep alive before they ping, and one for the response.
    const transferMs = (bytes: number) => Math.min(2 * keepAliveMs, bytes / SLOWEST_BYTES_PER_MS);
    if (this.#isHurried) return HURRIED_MS;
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
      // After a stall of the event loop, timers fire before the sockets are read.
      clock.setImmediate(() => {
        if (this.#silence !== timer) return;
        this.#silence = undefined;
        this.#isHurried &&= this.#isBlocked && this.#mayBatch;
        if (!this.#isBlocked) return;
        if (this.#acknowledged > acknowledged) this.#watchSilence();
        else this.#lift();
      }),
    );
    this.#silence = timer;
  }

  #lift(): void {
    this.#limit = Number.POSITIVE_INFINITY;
    this.#options.onLifted();
  }
}
