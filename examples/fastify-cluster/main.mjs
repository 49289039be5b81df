// Starts three instances on this machine. In production, each machine runs one instance.mjs.

import { fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';

const env = { CLUSTER_SECRET: randomUUID(), ...process.env };
const instances = ['1', '2', '3'].map((id) =>
  fork('instance.mjs', [id], { env }).on('exit', (code, signal) =>
    console.log(`instance ${id} exited with ${code ?? signal}`),
  ),
);

function stop() {
  for (const instance of instances) instance.kill('SIGTERM');
}
process.on('SIGINT', stop).on('SIGTERM', stop);
