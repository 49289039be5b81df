// One node of the log. The journal stores the records, and the metadata service tracks their writer and replicas.

import { JOURNAL_NODE_SERVICES, startJournalNode } from 'robustmq/journal-engine';
import { META_SERVICES, startMeta } from 'robustmq/meta-raft';
import { startRpcServer } from 'robustmq/node-runtime';
import { clusterName, peers } from './cluster.mjs';

const nodeId = Number(process.argv[2]);
process.on('disconnect', () => process.exit()); // main.mjs has exited

const rpc = await startRpcServer({ bind: peers[nodeId], services: [...META_SERVICES, ...JOURNAL_NODE_SERVICES] });
const meta = await startMeta({ clusterName, nodeId, peers, directory: `./data/${nodeId}/meta` }, { rpc });
await startJournalNode(
  { clusterName, nodeId, peers, directory: `./data/${nodeId}/journal`, replicationFactor: 3 },
  { meta: meta.client, rpc },
);
process.send?.('ready');
