// A process that opens a journal, prints `shard offset value .` for each record, and exits.

import { systemClock } from '@robustmq/stdx/clock';
import type { Offset } from '@robustmq/storage-adapter';
import { nodeDisk } from '@robustmq/wal';
import { startJournal } from '../src/start-journal.js';
import { openFileMeta } from './file-meta.js';

const [directory = '', metaPath = ''] = process.argv.slice(2);
const meta = await openFileMeta(metaPath);
const journal = await startJournal({ directory }, { disk: nodeDisk(), clock: systemClock, meta });
for (const shard of await journal.storage.listShards()) {
  for (let from = 0 as Offset; ; ) {
    const { records, next, end } = await journal.storage.read(shard, { from, maxRecords: 1000, maxBytes: 1 << 20 });
    process.stdout.write(records.map(({ offset, payload }) => `${shard} ${offset} ${payload} .\n`).join(''));
    if (next >= end) break;
    from = next;
  }
}
await journal.close();
