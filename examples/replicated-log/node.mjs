// One node of the log.

import { startJournalNode } from 'robustmq/journal-engine';
import { peers, secret } from './cluster.mjs';

const nodeId = Number(process.argv[2]);
process.on('disconnect', () => process.exit()); // main.mjs has exited

await startJournalNode({ nodeId, peers, secret, directory: `./data/node-${nodeId}` });
process.send?.('ready');
