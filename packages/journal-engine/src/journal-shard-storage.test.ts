import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { describeShardStorage } from '@robustmq/storage-adapter/suite';
import { nodeDisk } from '@robustmq/wal';
import { startJournal } from './start-journal.js';

// Hundreds of syncs are slow on a busy machine. No test here waits for a timer.

/** The metadata outlives the journal, so there is one instance per directory. */
const metas = new Map<string, MemoryMeta>();

describeShardStorage('the journal, one node', {
  persistent: true,
  unsupportedCapabilities: [],
  clock: 'given',
  open: async (directory, clock) => {
    const meta = metas.get(directory) ?? createMemoryMeta({ clock });
    metas.set(directory, meta);
    const options = { directory, segmentBytes: 256, indexIntervalBytes: 64, offsetCommitIntervalMs: 0 };
    const journal = await startJournal(options, { disk: nodeDisk(), clock, meta: meta.connect() });
    return journal.storage;
  },
});
