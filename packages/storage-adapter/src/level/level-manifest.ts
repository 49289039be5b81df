// Reads the list of live table files from LevelDB's manifest, for a database that cannot be opened. Pure.
//
// The manifest is a log of 32 KiB blocks. Each fragment has a header of checksum u32, length u16 and type u8, in little
// endian. A record is a sequence of tagged fields, which add and delete tables.

import { StorageError } from '../contract/errors.js';

const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
const FRAGMENT = { whole: 1, first: 2, middle: 3, last: 4 } as const;
const TAG = { deletedTable: 6, addedTable: 7 } as const;
/** By tag. The second field of an added or deleted table is its number. */
const FIELDS: Readonly<Record<number, readonly ('varint' | 'bytes')[]>> = {
  1: ['bytes'],
  2: ['varint'],
  3: ['varint'],
  4: ['varint'],
  5: ['varint', 'bytes'],
  [TAG.deletedTable]: ['varint', 'varint'],
  [TAG.addedTable]: ['varint', 'varint', 'varint', 'bytes', 'bytes'],
  9: ['varint'],
};

/** Returns the numbers of the live tables. Ignores a torn last record, as LevelDB does. Throws if it is malformed. */
export function liveTablesOf(manifest: Buffer): Set<number> {
  const live = new Set<number>();
  // A record lists its deletions first, so a table that moves to another level stays.
  for (const record of recordsOf(manifest))
    for (const { tag, values } of fieldsOf(record)) {
      const [, table = 0] = values;
      if (tag === TAG.deletedTable) live.delete(table);
      if (tag === TAG.addedTable) live.add(table);
    }
  return live;
}

function* recordsOf(log: Buffer): Generator<Buffer> {
  let fragments: Buffer[] = [];
  for (let at = 0; at + HEADER_BYTES <= log.length; ) {
    const end = at + HEADER_BYTES + log.readUInt16LE(at + 4);
    if (end > log.length) return;
    const type = log.readUInt8(at + 6);
    const expected: number[] =
      fragments.length === 0 ? [FRAGMENT.whole, FRAGMENT.first] : [FRAGMENT.middle, FRAGMENT.last];
    if (!expected.includes(type))
      throw new StorageError('FAILED', `the manifest has a fragment of type ${type} at byte ${at}`);
    fragments.push(log.subarray(at + HEADER_BYTES, end));
    if (type === FRAGMENT.whole || type === FRAGMENT.last) {
      yield Buffer.concat(fragments);
      fragments = [];
    }
    const leftInBlock = BLOCK_BYTES - (end % BLOCK_BYTES);
    at = leftInBlock < HEADER_BYTES ? end + leftInBlock : end;
  }
}

function* fieldsOf(record: Buffer): Generator<{ readonly tag: number; readonly values: readonly number[] }> {
  let at = 0;
  const varint = (): number => {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = record.readUInt8(at++);
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  };
  while (at < record.length) {
    const tag = varint();
    const values = FIELDS[tag]?.map((kind) => {
      const value = varint();
      if (kind === 'bytes') at += value;
      return value;
    });
    if (values === undefined) throw new StorageError('FAILED', `the manifest has the unknown tag ${tag}`);
    yield { tag, values };
  }
}
