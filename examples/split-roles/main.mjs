// Runs three meta-only and three broker-only nodes on this machine, until Ctrl-C.

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const NODES = [
  { id: 1, program: 'meta-only', grpc: '127.0.0.1:7201' },
  { id: 2, program: 'meta-only', grpc: '127.0.0.1:7202' },
  { id: 3, program: 'meta-only', grpc: '127.0.0.1:7203' },
  { id: 4, program: 'broker-only', grpc: '127.0.0.1:7204', mqtt: '127.0.0.1:1883' },
  { id: 5, program: 'broker-only', grpc: '127.0.0.1:7205', mqtt: '127.0.0.1:1893' },
  { id: 6, program: 'broker-only', grpc: '127.0.0.1:7206', mqtt: '127.0.0.1:1903' },
];

function start({ id, program, grpc, mqtt }) {
  const settings = [`node_id=${id}`, `grpc.bind=${grpc}`, ...(mqtt ? [`mqtt.listeners.tcp.bind=${mqtt}`] : [])];
  const flags = ['--config', 'cluster.toml', '--data-path', `data/${id}`, ...settings.flatMap((one) => ['--set', one])];
  const log = openSync(`data/${id}.log`, 'a');
  // Detached, so that Ctrl-C reaches only this script, which stops the brokers first.
  const child = spawn(program, ['start', ...flags], { stdio: ['ignore', log, log], detached: true });
  const exited = once(child, 'exit').then(([code, signal]) => {
    console.log(`node ${id} exited with ${signal ?? code}; its log is data/${id}.log`);
    if (!code) return; // stopped or killed: the other nodes continue
    process.exitCode = code;
    void stop();
  });
  return { id, program, mqtt, child, exited };
}

/** `status` exits with 0 once the node is ready. */
async function isReady({ id, program }) {
  const [code] = await once(spawn(program, ['status', '--data-path', `data/${id}`], { stdio: 'ignore' }), 'exit');
  return code === 0;
}

let isStopping = false;
async function stop() {
  if (isStopping) return;
  isStopping = true;
  for (const { child, exited } of nodes.toReversed()) {
    child.kill('SIGTERM');
    await exited;
  }
}

mkdirSync('data', { recursive: true });
// The nodes need one secret. Commands other than `status` need it too, so set the variable yourself to run them.
process.env.ROBUSTMQ_GRPC__SECRET ??= randomBytes(32).toString('hex');
const nodes = NODES.map(start);
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, stop);

for (const node of nodes) {
  while (!isStopping && !(await isReady(node))) await sleep(500);
  if (isStopping) break;
  const address = node.mqtt ? ` at mqtt://${node.mqtt}` : '';
  console.log(`node ${node.id} (${node.program}, pid ${node.child.pid}) is ready${address}`);
}
