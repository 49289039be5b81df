// Sizes the disk reserve and LevelDB's table files, so that a compaction fits into the reserve. Pure.

import { MiB } from '@robustmq/stdx/byte-size';

/** One step of a compaction writes up to 50 MiB before it deletes its input. The rest is for level 0 and the log. */
const RESERVE_BYTES_MAX = 64 * MiB;

export const reserveFor = (sizeBytes: number): number => Math.min(RESERVE_BYTES_MAX, Math.floor(sizeBytes / 10));

/** A step rewrites up to 25 table files. LevelDB's default size is 2 MiB, and its minimum is 1 MiB. */
export const tableBytesFor = (sizeBytes: number): number => (reserveFor(sizeBytes) < RESERVE_BYTES_MAX ? MiB : 2 * MiB);

/** A table is larger than that only because of one record. A step may rewrite three of them. */
export const reserveForTable = (tableBytes: number): number => 3 * Math.max(0, tableBytes - 3 * MiB);
