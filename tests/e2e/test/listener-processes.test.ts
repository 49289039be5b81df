// Signals or kills some or all processes of a multi-process server (mqtt.processes). Uses the built server and a
// Node version whose processes can share a port.

import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { CheckedLoad } from '../src/checked-load.js';
import { freePort, NODE_24, ServerProcess } from '../src/server-process.js';

const isThere = existsSync(NODE_24);
if (!isThere) process.stderr.write(`skipped: ${NODE_24} is not there; .ci/run installs it\n`);
const onNode24 = isThere ? it : it.skip;

const LISTENER_PROCESSES = 3;
let directory = '';
let address = '';
const running: ServerProcess[] = [];

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-processes-'));
  address = `127.0.0.1:${await freePort()}`;
});

afterAll(async () => {
  await Promise.all(running.map((server) => server.end('SIGKILL')));
  await rm(directory, { recursive: true, force: true });
});

function start(dataPath: string, env: Readonly<Record<string, string>> = { ROBUSTMQ_NODE: NODE_24 }): ServerProcess {
  const set = { 'mqtt.processes': String(LISTENER_PROCESSES + 1), 'mqtt.listeners.tcp.bind': address };
  const server = new ServerProcess({ dataPath: join(directory, dataPath), set, env });
  running.push(server);
  return server;
}

async function childrenOf({ pid }: ServerProcess): Promise<number[]> {
  const children = await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8');
  return children.trim().split(' ').map(Number);
}

/** An orphan that has exited stays a zombie until init reaps it, which may take seconds. */
function isAlive(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
}

onNode24(
  'listener processes ignore SIGUSR1 and SIGUSR2',
  async () => {
    const server = start('signals');
    await server.ready();
    const listeners = await childrenOf(server);
    await using load = await CheckedLoad.start([address], 1);
    await load.goesOn();
    for (const signal of ['SIGUSR1', 'SIGUSR2']) for (const pid of listeners) process.kill(pid, signal);
    await load.allGoOn();
    expect(await childrenOf(server)).toEqual(listeners);
    expect((await load.end()).faults).toEqual([]);

    // The inspector announces itself on standard error, which the server quotes when the process ends.
    for (const pid of listeners) process.kill(pid, 'SIGKILL');
    const again = listeners.map((_, at) => `listener process ${at + 1} accepts clients again`);
    await Promise.all(again.map((text) => server.waitFor(({ msg }) => msg === text)));
    expect(server.transcript()).toContain('killed by SIGKILL');
    expect(server.transcript()).not.toMatch(/debugger|inspector/i);
    expect(await server.end('SIGTERM')).toBe(0);
  },
  90_000,
);

onNode24(
  'no acknowledged message is lost, whichever processes of the server are killed',
  async () => {
    let server = start('data');
    await server.ready();
    const listeners = await childrenOf(server);
    expect(listeners).toHaveLength(LISTENER_PROCESSES);
    await using load = await CheckedLoad.start([address], 1);

    await load.goesOn();
    for (const pid of listeners) process.kill(pid, 'SIGKILL');
    const again = listeners.map((_, at) => `listener process ${at + 1} accepts clients again`);
    await Promise.all(again.map((text) => server.waitFor(({ msg }) => msg === text)));
    await load.allGoOn();
    expect(Math.max(...load.reconnects.values())).toBeGreaterThan(0);

    const left = await childrenOf(server);
    await server.end('SIGKILL');
    server = start('data'); // at once: the port must be free
    await server.ready();
    expect(left.filter(isAlive)).toEqual([]);
    await load.allGoOn();

    const second = start('other data');
    expect((await second.exited).code).not.toBe(0);
    expect(second.transcript()).toContain(`${address}: the port is in use`);

    const { acknowledged, faults } = await load.end();
    expect(faults).toEqual([]);
    expect(acknowledged).toBeGreaterThan(0);

    // Signal the whole process group, as a terminal or a service manager does.
    for (const pid of await childrenOf(server)) process.kill(pid, 'SIGTERM');
    expect(await server.end('SIGTERM')).toBe(0);
    expect(server.lines.filter(({ msg }) => msg.startsWith('listener process'))).toEqual([]);
  },
  90_000,
);
