// The records of LevelDB's manifest. Each is a sequence of tagged fields, which change the set of live files. Pure.

import { Cursor } from './encoding.js';

const TAG = { firstLog: 2, lastSequence: 4, deletedTable: 6, addedTable: 7 } as const;
/** By tag. A table has its level, its number and, if it is added, its size and its range of keys. */
const FIELDS: Readonly<Record<number, readonly ('varint' | 'bytes')[]>> = {
  1: ['bytes'],
  [TAG.firstLog]: ['varint'],
  3: ['varint'],
  [TAG.lastSequence]: ['varint'],
  5: ['varint', 'bytes'],
  [TAG.deletedTable]: ['varint', 'varint'],
  [TAG.addedTable]: ['varint', 'varint', 'varint', 'bytes', 'bytes'],
  9: ['varint'],
};

export interface LiveFiles {
  /** The size of each table, by its number. */
  readonly tables: Map<number, number>;
  /** The logs from this number on are live. It is 0 before the first log, and undefined in an incomplete manifest. */
  firstLog: number | undefined;
  lastSequence: number;
}

/** Applies a record whose checksum is right. Returns false if it is not a record of a manifest. */
export function applyEdit(live: LiveFiles, record: Buffer): boolean {
  const cursor = new Cursor(record);
  // A record lists its deletions first, so a table that moves to another level stays.
  while (!cursor.isAtEnd) {
    const tag = cursor.varint();
    const values = FIELDS[tag]?.map((kind) =>
      kind === 'bytes' ? cursor.take(cursor.varint()).length : cursor.varint(),
    );
    if (values === undefined) return false;
    const [value = 0, table = 0, bytes = 0] = values;
    if (tag === TAG.firstLog) live.firstLog = value;
    if (tag === TAG.lastSequence) live.lastSequence = value;
    if (tag === TAG.deletedTable) live.tables.delete(table);
    if (tag === TAG.addedTable) live.tables.set(table, bytes);
  }
  return true;
}
