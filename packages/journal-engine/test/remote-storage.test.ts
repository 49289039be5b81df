import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { type ManualClock, systemClock } from '@robustmq/stdx/clock';
import { describeShardStorage } from '@robustmq/storage-adapter/suite';
import { nodeDisk } from '@robustmq/wal';
import { startJournal } from '../src/start-journal.js';
import { JournalServer, remoteOf } from './rpc-server.js';
import { SharedNodes } from './shared-nodes.js';

// Hundreds of syncs are slow on a busy machine.

/** Timeouts in milliseconds that allow for the largest record. */
const PATIENCE = { appendTimeoutMs: 60_000, requestTimeoutMs: 60_000, attemptTimeoutMs: 30_000 };

async function startNode(directory: string, { clock, meta }: { clock: ManualClock; meta: MemoryMeta }) {
  const options = {
    directory,
    segmentBytes: 256,
    indexIntervalBytes: 64,
    offsetCommitIntervalMs: 0,
    compactSegmentAgeMs: 10_000, // the suite reads the shard in every simulated second until it is compacted
  };
  const journal = await startJournal(options, { disk: nodeDisk(), clock, meta: meta.connect() });
  const server = await JournalServer.start(journal.storage, { clock, claims: journal.claims });
  return {
    find: () => [server.node],
    close: async () => {
      server.close();
      await journal.close();
    },
  };
}

/** The metadata outlives the journal, so there is one instance per directory. */
const metas = new Map<string, MemoryMeta>();
const nodes = new SharedNodes();

describeShardStorage('a remote journal', {
  persistent: true,
  unsupportedCapabilities: [],
  clock: 'given',
  openers: 'many',
  raceRounds: 50,
  open: async (directory, clock) => {
    const meta = metas.get(directory) ?? createMemoryMeta({ clock });
    metas.set(directory, meta);
    return await nodes.use(
      directory,
      () => startNode(directory, { clock, meta }),
      // A real connection can break at any time, and no test advances a clock during the reconnect delay.
      (find) => remoteOf(find, { clock: systemClock, meta, options: PATIENCE }),
    );
  },
});
