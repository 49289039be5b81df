#!/usr/bin/env node
// The command that package managers install, because they cannot wrap a shell script on Windows. On other systems it
// hands over to that script. scripts/launchers.mjs fills in the values that all launchers share.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { constants, totalmem } from 'node:os';
import { fileURLToPath } from 'node:url';

const args = process.argv.slice(2);
const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

if (process.platform === 'win32') runBundle(process.env);
else runShellLauncher(['bin/__APP__', '../bin/__APP__'].map(beside).find(existsSync));

function runBundle(env) {
  const limit = env.ROBUSTMQ_MEMORY_LIMIT_MIB || String(Math.floor(totalmem() / 2 ** 20));
  if (!/^[1-9]\d{0,7}$/.test(limit)) fail(64, '__INVALID_LIMIT__');
  const memory = Number(limit);
  env.ROBUSTMQ_MEMORY_LIMIT_MIB = String(memory);
  env.UV_THREADPOOL_SIZE ||= '__THREADS__';
  const options = (env.ROBUSTMQ_NODE_OPTIONS ?? '__NODE_OPTIONS__').split(/\s+/).filter(Boolean);
  if (!/max.(old.space|heap).size/.test(`${env.NODE_OPTIONS} ${options}`))
    options.unshift(`--max-old-space-size=${Math.floor(__HEAP_MIB__)}`);
  // The console sends these to the program too. This process must outlast it, because Node's children end with it.
  for (const signal of ['SIGINT', 'SIGBREAK', 'SIGHUP']) process.on(signal, () => {});
  run(env.ROBUSTMQ_NODE || process.execPath, [...options, beside('__APP__.mjs'), ...args]);
}

function runShellLauncher(script) {
  process.execve?.('/bin/sh', ['sh', script, ...args], process.env);
  // Before Node 22.15, a process cannot replace itself.
  const child = run('/bin/sh', [script, ...args]);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'])
    process.on(signal, () => child.kill(signal));
  // SIGKILL cannot be forwarded, but it closes the watchdog's input.
  const watchdog = spawn('/bin/sh', ['-c', `read -r _; kill -9 ${child.pid}`], { detached: true });
  process.on('exit', () => watchdog.kill('SIGKILL'));
}

function run(program, programArgs) {
  return spawn(program, programArgs, { stdio: 'inherit' })
    .on('error', (error) => fail(69, `cannot start ${program}: ${error.message}`))
    .on('exit', (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
}

function fail(code, message) {
  console.error(`__APP__: ${message}`);
  process.exit(code);
}
