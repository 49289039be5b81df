// The layout of a LevelDB table. Pure.
//
//   table    data blocks | filter block | list of filters | index of the data blocks | footer
//   block    content | compression u8 (0 none, 1 Snappy) | checksum u32 (of both)
//   footer   extent of the list of filters | extent of the index | padding to 40 bytes | magic number u64
//   extent   position varint | content bytes varint
//
// The content of a list or an index is: entries | positions of some entries, u32 each | their count u32. An entry is:
// shared key bytes varint | other key bytes varint | value bytes varint | the other key bytes | value, an extent.

import { crc32c } from '@robustmq/stdx/internal/crc32c';
import { Cursor, masked } from './encoding.js';

export const FOOTER_BYTES = 48;
export const TRAILER_BYTES = 5;
const MAGIC = 0xdb4775248b80fb57n;

export interface Extent {
  readonly at: number;
  /** Includes the trailer. */
  readonly bytes: number;
}

function readExtent(cursor: Cursor): Extent {
  return { at: cursor.varint(), bytes: cursor.varint() + TRAILER_BYTES };
}

/** The footer has no checksum. Returns undefined unless its two blocks end where it begins. */
export function decodeFooter(
  footer: Buffer,
  footerAt: number,
): { readonly filters: Extent; readonly index: Extent } | undefined {
  if (footer.length !== FOOTER_BYTES || footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) return undefined;
  if (footer.subarray(0, FOOTER_BYTES - 8).filter((byte) => byte < 0x80).length < 4) return undefined; // four varints
  const cursor = new Cursor(footer);
  const filters = readExtent(cursor);
  const index = readExtent(cursor);
  const isAdjacent = filters.at + filters.bytes === index.at && index.at + index.bytes === footerAt;
  return isAdjacent ? { filters, index } : undefined;
}

/** Lists the blocks that an index or a list of filters names. Its checksum must be right. */
export function* extentsIn(block: Buffer): Generator<Extent> {
  const stored = block.subarray(0, -TRAILER_BYTES);
  const content = block[stored.length] === 0 ? stored : decompress(stored);
  const positions = content.readUInt32LE(content.length - 4);
  if (positions === 0) return; // an emptyBlock()
  const cursor = new Cursor(content.subarray(0, -4 * (positions + 1)));
  while (!cursor.isAtEnd) {
    cursor.varint();
    const keyBytes = cursor.varint();
    const valueBytes = cursor.varint();
    cursor.take(keyBytes);
    yield readExtent(new Cursor(cursor.take(valueBytes)));
  }
}

/** Returns a valid block without entries, which can take the place of a damaged one. */
export function emptyBlock(bytes: number): Buffer {
  const block = Buffer.alloc(bytes);
  block.writeUInt32LE(masked(crc32c(block.subarray(0, -4))), bytes - 4);
  return block;
}

/** Snappy: the length of the result, then literals and copies of earlier output. A tag's low two bits tell which. */
function decompress(compressed: Buffer): Buffer {
  const cursor = new Cursor(compressed);
  const out = Buffer.alloc(cursor.varint());
  for (let at = 0; at < out.length; ) {
    const tag = cursor.integer(1);
    const kind = tag & 3;
    const upper = tag >>> 2;
    if (kind === 0) {
      at += cursor.take(1 + (upper < 60 ? upper : cursor.integer(upper - 59))).copy(out, at);
      continue;
    }
    const end = at + (kind === 1 ? 4 + (upper & 7) : 1 + upper);
    const distance = kind === 1 ? (upper >>> 3) * 256 + cursor.integer(1) : cursor.integer(kind === 2 ? 2 : 4);
    for (; at < end; at++) out[at] = out[at - distance] ?? 0;
  }
  return out;
}
