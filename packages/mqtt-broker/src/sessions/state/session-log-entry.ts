// Encodes and decodes session log entries, which record the QoS 2 progress of persistent sessions.
//
//   byte 0       kind: 1 sent, 2 received, 3 completed, 4 released, 5 snapshot, 6 state, 7 transfers
//
//   1 to 4, one handshake step:
//     8 bytes      session epoch
//     2 bytes      packet id
//     2 + 8 bytes  message shard and offset (see sessions/delivery/qos2-log-position-codec.ts)
//     4 + n bytes  client id
//     1 byte       optional, and ignored by release 0.8: the source of the message
//                    1  a replay. This turns `sent` into `replayed`, and `completed` into `replaysChanged`
//                    2  like 1, followed by 4 bytes: the number of the replay's subscription
//                    3  a share group, followed by 4 bytes: the number of the subscription, or 0xffffffff if it has
//                       ended; and by the remainder: `<group>/<filter>`. Only with `sent`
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
//                  4 bytes checksum. Older releases read this as the time of packet id 0, which is never used;
//                  per message that names its subscription: 2 bytes 0, 4 bytes 65,536 plus its index among the m,
//                  4 bytes number. Older releases read this as the checksum of a packet id that cannot occur.
//
//   7, the messages that sessions have taken over from one share group (transferred-offsets.ts). They follow entry 5, or
//   are copied from the log of a stopped broker.
//     4 + n bytes  `<group>/<filter>`
//     remainder    per message: 2 + 8 bytes message shard and offset
//
// The sources 2 and 3, the subscriptions in entry 6, and entry 7 need the feature `namedHandshakes`. Release 0.15 reads
// both sources as 1, and skips entry 7.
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
 *   - `replaysChanged`: a replay has started or ended, which outdates its earlier `replayed` steps, and those that
 *     name no replay. If it names none itself, it outdates all.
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
  /** The number of the replay or shared subscription, for `sent`, `replayed` and `replaysChanged`. */
  readonly subscription?: number | undefined;
  /** `<group>/<filter>`, if a share group has assigned the message that is `sent`. */
  readonly group?: string | undefined;
}

export interface GroupTransfers {
  readonly kind: 'transfers';
  /** `<group>/<filter>` */
  readonly group: string;
  readonly positions: readonly StoredAt[];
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

export type SessionLogEntry = SessionStep | SessionState | SavedSession | SnapshotStart | GroupTransfers;

const STEP_HEAD_BYTES = 25;
const STEP_CODES: Readonly<Record<StepKind, number>> = {
  sent: 1,
  received: 2,
  completed: 3,
  released: 4,
  replayed: 1,
  replaysChanged: 3,
};
const SOURCES = { anyReplay: 1, replay: 2, group: 3 } as const;
const NO_SUBSCRIPTION = 0xffff_ffff;
/** Above all packet ids. */
const FIRST_INDEX = 0x1_0000;
const STEP_KINDS: readonly (StepKind | undefined)[] = [undefined, 'sent', 'received', 'completed', 'released'];
const QOS2_STAGES: readonly (QoS2Stage | undefined)[] = [undefined, 'sent', 'released', 'done', 'inbound'];
const SNAPSHOT = 5;
const STATE = 6;
const TRANSFERS = 7;

for (const kind of ['sent', 'received', 'completed', 'released'] as const)
  assert(STEP_KINDS[STEP_CODES[kind]] === kind, 'step codes must round-trip', kind);
/** Encodes a step. Hand-optimized, because every QoS 2 message of a persistent session writes three steps. */
export function encodeStep({ kind, epoch, packetId, at, clientId, subscription, group }: SessionStep): Buffer {
  assert(packetId !== 0, 'a handshake step must have a packet id');
  const clientIdBytes = Buffer.byteLength(clientId);
  const isOfReplay = kind === 'replayed' || kind === 'replaysChanged';
  const isNamed = group !== undefined || (isOfReplay && subscription !== undefined);
  const sourceAt = STEP_HEAD_BYTES + clientIdBytes;
  const bytes = Buffer.allocUnsafe(sourceAt + (isNamed ? 5 + Buffer.byteLength(group ?? '') : Number(isOfReplay)));
  if (isNamed) {
    bytes[sourceAt] = group === undefined ? SOURCES.replay : SOURCES.group;
    bytes.writeUInt32BE(subscription ?? NO_SUBSCRIPTION, sourceAt + 1);
    if (group !== undefined) bytes.write(group, sourceAt + 5, 'utf8');
  } else if (isOfReplay) bytes[sourceAt] = SOURCES.anyReplay;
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
  for (const [index, { kind, packetId, at, content, subscription }] of kept.entries()) {
    if (subscription !== undefined)
      writer
        .u16(0)
        .u32(FIRST_INDEX + index)
        .u32(subscription);
    if (kind !== 'inbound') continue;
    if (at.publishedAtMs !== undefined) writer.u16(packetId).u64(at.publishedAtMs);
    if (content !== undefined) writer.u16(0).u32(packetId).u32(content);
  }
  return writer.finish();
}

export function encodeTransfers({ group, positions }: GroupTransfers): Buffer {
  const writer = new ByteWriter(5 + group.length + 10 * positions.length).u8(TRANSFERS).string(group);
  for (const { shard, offset } of positions) writer.u16(shard).u64(offset);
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
    if (kind === TRANSFERS) return decodeTransfers(reader);
    const step = STEP_KINDS[kind];
    if (step === undefined) throw corrupt(`kind ${kind}`);
    const epoch = reader.u64();
    const packetId = reader.u16();
    const at = { shard: reader.u16(), offset: reader.u64() };
    const clientId = reader.string();
    if (reader.left === 0) return { kind: step, epoch, packetId, at, clientId };
    if (packetId !== 0) return withSource({ kind: step, epoch, packetId, at, clientId }, reader, bytes);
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

function withSource(step: SessionStep, reader: ByteReader, bytes: Buffer): SessionStep {
  const source = reader.u8();
  const number = source === SOURCES.anyReplay ? NO_SUBSCRIPTION : reader.u32();
  const named = number === NO_SUBSCRIPTION ? step : { ...step, subscription: number };
  if (source === SOURCES.group) return { ...named, group: bytes.toString('utf8', bytes.length - reader.left) };
  return { ...named, kind: step.kind === 'sent' ? 'replayed' : 'replaysChanged' };
}

function decodeTransfers(reader: ByteReader): GroupTransfers {
  const group = reader.string();
  const positions: StoredAt[] = [];
  while (reader.left > 0) positions.push({ shard: reader.u16(), offset: reader.u64() });
  return { kind: 'transfers', group, positions };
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
  const numbers = new Map<number, number>();
  while (reader.left > 0) {
    const packetId = reader.u16();
    if (packetId === 0) numbers.set(reader.u32(), reader.u32());
    else publishedAtMs.set(packetId, reader.u64());
  }
  const whole = kept.map((one, index) => {
    const subscription = numbers.get(FIRST_INDEX + index);
    if (subscription !== undefined) return { ...one, subscription };
    if (one.kind !== 'inbound') return one;
    const at = { ...one.at, publishedAtMs: publishedAtMs.get(one.packetId) };
    return { ...one, at, content: numbers.get(one.packetId) };
  });
  return { kind: 'state', epoch, clientId, kept: whole };
}

function corrupt(why: string): MqttError {
  return new MqttError('CORRUPT_SESSION_RECORD', `the bytes are not a session log entry: ${why}`);
}
