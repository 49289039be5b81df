// Periodically verifies every local closed segment at a low rate, to find corruption while an intact replica still
// exists.
//
// Invariants:
//   - Invalid bytes are marked as a corrupt range. Readers then get an error or are served from another disk. The
//     scrubber never truncates or moves data.
//   - The batches must also match the segment's digest. If only the digest differs, the whole segment is marked
//     corrupt.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { extendDigest } from '../batch/batch-format.js';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';
import type { Segment } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import { scanSegment } from '../segment/segment-scan.js';
import type { ScrubRecord } from './scrub-record.js';

export interface ScrubberOptions {
  readonly scrubIntervalMs: number;
  readonly scrubBytesPerSecond: number;
}

export interface ScrubberDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly files: SegmentFiles;
  readonly record: ScrubRecord;
  /** Returns all segments on this node, including open ones. */
  readonly segments: () => Iterable<Segment>;
  /** Repairs the known corrupt segments. */
  readonly repair: () => Promise<void>;
}

/** The bytes read between two pauses. A pass can run ahead of its rate limit by this much. */
const STRIDE_BYTES = 256 * 1024;
/** Leaves the disk to the clients that catch up after a start. */
const STARTUP_DELAY_MS = 600_000;

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly #deps: ScrubberDeps;
  #timer: Timer | undefined;
  #pass: Promise<void> | undefined;
  /** The segments queued for a check outside the regular passes. */
  readonly #suspects = new Set<Segment>();
  readonly #suspectChecks = new SerialQueue();
  readonly #ended = new AbortController();
  readonly #failures: RateLimitedLog;
  #unpaced = 0;
  scrubbedBytes = 0;
  passes = 0;

  constructor(options: ScrubberOptions, deps: ScrubberDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
  }

  /** Continues the schedule of the previous process, so that a node that restarts often is scrubbed too. */
  start(): void {
    const { scrubIntervalMs } = this.#options;
    const { clock, record, segments } = this.#deps;
    this.#after(Math.min(STARTUP_DELAY_MS, scrubIntervalMs), async () => {
      const passedAtMs = await record.read();
      const nowMs = clock.wallTime();
      let oldestMs = nowMs;
      for (const segment of segments()) oldestMs = Math.min(oldestMs, segment.firstTimestampMs ?? nowMs);
      // A time in the future comes from a wrong clock.
      const unverifiedMs = nowMs - Math.max(oldestMs, passedAtMs > nowMs ? 0 : passedAtMs);
      this.#schedule(Math.max(0, scrubIntervalMs - unverifiedMs));
    });
  }

  #schedule(delayMs: number): void {
    this.#after(delayMs, () => this.runOnce().then(() => this.#schedule(this.#options.scrubIntervalMs)));
  }

  #after(delayMs: number, run: () => Promise<void>): void {
    if (!this.#ended.signal.aborted) this.#timer = this.#deps.clock.setTimer(delayMs, () => void run());
  }

  /** Stops the running pass at its next pause. */
  async stop(): Promise<void> {
    this.#ended.abort();
    this.#timer?.cancel();
    await Promise.all([this.#pass, this.#suspectChecks.settled()]);
    this.#timer?.cancel();
  }

  /** Verifies all closed segments at the configured rate, or joins the running pass. Never rejects. */
  runOnce(): Promise<void> {
    this.#pass ??= this.#runOnce().finally(() => {
      this.#pass = undefined;
    });
    return this.#pass;
  }

  async #runOnce(): Promise<void> {
    for (const segment of [...this.#deps.segments()]) {
      if (this.#ended.signal.aborted) return;
      await this.#check(segment);
    }
    if (this.#ended.signal.aborted) return;
    const { record, repair, clock } = this.#deps;
    await repair();
    await record.write(clock.wallTime()).catch(() => {}); // the pass is then repeated after a restart
    this.passes++;
  }

  /** Checks a segment immediately, because a reader has hit corruption of unknown extent in it. */
  suspect(segment: Segment): void {
    if (this.#suspects.has(segment)) return;
    this.#suspects.add(segment);
    void this.#suspectChecks.run(async () => {
      if (!this.#ended.signal.aborted) await this.#check(segment);
      this.#suspects.delete(segment);
    });
  }

  async #check(segment: Segment): Promise<void> {
    if (segment.state !== 'closed' || segment.writtenBytes < segment.bytes || segment.corrupt.length > 0) return;
    try {
      await this.#scan(segment);
    } catch (error) {
      // Retention or compaction deleted the file, or the disk cannot be read. If the disk is at fault, the next reader
      // gets the error.
      this.#failures.log({ file: segment.fileName }, `a segment could not be verified: ${errorMessage(error)}`);
    }
  }

  async #scan(segment: Segment): Promise<void> {
    let digest = 0;
    let end = segment.baseOffset;
    let position = 0;
    let damaged = false;
    for await (const step of scanSegment(this.#deps.files, segment, { from: 0, to: segment.bytes })) {
      if (this.#ended.signal.aborted) return;
      if (step.kind === 'damage') {
        damaged = true;
        continue;
      }
      if (damaged) segment.markCorrupt(end, step.header.baseOffset);
      damaged = false;
      digest = extendDigest(digest, step.batch);
      end = step.header.baseOffset + step.header.offsetSpan;
      position = step.position + step.batch.length;
      await this.#throttle(step.batch.length);
    }
    if (damaged) segment.markCorrupt(end, segment.endOffset);
    const whole = position === segment.bytes && digest === segment.digest;
    // The batches are valid, but they are not the ones that were written.
    if (!whole && segment.corrupt.length === 0) segment.markCorrupt(segment.baseOffset, segment.endOffset);
  }

  async #throttle(bytes: number): Promise<void> {
    this.scrubbedBytes += bytes;
    this.#unpaced += bytes;
    if (this.#unpaced < STRIDE_BYTES || this.#ended.signal.aborted) return;
    const ms = Math.ceil((this.#unpaced / this.#options.scrubBytesPerSecond) * 1000);
    this.#unpaced = 0;
    await pause(this.#deps.clock, ms, this.#ended.signal);
  }
}
