// The encoding of a Raft log frame in the write-ahead log. Big-endian. A frame has its own checksum and sequence
// (packages/wal), and is atomic.
//
//   frame kind 1: a turn, with the writes of all groups
//   frame kind 2: a base, written at compaction: the compacted group's base and hard state, plus a rewrite of the other
//                 groups' logs (as a reset and entries), so that they do not pin old frames
//
//   u8      format, 1
//   u8      number of parts
//   parts, one per group:
//     u8      group
//     u8      content flags: 1 reset, 2 base, 4 entries, 8 hard state. A new field takes the next bit and goes last;
//             a version that does not know the bit rejects the frame
//     reset:      u64 index, u64 term: replaces the log with an empty one that starts after this position
//     base:       u64 index, u64 term: discards the entries up to this position
//     entries:    u32 count, u64 index of the first, then each: u64 term, u8 kind, u32 payload bytes, payload
//                 They replace all entries from the first index onward.
//     hard state: u64 term, u64 voted for (0 for none), u64 commit index
//
//   entry kind: 1 empty, 2 command, 3 membership
//
// Example, group 1 appends only entry 7 of term 2, the command "x":
//   01 01 | 01 04 | 00000001 0000000000000007 | 0000000000000002 02 00000001 78

import { assert } from '@robustmq/stdx/assert';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { KiB } from '@robustmq/stdx/byte-size';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { Entry, EntryKind, HardState, LogPosition } from '../core/types.js';
import type { GroupId } from '../driver/group-id.js';

export const TURN_FRAME = 1;
export const BASE_FRAME = 2;

/** One group's part of a frame. The fields take effect in this order. */
export interface LogPart {
  readonly group: GroupId;
  readonly reset: LogPosition | undefined;
  readonly base: LogPosition | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
}

const FORMAT = 1;
const RESET = 1;
const BASE = 2;
const ENTRIES = 4;
const HARD_STATE = 8;
const CONTENT = RESET | BASE | ENTRIES | HARD_STATE;
const KINDS: readonly EntryKind[] = ['empty', 'command', 'membership'];
const ENTRY_HEADER_BYTES = 13;
/** Smaller payloads are copied, because that is cheaper than another buffer in the vectored write. */
const COPIED_BELOW_BYTES = 4 * KiB;

/** Returns the buffers to write, in order. Large payloads are not copied, and must not change until written. */
export function encodeLogParts(parts: readonly LogPart[]): Buffer[] {
  assert(parts.length < 256, 'a node has fewer than 256 groups');
  const pieces: Buffer[] = [];
  let out = new ByteWriter(bytesOf(parts)).u8(FORMAT).u8(parts.length);
  for (const { group, reset, base, entries, hardState } of parts) {
    const content =
      (reset ? RESET : 0) | (base ? BASE : 0) | (entries.length > 0 ? ENTRIES : 0) | (hardState ? HARD_STATE : 0);
    out.u8(group).u8(content);
    if (reset) out.u64(reset.index).u64(reset.term);
    if (base) out.u64(base.index).u64(base.term);
    const [first] = entries;
    if (first) out.u32(entries.length).u64(first.index);
    for (const entry of entries) {
      out
        .u64(entry.term)
        .u8(KINDS.indexOf(entry.kind) + 1)
        .u32(entry.payload.length);
      if (entry.payload.length < COPIED_BELOW_BYTES) {
        out.raw(entry.payload);
        continue;
      }
      pieces.push(out.finish(), entry.payload);
      out = new ByteWriter();
    }
    if (hardState)
      out
        .u64(hardState.term)
        .u64(hardState.votedFor ?? 0)
        .u64(hardState.commitIndex);
  }
  if (out.length > 0) pieces.push(out.finish());
  return pieces;
}

/** Decodes a frame and copies its payloads. Throws RangeError or UnexpectedEnd if it is malformed. */
export function decodeLogParts(payload: Buffer): LogPart[] {
  const read = new ByteReader(payload);
  const format = read.u8();
  if (format !== FORMAT) throw new RangeError(`its format is ${format}, this version reads ${FORMAT}`);
  const parts: LogPart[] = [];
  for (let left = read.u8(); left > 0; left--) parts.push(readPart(read));
  if (read.left > 0) throw new RangeError(`${read.left} bytes follow its end`);
  return parts;
}

function readPart(read: ByteReader): LogPart {
  const group = read.u8();
  const content = read.u8();
  if (content & ~CONTENT)
    throw new RangeError(`a group's part has content ${content}, which this version does not know`);
  return {
    group,
    reset: content & RESET ? { index: read.u64(), term: read.u64() } : undefined,
    base: content & BASE ? { index: read.u64(), term: read.u64() } : undefined,
    entries: content & ENTRIES ? readEntries(read) : [],
    hardState: content & HARD_STATE ? readHardState(read) : undefined,
  };
}

function readEntries(read: ByteReader): Entry[] {
  const count = read.u32();
  const first = read.u64();
  const entries: Entry[] = [];
  for (let i = 0; i < count; i++) {
    const term = read.u64();
    const code = read.u8();
    const kind = KINDS[code - 1];
    if (kind === undefined) throw new RangeError(`an entry of unknown kind ${code}`);
    entries.push({ index: first + i, term, kind, payload: Buffer.from(read.bytes()) });
  }
  return entries;
}

function readHardState(read: ByteReader): HardState {
  return { term: read.u64(), votedFor: read.u64() || undefined, commitIndex: read.u64() };
}

function bytesOf(parts: readonly LogPart[]): number {
  let bytes = 2;
  for (const { entries } of parts) {
    bytes += 2 + 16 + 16 + 12 + 24 + entries.length * ENTRY_HEADER_BYTES;
    for (const { payload } of entries) bytes += payload.length < COPIED_BELOW_BYTES ? payload.length : 0;
  }
  return bytes;
}
