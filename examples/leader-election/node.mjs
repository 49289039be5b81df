// One process of an application. It embeds a Raft node, and does its work only while it is the elected leader.

import { once } from 'node:events';
import { startMeta } from 'robustmq/meta-raft';
import { campaign } from 'robustmq/meta-raft/client';

const peers = { 1: '127.0.0.1:7001', 2: '127.0.0.1:7002', 3: '127.0.0.1:7003' };
const nodeId = Number(process.argv[2]);
process.on('disconnect', () => process.exit()); // main.mjs has exited

const meta = await startMeta({ clusterName: 'election', nodeId, peers, directory: `./data/${nodeId}` });

for (;;) {
  const { signal } = await campaign(meta.client, { key: 'scheduler/leader', value: String(nodeId), ttlMs: 3_000 });
  await once(signal, 'abort'); // a real leader works here, until the signal aborts
}
