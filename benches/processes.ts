// Starts, measures and stops child processes. Linux only.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export const SERVER_CORE = 0;
export const CLIENT_CORE = 1;
const POLL_INTERVAL_MS = 10;
const POLL_TIMEOUT_MS = 60_000;
const CAN_PIN = cpus().length > 1 && spawnSync('taskset', ['-V']).error === undefined;

const children: ChildProcess[] = [];
/** Below the ephemeral range, so that no outgoing connection takes a port before its server binds it. */
let nextPort = 20_000 + (process.pid % 10) * 1000;

export function pinned(core: number, command: readonly string[]): readonly string[] {
  return CAN_PIN ? ['taskset', '-c', String(core), ...command] : command;
}

export function moveToCore(core: number, pids: readonly (number | undefined)[]): void {
  if (CAN_PIN) for (const pid of pids) spawnSync('taskset', ['-a', '-c', '-p', String(core), String(pid)]);
}

/** Keeps the clients in this process off the server's core. */
export const pinToClientCore = (): void => moveToCore(CLIENT_CORE, [process.pid]);

/** Compiles a C program of this folder into `directory`, and returns its path. */
export function compile(name: string, directory: string): string {
  const program = join(directory, name);
  const args = ['-O2', '-pthread', '-o', program, `benches/${name}.c`, '-lm'];
  const { error, status, stderr } = spawnSync('cc', args, { encoding: 'utf8', timeout: POLL_TIMEOUT_MS });
  if (error) throw new Error(`cannot run the C compiler "cc" (${error.message}). Install gcc or clang.`);
  if (status !== 0) throw new Error(`cannot compile ${name}.c, which needs Linux and glibc 2.35 or newer: ${stderr}`);
  return program;
}

/** The secret of the benchmarks' clusters, with which a client reaches them. */
export const CLUSTER_ACCESS = { secret: randomBytes(32).toString('hex'), tls: 'from-secret' } as const;

/** Starts a process. Its standard error is shown only if it exits with an error. */
export function launch([program = '', ...args]: readonly string[], env: NodeJS.ProcessEnv = {}): ChildProcess {
  const secret = args.some((one) => one.startsWith('meta.peers')) && { ROBUSTMQ_GRPC__SECRET: CLUSTER_ACCESS.secret };
  const child = spawn(program, args, {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, ...secret, ...env },
  });
  let output = '';
  child.stderr.on('data', (chunk) => {
    output = (output + chunk).slice(-2000);
  });
  child.on('error', (error) => console.error(error.message));
  child.on('close', (code) => code && console.error(`${program} exited with ${code}:\n${output}`));
  children.push(child);
  return child;
}

export const isRunning = (child: ChildProcess): boolean => child.exitCode === null && child.signalCode === null;

export async function stop(child: ChildProcess, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
  if (!isRunning(child)) return;
  child.kill(signal);
  await once(child, 'exit');
}

export const processCount = (): number => children.length;

/** Kills the processes that were launched after `processCount()` returned `count`. */
export async function killProcessesAfter(count: number): Promise<void> {
  await Promise.all(children.slice(count).map((child) => stop(child)));
}

/** Calls `probe` until it returns true. An error counts as false. */
export async function poll(
  what: string,
  probe: () => Promise<boolean>,
  intervalMs = POLL_INTERVAL_MS,
  timeoutMs = POLL_TIMEOUT_MS,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await probe().catch(() => false))) {
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting for ${what}`);
    await sleep(intervalMs);
  }
}

export async function freePort(): Promise<number> {
  for (;;) {
    const port = nextPort++;
    const server = createServer().listen(port, '127.0.0.1');
    try {
      await once(server, 'listening');
    } catch {
      continue; // in use
    }
    await once(server.close(), 'close');
    return port;
  }
}

export async function waitForPort(server: ChildProcess, port: number): Promise<void> {
  await poll(`port ${port}`, async () => {
    if (!isRunning(server)) return true;
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    socket.destroy();
    return true;
  });
  if (!isRunning(server)) throw new Error('the server exited during startup');
}

/** Returns the CPU time in microseconds that the threads of the processes use while `work` runs. */
export async function cpuMicroseconds(
  processes: readonly ChildProcess[],
  work: () => Promise<unknown>,
): Promise<number> {
  return (await cpuMicrosecondsEach(processes, work)).reduce((sum, us) => sum + us);
}

export async function cpuMicrosecondsEach(
  processes: readonly ChildProcess[],
  work: () => Promise<unknown>,
): Promise<number[]> {
  const usedNs = ({ pid }: ChildProcess) =>
    readdirSync(`/proc/${pid}/task`)
      .map((thread) => Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10))
      .reduce((sum, ns) => sum + ns);
  const before = processes.map((child) => ({ child, ns: usedNs(child) }));
  await work();
  return before.map(({ child, ns }) => (usedNs(child) - ns) / 1000);
}

/** Returns the bytes that a process has read from sockets and files. */
export function bytesRead({ pid }: ChildProcess): number {
  return Number(/rchar:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}

export function residentMib({ pid }: ChildProcess): number {
  return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;
}

export async function elapsedMs(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}
