// Encodes and decodes session log entries, which record the QoS 2 progress of persistent sessions.
//
//   byte 0       kind: 1 sent, 2 received, 3 completed, 4 released, 5 snapshot, 6 state
//
//   1 to 4, one handshake step:
//     8 bytes      session epoch
//     2 bytes      packet id
//     2 + 8 bytes  message shard and offset (see sessions/delivery/qos2-log-position-codec.ts)
//     4 + n bytes  client id
//     1 byte       optional, and ignored by release 0.8: 1 turns `sent` into `replayed`, and `completed` into `replaysChanged`
//
//   3 with packet id 0 and no position, followed by saved-inflight-format.ts: the in-flight state of one session at a
//   graceful shutdown. Release 0.8 rejects unknown kinds, but reads this as a step that matches no handshake.
//
//   5, the start of a snapshot, which supersedes all earlier entries:
//     2 bytes      n, the number of message shards
//     8 × n bytes  per shard, the offset at which recovery starts to scan; the snapshot covers earlier messages
//     8 bytes      the log end offset of the delayed-message shard
//
//   6, the state of one session. In a snapshot, this entry follows entry 5 in the same append and holds the full state.
//   Outside a snapshot, it adds to the state that is already known. For example, it records a packet whose delayed
//   message is being deleted.
//     8 bytes      session epoch
//     4 + n bytes  client id
//     4 bytes      m, then m of: 1 byte (1 outbound sent, 2 outbound released, 3 outbound done, 4 inbound),
//                  2 bytes packet id, 2 + 8 bytes message shard and offset
//     remainder    per retained inbound packet: 2 bytes packet id, 8 bytes publish time in ms;
//                  per inbound packet with a checksum (incoming-packets.ts): 2 bytes 0, 4 bytes packet id,
//                  4 bytes checksum. Older releases read this as the time of packet id 0, which is never used.
//
// Numbers are big-endian. Appends are atomic, so a snapshot needs no end marker. Storage checks the integrity of every
// record.

import { assert } from '@robustmq/stdx/assert';
import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { writeU64 } from '@robustmq/stdx/u64';
import { MqttError } from '../../protocol/errors.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { NO_POSITION } from '../delivery/qos2-log-position-codec.js';
import type { QoS2SnapshotEntry, QoS2Stage } from '../delivery/qos2-snapshot-entry.js';
import type { SavedInflight } from '../delivery/saved-inflight.js';
import { decodeSavedInflight, encodeSavedInflight } from './saved-inflight-format.js';

/**
 * A step of a QoS 2 handshake.
 *
 *   - `sent`: a packet id is bound to a message that is about to be sent.
 *   - `replayed`: like `sent`, for a message that its replay must not send again.
 *   - `replaysChanged`: a replay has started or ended, which outdates the earlier `replayed` steps.
 *   - `received`: the client has received the message (PUBREC).
 *   - `completed`: the handshake has finished (PUBCOMP, or the client rejected the message).
 *   - `released`: the client has released a message that it published (PUBREL).
 */
export type StepKind = 'sent' | 'received' | 'completed' | 'released' | 'replayed' | 'replaysChanged';

export interface SessionStep {
  readonly kind: StepKind;
  readonly clientId: string;
  readonly epoch: number;
  readonly packetId: number;
  readonly at: StoredAt;
}

export interface SessionState {
  readonly kind: 'state';
  readonly clientId: string;
  readonly epoch: number;
  readonly kept: readonly QoS2SnapshotEntry[];
}

export interface SnapshotStart {
  readonly kind: 'snapshot';
  /**
   * For each message shard, the offset at which recovery starts to scan. If this broker's clients published a message
   * below that offset, the snapshot already holds its QoS 2 state.
   */
  readonly ends: readonly number[];
  readonly delayedEnd: number;
}

export interface SavedSession {
  readonly kind: 'saved';
  readonly clientId: string;
  readonly epoch: number;
  readonly inflight: SavedInflight;
}

export type SessionLogEntry = SessionStep | SessionState | SavedSession | SnapshotStart;

const STEP_HEAD_BYTES = 25;
const STEP_CODES: Readonly<Record<StepKind, number>> = {
  sent: 1,
  received: 2,
  completed: 3,
  released: 4,
  replayed: 1,
  replaysChanged: 3,
};
const OF_REPLAY = 1;
const STEP_KINDS: readonly (StepKind | undefined)[] = [undefined, 'sent', 'received', 'completed', 'released'];
const QOS2_STAGES: readonly (QoS2Stage | undefined)[] = [undefined, 'sent', 'released', 'done', 'inbound'];
const SNAPSHOT = 5;
const STATE = 6;

for (const kind of ['sent', 'received', 'completed', 'released'] as const)
  assert(STEP_KINDS[STEP_CODES[kind]] === kind, 'step codes must round-trip', kind);
/** Encodes a step. Hand-optimized, because every QoS 2 message of a persistent session writes three steps. */
export function encodeStep({ kind, epoch, packetId, at, clientId }: SessionStep): Buffer {
  assert(packetId !== 0, 'a handshake step must have a packet id');
  const clientIdBytes = Buffer.byteLength(clientId);
  const isOfReplay = kind === 'replayed' || kind === 'replaysChanged';
  const bytes = Buffer.allocUnsafe(STEP_HEAD_BYTES + clientIdBytes + (isOfReplay ? 1 : 0));
  if (isOfReplay) bytes[bytes.length - 1] = OF_REPLAY;
  bytes[0] = STEP_CODES[kind];
  writeU64(bytes, epoch, 1);
  bytes.writeUInt16BE(packetId, 9);
  bytes.writeUInt16BE(at.shard, 11);
  writeU64(bytes, at.offset, 13);
  bytes.writeUInt32BE(clientIdBytes, 21);
  bytes.write(clientId, STEP_HEAD_BYTES, 'utf8');
  return bytes;
}

export function encodeSaved({ epoch, clientId, inflight }: SavedSession): Buffer {
  const head = new ByteWriter(STEP_HEAD_BYTES + clientId.length).u8(STEP_CODES.completed).u64(epoch).u16(0);
  head.u16(NO_POSITION.shard).u64(NO_POSITION.offset).string(clientId);
  return Buffer.concat([head.finish(), encodeSavedInflight(inflight)]);
}

export function encodeSnapshotStart({ ends, delayedEnd }: SnapshotStart): Buffer {
  const writer = new ByteWriter(11 + 8 * ends.length).u8(SNAPSHOT).u16(ends.length);
  for (const end of ends) writer.u64(end);
  return writer.u64(delayedEnd).finish();
}

export function encodeState({ epoch, clientId, kept }: SessionState): Buffer {
  const writer = new ByteWriter(32 + clientId.length + 13 * kept.length).u8(STATE).u64(epoch).string(clientId);
  writer.u32(kept.length);
  for (const { kind, packetId, at } of kept)
    writer.u8(QOS2_STAGES.indexOf(kind)).u16(packetId).u16(at.shard).u64(at.offset);
  for (const { kind, packetId, at, content } of kept) {
    if (kind !== 'inbound') continue;
    if (at.publishedAtMs !== undefined) writer.u16(packetId).u64(at.publishedAtMs);
    if (content !== undefined) writer.u16(0).u32(packetId).u32(content);
  }
  return writer.finish();
}

/** Errors: CORRUPT_SESSION_RECORD. */
export function decodeSessionLogEntry(bytes: Buffer): SessionLogEntry {
  const reader = new ByteReader(bytes);
  try {
    const kind = reader.u8();
    if (kind === SNAPSHOT) {
      const ends = Array.from({ length: reader.u16() }, () => reader.u64());
      return { kind: 'snapshot', ends, delayedEnd: reader.u64() };
    }
    if (kind === STATE) return decodeState(reader);
    const step = STEP_KINDS[kind];
    if (step === undefined) throw corrupt(`kind ${kind}`);
    const epoch = reader.u64();
    const packetId = reader.u16();
    const at = { shard: reader.u16(), offset: reader.u64() };
    const clientId = reader.string();
    if (reader.left === 0) return { kind: step, epoch, packetId, at, clientId };
    if (packetId !== 0) return { kind: step === 'sent' ? 'replayed' : 'replaysChanged', epoch, packetId, at, clientId };
    return {
      kind: 'saved',
      epoch,
      clientId,
      inflight: decodeSavedInflight(bytes.subarray(bytes.length - reader.left)),
    };
  } catch (cause) {
    if (cause instanceof UnexpectedEnd) throw corrupt('it is truncated');
    if (cause instanceof RangeError) throw corrupt(cause.message);
    throw cause;
  }
}

function decodeState(reader: ByteReader): SessionState {
  const epoch = reader.u64();
  const clientId = reader.string();
  const kept: QoS2SnapshotEntry[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const kind = QOS2_STAGES[reader.u8()];
    if (kind === undefined) throw corrupt('an unknown kind of message');
    kept.push({ kind, packetId: reader.u16(), at: { shard: reader.u16(), offset: reader.u64() } });
  }
  if (reader.left === 0) return { kind: 'state', epoch, clientId, kept };
  const publishedAtMs = new Map<number, number>();
  const contents = new Map<number, number>();
  while (reader.left > 0) {
    const packetId = reader.u16();
    if (packetId === 0) contents.set(reader.u32(), reader.u32());
    else publishedAtMs.set(packetId, reader.u64());
  }
  const whole = kept.map((one) => {
    if (one.kind !== 'inbound') return one;
    const at = { ...one.at, publishedAtMs: publishedAtMs.get(one.packetId) };
    return { ...one, at, content: contents.get(one.packetId) };
  });
  return { kind: 'state', epoch, clientId, kept: whole };
}

function corrupt(why: string): MqttError {
  return new MqttError('CORRUPT_SESSION_RECORD', `the bytes are not a session log entry: ${why}`);
}
