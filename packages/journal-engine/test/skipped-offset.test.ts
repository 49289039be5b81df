// Version 0.3.0 consumed an offset for an append with an invalid payload. It then wrote the next batch to the WAL, and
// crashed before acknowledging it.

import { expect, it } from '@jest/globals';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { encodeBody, recordBytes } from '../src/batch/batch-encoder.js';
import { readHeader, writeBatchHeader } from '../src/batch/batch-format.js';
import { JournalShardStorage } from '../src/journal-shard-storage.js';
import { startEngine } from '../src/start-journal.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

it.each(['the WAL', 'a checkpoint'])(
  'opens a journal whose last batch skips an offset, with the records in %s',
  async (place) => {
    const world = new SimulatedJournal();
    const engine = await startEngine(world.options, {
      disk: world.disk,
      clock: world.clock,
      meta: world.meta.connect(),
    });
    const storage = new JournalShardStorage(engine);
    const shard = await storage.createShard('jobs');
    await storage.append(shard, texts('acknowledged'));
    const { log, disk } = engine.shards.get(shard);
    const last = at(log.active.unwritten, 1);
    const header = readHeader(last.buffer);
    assert(header, 'the batch is valid');
    if (place === 'a checkpoint') await at(engine.disks.all, 0).flusher.checkpoint();
    const records = texts('never acknowledged');
    const buffer = encodeBody([{ records }], recordBytes(records), undefined);
    writeBatchHeader(buffer, { ...header, hasProducer: false, baseOffset: 2, position: log.active.bytes });
    await new Promise((written) => disk.writer.write(log, { buffer } as never, written)); // the WAL needs only the bytes

    let journal = await world.killAndStart();
    await journal.storage.append(shard, texts('next'));
    journal = await world.killAndStart();
    expect(await readAll(journal, shard)).toEqual(['0:acknowledged', '1:next']);
    await journal.close();
  },
);
