// Starts three processes of node.mjs, kills their leader, and waits for its successor.

import { fork } from 'node:child_process';
import { connectMeta, observeLeader } from 'robustmq/meta-raft/client';

const nodes = ['1', '2', '3'].map((id) => fork(new URL('node.mjs', import.meta.url), [id]));
for (const node of nodes) node.on('exit', (code) => code && process.exit(code)); // it failed to start

const meta = connectMeta({ endpoints: ['127.0.0.1:7001', '127.0.0.1:7002'], requestTimeoutMs: 60_000 });
for await (const leader of observeLeader(meta, { key: 'scheduler/leader' })) {
  if (leader === undefined) continue;
  console.log(`node ${leader.value} is the leader, with fencing token ${leader.token}`);
  if (nodes.some((node) => node.killed)) process.exit(); // the nodes exit too
  console.log(`killing node ${leader.value}`);
  nodes[Number(leader.value) - 1].kill('SIGKILL');
}
