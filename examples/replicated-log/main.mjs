// Starts three processes of node.mjs, and appends to a log before and after killing the node that writes it.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { RemoteShardStorage } from 'robustmq/journal-engine/client';
import { connectMeta } from 'robustmq/meta-raft/client';
import { clusterName, peers } from './cluster.mjs';

const nodes = Object.entries(peers).map(([id, address]) => ({ node: Number(id), address }));
const children = new Map(nodes.map(({ node }) => [node, fork(new URL('node.mjs', import.meta.url), [String(node)])]));
for (const child of children.values()) child.on('exit', (code) => code && process.exit(code)); // it failed to start
await Promise.all([...children.values()].map((child) => once(child, 'message')));

const meta = connectMeta({ endpoints: Object.values(peers) });
const storage = await RemoteShardStorage.open({ clusterName }, { meta, findNodes: async () => nodes });
const shard = await storage.createShard('orders', { cleanup: 'delete', retentionMs: 86_400_000 });

/** Resolves when two of the three nodes have synced the record. A retry after a failover is stored only once. */
async function append(text) {
  const { firstOffset } = await storage.append(shard, [{ payload: Buffer.from(text) }]);
  console.log(`node ${await storage.writerOf(shard)} wrote "${text}" at offset ${firstOffset}`);
  return firstOffset;
}

const from = await append('ordered');
await append('paid');

const writer = await storage.writerOf(shard);
console.log(`killing node ${writer}`);
children.get(writer).kill('SIGKILL');
await once(children.get(writer), 'exit');

await append('shipped');
const { records } = await storage.read(shard, { from, maxRecords: 100, maxBytes: 1_000_000 });
console.log(`the log has: ${records.map(({ payload }) => payload).join(', ')}`);

await storage.close();
await meta.close();
for (const child of children.values()) child.kill();
