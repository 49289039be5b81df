// Serializes a state as a byte stream, for snapshot files and for lagging followers. Big-endian.
//
//   u32     magic 0x524d5153 ("RMQS")
//   u8      format, 1
//   bytes   the header (u32 length prefix; state-header.ts)
//   rows, each: u8 1, string record key (u32 length), bytes record (u32 length)
//   u8      0, the end marker
//
// The stream is split at arbitrary points into chunks of at most 256 KiB. It needs no checksum of its own, because each
// record has one and the header has the digest of all records.

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { MetaError } from '../errors.js';
import type { StoredView } from './level-state-store.js';
import { decodeHeader, encodeHeader, type StoredHeader } from './state-header.js';
import type { StoredRecord } from './state-row-reader.js';

export const CHUNK_BYTES = 256 * KiB;

/** Leaves room for the row that completes a chunk, so that the buffer rarely has to grow. */
const WRITER_BYTES = CHUNK_BYTES + 16 * KiB;
const MAGIC = 0x524d5153;
const FORMAT = 1;
const ROW = 1;
const END = 0;
/** Records are bounded by the request size limit. A larger length indicates corruption, so stop buffering. */
const RECORD_BYTES_MAX = 64 * MiB;

export async function* encodeStateStream(view: StoredView): AsyncGenerator<Buffer> {
  let out = new ByteWriter(WRITER_BYTES);
  out.u32(MAGIC).u8(FORMAT).bytes(encodeHeader(view.header));
  for await (const rows of view.records()) {
    for (const [key, value] of rows) {
      out.u8(ROW).string(key).bytes(value);
      if (out.length < CHUNK_BYTES) continue;
      const { chunks, rest } = cut(out.finish());
      yield* chunks;
      out = new ByteWriter(WRITER_BYTES).raw(rest);
    }
  }
  const { chunks, rest } = cut(out.u8(END).finish());
  yield* chunks;
  if (rest.length > 0) yield rest;
}

function cut(bytes: Buffer): { readonly chunks: Buffer[]; readonly rest: Buffer } {
  const chunks: Buffer[] = [];
  let at = 0;
  for (; bytes.length - at >= CHUNK_BYTES; at += CHUNK_BYTES) chunks.push(bytes.subarray(at, at + CHUNK_BYTES));
  return { chunks, rest: bytes.subarray(at) };
}

export interface DecodedStateStream {
  readonly header: StoredHeader;
  /** Iterating throws MetaError DAMAGED if the stream is malformed or truncated. */
  readonly records: AsyncIterable<readonly StoredRecord[]>;
}

export async function decodeStateStream(chunks: AsyncIterable<Buffer>): Promise<DecodedStateStream> {
  const source = new ChunkSource(chunks[Symbol.asyncIterator]());
  return { header: decodeHeader(await source.next(readHeader)), records: decodeOnlyRows(source) };
}

/** Yields the rows of concatenated streams. Ignores the trailer of a snapshot file, which is at least four bytes. */
export async function* decodeStateStreams(chunks: AsyncIterable<Buffer>): AsyncGenerator<readonly StoredRecord[]> {
  const iterator = chunks[Symbol.asyncIterator]();
  const source = new ChunkSource(iterator);
  try {
    do {
      await source.next(readHeader);
      yield* decodeRows(source);
    } while ((await source.peek((read) => read.u32())) === MAGIC);
    while (!(await iterator.next()).done); // lets the source verify the complete file
  } finally {
    await iterator.return?.();
  }
}

function readHeader(read: ByteReader): Buffer {
  if (read.u32() !== MAGIC) throw damaged('its magic number is wrong');
  const format = read.u8();
  if (format !== FORMAT) throw damaged(`its format is ${format}, this version reads ${FORMAT}`);
  return Buffer.from(read.bytes());
}

async function* decodeOnlyRows(source: ChunkSource): AsyncGenerator<readonly StoredRecord[]> {
  yield* decodeRows(source);
  await source.expectEnd();
}

async function* decodeRows(source: ChunkSource): AsyncGenerator<readonly StoredRecord[]> {
  for (;;) {
    // Wait for the first row, then add all rows that are already buffered.
    const first = await source.next(readRow);
    if (first === 'end') break;
    const rows: StoredRecord[] = [first];
    let row = source.tryNext(readRow);
    for (; row !== undefined && row !== 'end'; row = source.tryNext(readRow)) rows.push(row);
    yield rows;
    if (row === 'end') break;
  }
}

function readRow(read: ByteReader): StoredRecord | 'end' {
  const kind = read.u8();
  if (kind === END) return 'end';
  if (kind !== ROW) throw damaged(`a row of kind ${kind}`);
  return [read.string(), Buffer.from(read.bytes())];
}

/** Parses values that may span chunks. */
class ChunkSource {
  readonly #chunks: AsyncIterator<Buffer>;
  #buffered: Buffer = Buffer.alloc(0);
  #at = 0;

  constructor(chunks: AsyncIterator<Buffer>) {
    this.#chunks = chunks;
  }

  async next<T>(parse: (read: ByteReader) => T): Promise<T> {
    for (;;) {
      const parsed = this.tryNext(parse);
      if (parsed !== undefined) return parsed;
      if (this.#buffered.length - this.#at > RECORD_BYTES_MAX) throw damaged('a record exceeds the maximum size');
      const chunk = await this.#chunks.next();
      if (chunk.done) throw damaged('it ends early');
      this.#buffered = Buffer.concat([this.#buffered.subarray(this.#at), chunk.value]);
      this.#at = 0;
    }
  }

  /** Like next(), but does not consume the value. */
  async peek<T>(parse: (read: ByteReader) => T): Promise<T> {
    const { start, value } = await this.next((read) => ({ start: read.position, value: parse(read) }));
    this.#at = start;
    return value;
  }

  /** Parses a value, or returns undefined if it is incomplete. */
  tryNext<T>(parse: (read: ByteReader) => T): T | undefined {
    const read = new ByteReader(this.#buffered, this.#at);
    try {
      const parsed = parse(read);
      this.#at = read.position;
      return parsed;
    } catch (error) {
      if (error instanceof UnexpectedEnd || error instanceof RangeError) return undefined;
      throw error;
    }
  }

  async expectEnd(): Promise<void> {
    const after = await this.#chunks.next();
    if (this.#at !== this.#buffered.length || !after.done) throw damaged('bytes follow its end');
  }
}

function damaged(why: string): MetaError {
  return new MetaError(
    'DAMAGED',
    `The snapshot of the metadata state cannot be used: ${why}. It has to be sent again.`,
  );
}
