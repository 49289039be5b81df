// Reads the rows of a stored state, in the layout of level-state-store.ts.

import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { MetaError, REPAIR_OR_REPLACE } from '../errors.js';
import { noSink, RecordWriter } from '../state/record-change-sink.js';
import { recordChecksum } from '../state/record-codec.js';
import { isShortage, shortageError } from './disk-full-errors.js';
import type { LevelDatabase } from './level-database.js';
import { decodeHeader, encodeHeader, type StoredHeader } from './state-header.js';

export type StoredRecord = readonly [key: string, value: Buffer];

export interface RowSource {
  readonly generation: number;
  readonly snapshot?: ReturnType<LevelDatabase['snapshot']>;
  /** If true, the values of a batch are valid only until the next batch is requested. */
  readonly isTransient?: boolean;
}

export const CURRENT = 'current';
export const HEADER = 'h';

/** The limits for one round trip to the database thread. The default would be only 16 KiB. */
const ROWS_PER_READ = 1000;
const READ_BYTES = MiB;

/** Reads a generation's records in key order, excluding the header. */
export async function* storedRows(
  db: LevelDatabase,
  { generation, snapshot, isTransient }: RowSource,
): AsyncGenerator<readonly StoredRecord[]> {
  // The header's key h sorts before all records (l, s, v).
  const bounds = { gt: generationKey(generation, HEADER), lt: generationKey(generation + 1, '') };
  const options = { ...bounds, fillCache: false, highWaterMarkBytes: READ_BYTES };
  const iterator = db.iterator(snapshot ? { ...options, snapshot } : options);
  const prefix = generationKey(generation, '').length;
  try {
    let next = iterator.nextv(ROWS_PER_READ);
    for (;;) {
      const rows = await reading(next);
      if (rows.length === 0) return;
      // Prefetch while the caller processes these rows.
      next = iterator.nextv(ROWS_PER_READ);
      next.catch(() => {}); // prevents an unhandled rejection if the caller stops early
      yield rows.map(([key, value]) => [key.slice(prefix), value] as const);
      if (isTransient) db.freeValues?.(rows.map(([, value]) => value));
    }
  } finally {
    await iterator.close();
  }
}

/**
 * Rejects unless the database exactly matches one of the expected headers. Recomputes the digest to detect missing
 * records.
 */
export async function verifyStored(
  db: LevelDatabase,
  { generation, expected }: { readonly generation: number; readonly expected: readonly StoredHeader[] },
): Promise<void> {
  const bytes = await reading(db.get(generationKey(generation, HEADER)));
  if (!bytes && expected.length <= 1) return; // nothing was acknowledged yet
  const isExpected = bytes && expected.some((header) => encodeHeader(header).equals(bytes));
  if (!isExpected) throw lost('it is not at the position of its last batch');
  const { records, sum } = decodeHeader(bytes).digest;
  const written = new RecordWriter(noSink);
  for await (const rows of storedRows(db, { generation })) {
    for (const [key, record] of rows) written.count(recordChecksum(key, record));
  }
  const found = written.digest;
  if (found.records !== records || found.sum !== sum)
    throw lost(`it holds ${found.records} records where ${records} were written`);
}

/**
 * Converts a failed read, such as a LevelDB block checksum error, into DAMAGED. Unreadable data must not be treated as
 * absent.
 */
export async function reading<T>(read: Promise<T>): Promise<T> {
  try {
    return await read;
  } catch (error) {
    if (isShortage(error)) throw shortageError(error); // startup also writes, to clean up after replace()
    throw new MetaError('DAMAGED', `The metadata state cannot be read: ${errorMessage(error)}. ${REPAIR_OR_REPLACE}`, {
      cause: error,
    });
  }
}

function lost(why: string): MetaError {
  return new MetaError(
    'FAILED',
    `The metadata state lost writes when its disk was full: ${why}. Restart the node to replay them from the log.`,
  );
}

export function generationKey(generation: number, recordKey: string): string {
  return `${hex(generation)}/${recordKey}`;
}

export function hex(generation: number): string {
  return generation.toString(16).padStart(8, '0');
}
