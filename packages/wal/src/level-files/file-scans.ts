// Reads one of LevelDB's files and checks its checksums. Each read is at most a window, so the event loop keeps turning.

import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@robustmq/stdx/internal/crc32c';
import { masked } from './encoding.js';
import {
  BATCH_HEADER_BYTES,
  BLOCK_BYTES,
  type Fragment,
  type Gap,
  piecesOf,
  RecordAssembler,
  sequencesOf,
} from './log-format.js';
import { applyEdit, type LiveFiles } from './manifest-format.js';
import { decodeFooter, type Extent, extentsIn, FOOTER_BYTES } from './table-format.js';

const WINDOW_BYTES = 32 * BLOCK_BYTES;
/** How much of a batch an IsSynced sees, at least. */
const BATCH_START_BYTES = 64;

/** Tells from the start of a batch's operations whether it was certainly written with `sync`. */
export type IsSynced = (operations: Buffer) => boolean;

/** `torn`: a crash can explain it. `damaged`: the record was already durable. */
export type LogState = { readonly kind: 'intact' } | { readonly kind: 'torn' | 'damaged'; readonly at: number };

export async function withFile<T>(path: string, flags: string, use: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, flags);
  return await use(file).finally(() => file.close());
}

/** Fills the buffer, or returns the part of it up to the end of the file. */
async function readInto(buffer: Buffer, file: FileHandle, at: number): Promise<Buffer> {
  for (let filled = 0; filled < buffer.length; ) {
    const { bytesRead } = await file.read(buffer, filled, buffer.length - filled, at + filled);
    if (bytesRead === 0) return buffer.subarray(0, filled);
    filled += bytesRead;
  }
  return buffer;
}

/** Passes the pieces of each block to `use`, and returns the size of the file. */
export function readPieces(path: string, use: (pieces: Iterable<Fragment | Gap>) => unknown): Promise<number> {
  return withFile(path, 'r', async (file) => {
    const { size } = await file.stat();
    for (let at = 0; at < size; at += WINDOW_BYTES) {
      const window = await readInto(Buffer.allocUnsafe(Math.min(WINDOW_BYTES, size - at)), file, at);
      for (let start = 0; start < window.length; start += BLOCK_BYTES)
        await use(piecesOf(window.subarray(start, start + BLOCK_BYTES), at + start));
    }
    return size;
  });
}

/** Returns the live files according to the intact records at the start of a manifest. */
export async function scanManifest(
  directory: string,
  name: string,
): Promise<{ readonly live: LiveFiles; readonly state: LogState }> {
  const live: LiveFiles = { tables: new Map(), firstLog: undefined, lastSequence: 0 };
  const records = new RecordAssembler();
  let damagedAt: number | undefined;
  await readPieces(join(directory, name), (pieces) => {
    for (const piece of pieces) {
      const record = records.add(piece);
      // Each record is synced before the next is written.
      if (records.broken && piece.kind === 'fragment' && piece.isFirst) damagedAt ??= records.broken.at;
      if (record && !records.broken && !applyEdit(live, record)) damagedAt ??= piece.at;
    }
  });
  records.end();
  if (damagedAt !== undefined) return { live, state: { kind: 'damaged', at: damagedAt } };
  return { live, state: records.broken ? { kind: 'torn', at: records.broken.at } : { kind: 'intact' } };
}

/**
 * A power cut can keep any of the pages that were written since the last sync, so intact records may follow a torn one.
 * A broken record is damaged only if it or a later one was synced, which the start of yet another record proves. A cut
 * can also expose the blocks of a deleted log, whose sequence numbers are below `sequenceMin`.
 */
export async function scanLog(
  path: string,
  { isSynced, sequenceMin }: { readonly isSynced: IsSynced; readonly sequenceMin: number },
): Promise<LogState & { readonly bytes: number }> {
  const records = new RecordAssembler(BATCH_START_BYTES);
  const wasSynced = (batch: Buffer): boolean => isSynced(batch.subarray(BATCH_HEADER_BYTES));
  let nextSequence = sequenceMin;
  let hasLaterSync = false;
  let isDurable = false;
  const bytes = await readPieces(path, (pieces) => {
    for (const piece of pieces) {
      const record = records.add(piece);
      const { broken } = records;
      if (record && !broken) nextSequence = sequencesOf(record)?.next ?? nextSequence;
      const later = broken && piece.kind === 'fragment' && piece.isFirst && sequencesOf(piece.data);
      if (!later || later.first < nextSequence) continue;
      isDurable ||= hasLaterSync || (wasSynced(broken.start) && sequencesOf(broken.start)?.next === later.first);
      hasLaterSync ||= wasSynced(piece.data);
    }
  });
  records.end();
  if (!records.broken) return { kind: 'intact', bytes };
  return { kind: isDurable ? 'damaged' : 'torn', at: records.broken.at, bytes };
}

export type TableState =
  /** The footer or the index is damaged, so the blocks cannot be found. */
  | { readonly kind: 'unreadable'; readonly at: number }
  /** `filters` is the list of filters, if it or a filter is damaged. */
  | {
      readonly kind: 'readable';
      readonly blocks: number;
      readonly damaged: readonly Extent[];
      readonly filters: Extent | undefined;
    };

/** Checks tables, one at a time, through one buffer. */
export class TableScanner {
  readonly #buffer = Buffer.allocUnsafe(WINDOW_BYTES);

  /** `bytes` is the size according to the manifest. */
  scan(path: string, bytes: number): Promise<TableState> {
    return withFile(path, 'r', async (file) => {
      const read = (extent: Extent): Promise<Buffer> => readInto(Buffer.allocUnsafe(extent.bytes), file, extent.at);
      const footerAt = Math.max(0, bytes - FOOTER_BYTES);
      const footer = decodeFooter(await read({ at: footerAt, bytes: FOOTER_BYTES }), footerAt);
      if (!footer) return { kind: 'unreadable', at: footerAt };
      const { filters, index } = footer;
      const lists = await this.#damagedOf(file, [filters, index], bytes);
      if (lists.includes(index)) return { kind: 'unreadable', at: index.at };
      const filterBlocks = lists.length > 0 ? [] : [...extentsIn(await read(filters))];
      const dataBlocks = [...extentsIn(await read(index))];
      const damaged = await this.#damagedOf(file, dataBlocks, bytes);
      const hasBadFilter = lists.length > 0 || (await this.#damagedOf(file, filterBlocks, bytes)).length > 0;
      return { kind: 'readable', blocks: dataBlocks.length, damaged, filters: hasBadFilter ? filters : undefined };
    });
  }

  async #damagedOf(file: FileHandle, blocks: Iterable<Extent>, fileBytes: number): Promise<Extent[]> {
    const damaged: Extent[] = [];
    let window: Buffer = this.#buffer.subarray(0, 0);
    let windowAt = 0;
    for (const block of blocks) {
      const checksumAt = block.at + block.bytes - 4;
      let crc = 0;
      for (let at = block.at; ; ) {
        if (at < windowAt || at + 4 > windowAt + window.length) {
          window = await readInto(this.#buffer.subarray(0, Math.max(0, fileBytes - at)), file, at);
          windowAt = at;
        }
        const isCutOff = window.length < 4;
        if (isCutOff || at === checksumAt) {
          if (isCutOff || window.readUInt32LE(at - windowAt) !== masked(crc)) damaged.push(block);
          break;
        }
        const part = window.subarray(at - windowAt, checksumAt - windowAt);
        crc = crc32c(part, crc);
        at += part.length;
      }
    }
    return damaged;
  }
}
