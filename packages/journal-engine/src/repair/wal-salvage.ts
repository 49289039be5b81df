// Salvages the readable batches of a corrupt journal WAL, and estimates the ends of the segments that lost batches.
//
// Invariants:
//   - A batch is accepted if both its checksums match, even if its frame is corrupt.
//   - No offset is reused. A corrupt batch may have an unknown record count or belong to an unknown segment. The
//     estimated end then advances by the maximum number of records that fit into the batch's bytes.

import { readU64 } from '@robustmq/stdx/u64';
import { type Disk, FRAME_ALIGNMENT, FRAME_PAYLOAD_AT, frameBytes, type SalvageStep, salvageLog } from '@robustmq/wal';
import {
  BATCH_HEADER_BYTES,
  BATCH_MAGIC,
  type BatchHeader,
  bodyIsIntact,
  RECORD_HEADER_BYTES,
  readHeader,
} from '../batch/batch-format.js';
import { WAL_KIND } from '../wal-frames/frame-kind.js';
import { ReplayedBatches } from '../wal-frames/replayed-batches.js';

export interface DamagedFile {
  readonly path: string;
  /** A description of the corruption. */
  readonly why: string;
}

export interface SegmentEnd {
  readonly endOffset: number;
  readonly bytes: number;
}

type DamagedFrames = SalvageStep & { readonly kind: 'damage' };
type SegmentId = { readonly shardUid: number; readonly epoch: number };

const START: SegmentEnd = { endOffset: 0, bytes: 0 };

export class SalvagedLog {
  readonly replayed = new ReplayedBatches();
  readonly damaged: DamagedFile[] = [];
  /** The maximum number of records in batches whose segment is unknown. */
  #unattributed = 0;
  readonly #ends = new Map<string, SegmentId & SegmentEnd & { readonly unplacedBefore: number }>();

  /** Reads a WAL directory without modifying it. Throws WalError FORMAT_VERSION or JournalError FORMAT_UNSUPPORTED. */
  static async read(disk: Disk, directory: string): Promise<SalvagedLog> {
    const log = new SalvagedLog();
    for await (const step of salvageLog(disk, directory)) {
      if (step.kind === 'frame') log.#take(step.frame);
      else if (step.kind === 'no-checkpoint')
        log.damaged.push({ path: step.path, why: 'the start of the log is unreadable' });
      else if (step.kind === 'cut') {
        log.damaged.push({ path: step.path, why: step.why });
        log.#missed(step.bytesMax);
      } else log.#salvage(step, directory);
    }
    return log;
  }

  /** Returns the end of the segment's last batch in the WAL, even if that batch is corrupt. */
  endOf(segment: SegmentId): SegmentEnd {
    const floor = this.replayed.floorOf(segment) ?? START;
    const end = this.#ends.get(keyOf(segment)) ?? START;
    return { endOffset: Math.max(floor.endOffset, end.endOffset), bytes: Math.max(floor.bytes, end.bytes) };
  }

  /** Returns the maximum number of records that may have followed the segment's last readable batch. */
  unattributedAfter(segment: SegmentId): number {
    return this.#unattributed - (this.#ends.get(keyOf(segment))?.unplacedBefore ?? 0);
  }

  #take(frame: Parameters<ReplayedBatches['take']>[0]): void {
    this.replayed.take(frame);
    const header = frame.kind === WAL_KIND.batch ? readHeader(frame.payload) : undefined;
    if (header) this.#reaches(header);
  }

  #reaches({ shardUid, epoch, baseOffset, offsetSpan, position, bodyBytes }: BatchHeader): void {
    const bytes = position + BATCH_HEADER_BYTES + bodyBytes;
    const end = { shardUid, epoch, endOffset: baseOffset + offsetSpan, bytes, unplacedBefore: this.#unattributed };
    this.#ends.set(keyOf(end), end);
  }

  /** Walks the corrupt frames, as long as the length of each can be determined. */
  #salvage({ places, frames, goneBytesMax }: DamagedFrames, directory: string): void {
    let left = frames;
    let unreadable = goneBytesMax;
    if (goneBytesMax > 0) this.damaged.push({ path: directory, why: 'a log file is missing' });
    for (const { path, position, bytes } of places) {
      this.damaged.push({ path, why: `corrupt from byte ${position}` });
      for (let at = 0; left > 0 && at < bytes.length; ) {
        const length = payloadLength(bytes, at);
        if (length === undefined) {
          unreadable += FRAME_ALIGNMENT;
          at += FRAME_ALIGNMENT;
          continue;
        }
        const payload = bytes.subarray(at + FRAME_PAYLOAD_AT, at + FRAME_PAYLOAD_AT + length);
        this.#salvageFrame(payload, bytes.readUInt8(at + 16));
        at += frameBytes(length);
        left--;
      }
    }
    if (left > 0) this.#missed(unreadable);
  }

  /** Accounts for unreadable bytes that held an unknown number of records. */
  #missed(bytes: number): void {
    this.#unattributed += Math.floor(bytes / RECORD_HEADER_BYTES);
  }

  #salvageFrame(payload: Buffer, kind: number): void {
    if (payload.length < BATCH_HEADER_BYTES) return; // too short for a batch: a checkpoint or fence frame
    const header = readHeader(payload);
    if (header && payload.length === BATCH_HEADER_BYTES + header.bodyBytes && bodyIsIntact(payload)) {
      this.#take({ kind: WAL_KIND.batch, payload, sequence: 0 });
    } else if (header) {
      this.#reaches(header);
    } else if (kind === WAL_KIND.batch || payload.readUInt32BE(0) === BATCH_MAGIC) {
      const recordsMax = Math.floor((payload.length - BATCH_HEADER_BYTES) / RECORD_HEADER_BYTES);
      const span = payload.readUInt32BE(48) === payload.readUInt32BE(52) ? payload.readUInt32BE(52) : recordsMax;
      const segment = this.#bestMatch(payload);
      const offsetSpan = Math.min(span, recordsMax);
      if (!segment) this.#unattributed += offsetSpan;
      else
        this.#ends.set(keyOf(segment), {
          ...segment,
          endOffset: segment.endOffset + offsetSpan,
          bytes: segment.bytes + payload.length,
        });
    }
  }

  /**
   * Guesses the segment of a corrupt header. At least two header fields must match, and no other segment may match
   * equally well.
   */
  #bestMatch(header: Buffer) {
    const fields = [header.readUInt32BE(16), header.readUInt32BE(20), readU64(header, 24), readU64(header, 40)];
    const scored = [...this.#ends.values()]
      .map((end) => {
        const { shardUid, epoch, endOffset, bytes } = end;
        return { end, score: [shardUid, epoch, endOffset, bytes].filter((value, i) => value === fields[i]).length };
      })
      .sort((a, b) => b.score - a.score);
    const [best, second] = scored;
    return best && best.score >= 2 && best.score > (second?.score ?? 0) ? best.end : undefined;
  }
}

/**
 * Returns the payload length of the corrupt frame at `at`. Uses the batch header if it is intact. Otherwise uses the
 * length in the frame header, but only if it leads to another frame or to the end of the corrupt range.
 */
function payloadLength(bytes: Buffer, at: number): number | undefined {
  const header = at + FRAME_PAYLOAD_AT < bytes.length ? readHeader(bytes, at + FRAME_PAYLOAD_AT) : undefined;
  if (header) {
    const length = BATCH_HEADER_BYTES + header.bodyBytes;
    return at + frameBytes(length) <= bytes.length ? length : undefined;
  }
  if (at + FRAME_PAYLOAD_AT > bytes.length) return undefined;
  const length = bytes.readUInt32BE(at + 4);
  const next = at + frameBytes(length);
  const generation = bytes.readUInt32BE(at + 8);
  const isFollowed =
    next === bytes.length || (next + FRAME_PAYLOAD_AT <= bytes.length && bytes.readUInt32BE(next + 8) === generation);
  return generation > 0 && isFollowed ? length : undefined;
}

const keyOf = ({ shardUid, epoch }: SegmentId) => `${shardUid}/${epoch}`;
