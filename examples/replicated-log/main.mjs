// Starts three processes of node.mjs, and appends to a log before and after killing the node that writes it.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { RemoteShardStorage } from 'robustmq/journal-engine/client';
import { peers, secret } from './cluster.mjs';

const nodes = Object.keys(peers).map((id) => fork(new URL('node.mjs', import.meta.url), [id]));
for (const node of nodes) node.on('exit', (code) => code && process.exit(code)); // it failed to start
await Promise.all(nodes.map((node) => once(node, 'message')));

const storage = await RemoteShardStorage.open({ peers, secret });
const shard = await storage.ensureShard('orders', { retentionMs: 86_400_000 });

for (const payload of ['ordered', 'paid', 'shipped']) {
  // Resolves when two of the three nodes have synced the record. A retry after a failover is stored only once.
  const { firstOffset } = await storage.append(shard, [{ payload }]);
  const writer = await storage.writerOf(shard);
  console.log(`node ${writer} wrote "${payload}" at offset ${firstOffset}`);
  if (payload !== 'paid') continue;
  console.log(`killing node ${writer}`);
  nodes[writer - 1].kill('SIGKILL');
}

const stop = new AbortController();
for await (const { payload } of storage.consume(shard, { group: 'billing', retry: true, signal: stop.signal })) {
  console.log(`billing read "${payload}"`);
  if (String(payload) === 'shipped') stop.abort();
}

await storage.close();
for (const node of nodes) node.kill();
