// Starts three processes of node.mjs, and appends to a log before and after killing the node that writes it.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { RemoteShardStorage } from 'robustmq/journal-engine/client';
import { peers, secret } from './cluster.mjs';

const nodes = Object.keys(peers).map(Number);
const children = new Map(nodes.map((node) => [node, fork(new URL('node.mjs', import.meta.url), [String(node)])]));
for (const child of children.values()) child.on('exit', (code) => code && process.exit(code)); // it failed to start
await Promise.all([...children.values()].map((child) => once(child, 'message')));

const storage = await RemoteShardStorage.open({ peers, secret });
const shard = await storage.createShard('orders', { retentionMs: 86_400_000 });

/** Resolves when two of the three nodes have synced the record. A retry after a failover is stored only once. */
async function append(text) {
  const { firstOffset } = await storage.append(shard, [{ payload: text }]);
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
const { records } = await storage.read(shard, { from });
console.log(`the log has: ${records.map(({ payload }) => payload).join(', ')}`);

await storage.close();
for (const child of children.values()) child.kill();
