// Encodes a SavedInflight, for the session log and for a migration.
//
//   2 bytes      the next packet id
//   2 + 2 × n    the skipped ids
//   2 + 8 × n    the first unread offset of each message shard
//   2 bytes      n, then n QoS 1 messages: 2 bytes packet id, 2 + 8 bytes message shard and offset, and 1 byte for the
//                sender: 0 a plain subscription, 1 a replay that has ended, 2 a replay. The last is followed by
//                4 bytes subscription number and 8 bytes position
//   2 + 2 × n    the packet ids in the order of their resends
//
// Numbers are big-endian.

import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { SavedDelivery, SavedInflight } from '../delivery/saved-inflight.js';

const Sender = { plain: 0, endedReplay: 1, replay: 2 } as const;

export function encodeSavedInflight(saved: SavedInflight): Buffer {
  const writer = new ByteWriter(64 + 15 * saved.order.length).u16(saved.nextPacketId);
  const list = <T>(items: readonly T[], write: (item: T) => void): void => {
    writer.u16(items.length);
    for (const item of items) write(item);
  };
  list(saved.skippedIds, (packetId) => writer.u16(packetId));
  list(saved.firstUnread, (offset) => writer.u64(offset));
  list(saved.deliveries, ({ packetId, at, replay }) => {
    writer.u16(packetId).u16(at.shard).u64(at.offset);
    if (typeof replay === 'object') writer.u8(Sender.replay).u32(replay.subscription).u64(replay.position);
    else writer.u8(replay === undefined ? Sender.plain : Sender.endedReplay);
  });
  list(saved.order, (packetId) => writer.u16(packetId));
  return writer.finish();
}

/** Errors: UnexpectedEnd, RangeError. */
export function decodeSavedInflight(bytes: Buffer): SavedInflight {
  const reader = new ByteReader(bytes);
  const list = <T>(read: (reader: ByteReader) => T): T[] => Array.from({ length: reader.u16() }, () => read(reader));
  return {
    nextPacketId: readPacketId(reader),
    skippedIds: list(readPacketId),
    firstUnread: list(() => reader.u64()),
    deliveries: list(readDelivery),
    order: list(readPacketId),
  };
}

function readPacketId(reader: ByteReader): number {
  const packetId = reader.u16();
  if (packetId === 0) throw new RangeError('a packet id is 0');
  return packetId;
}

function readDelivery(reader: ByteReader): SavedDelivery {
  const packetId = readPacketId(reader);
  const at = { shard: reader.u16(), offset: reader.u64() };
  const sender = reader.u8();
  if (sender === Sender.plain) return { packetId, at };
  if (sender === Sender.endedReplay) return { packetId, at, replay: 'ended' };
  if (sender !== Sender.replay) throw new RangeError(`sender ${sender} is unknown`);
  return { packetId, at, replay: { subscription: reader.u32(), position: reader.u64() } };
}
