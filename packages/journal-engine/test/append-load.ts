// A process that appends until it is killed. It prints `shard offset value .` for each acknowledged record; the final
// dot marks a line that the kill did not truncate. The first argument is a comma-separated list of data directories.

import { systemClock } from '@robustmq/stdx/clock';
import { type Disk, nodeDisk } from '@robustmq/wal';
import { startJournal } from '../src/start-journal.js';
import { openFileMeta } from './file-meta.js';

const [directories = '', metaPath = '', life = '', sync = 'syncs'] = process.argv.slice(2);
const [only, ...others] = directories.split(',') as [string, ...string[]]; // split() returns at least one
const directory = others.length === 0 ? only : [only, ...others];
const meta = await openFileMeta(metaPath);
const journal = await startJournal(
  { directory, segmentBytes: 64 * 1024, flushBytes: 32 * 1024, checkpointBytes: 128 * 1024, walFileBytes: 64 * 1024 },
  { disk: sync === 'claims' ? claimingDisk() : nodeDisk(), clock: systemClock, meta },
);
let values = 0;

/** Returns a disk that only pretends to sync. The power-cut test must detect it. */
function claimingDisk(): Disk {
  const disk = nodeDisk();
  const { open } = disk;
  disk.open = async (path, mode) => {
    const file = await open.call(disk, path, mode);
    return Object.defineProperties(file, { datasync: { value: async () => {} }, writeThrough: { value: undefined } });
  };
  return disk;
}

async function load(name: string): Promise<void> {
  const shard = await journal.storage.createShard(name, { cleanup: 'keep' });
  for (;;) {
    const value = `${life}-${values++}-${'x'.repeat(values % 300)}`;
    const { firstOffset } = await journal.storage.append(shard, [{ payload: Buffer.from(value) }]);
    process.stdout.write(`${name} ${firstOffset} ${value} .\n`);
  }
}

await Promise.all(Array.from({ length: 48 }, (_, i) => load(`shard-${i % 3}`)));
