// One process of full-disk.test.ts, with the default settings. It exits with 0 once its workload is complete.

import { join } from 'node:path';
import { startJournal } from '@robustmq/journal-engine';
import { startMeta } from '@robustmq/meta-raft';
import { createBroker } from '@robustmq/mqtt-broker';
import { LevelShardStorage } from '@robustmq/storage-adapter';
import { runQueueWorkload } from './queue-workload.js';
import { Run } from './run.js';
import { runShardWorkload } from './shard-workload.js';

const run = new Run(JSON.parse(process.argv[2] ?? ''));
const { storage, seed, directory } = run.options;
const warn = (fields: unknown, text?: string) =>
  process.stderr.write(`${text} ${JSON.stringify(fields).slice(0, 300)}\n`);
const logger = { warn, error: warn };

async function openBroker() {
  if (storage === 'level') return await createBroker({ directory, logger });
  const { client: meta } = await startMeta({ nodeId: 1, clusterName: 'c', directory: join(directory, 'meta'), logger });
  const journal = await startJournal({ directory: join(directory, 'journal'), logger }, { meta });
  return await createBroker({ storage: journal.storage, meta, logger });
}

const openStorage = async () =>
  storage === 'level'
    ? await LevelShardStorage.open({ directory, logger })
    : (await startJournal({ directory, logger })).storage;

setInterval(() => {}, 60_000); // the timers of a storage do not keep a process alive
if (seed % 3 === 0) await runQueueWorkload(run, await openBroker());
else await runShardWorkload(run, await openStorage());
process.exit(0);
