// Starts three processes of node.mjs, kills their leader, and waits for its successor.

import { fork } from 'node:child_process';
import { once } from 'node:events';

const nodes = [1, 2, 3].map((id) => ({ id, child: fork(new URL('node.mjs', import.meta.url), [String(id)]) }));
for (const { child } of nodes) child.on('exit', (code) => code && process.exit(code)); // a node failed to start

const nextLeader = () => Promise.race(nodes.map((node) => once(node.child, 'message').then(() => node)));

const leader = await nextLeader();
console.log(`killing node ${leader.id}`);
leader.child.kill('SIGKILL');
await nextLeader();

for (const { child } of nodes) child.kill();
