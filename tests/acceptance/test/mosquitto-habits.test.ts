// Runs the same client programs on the built server and on Mosquitto, and compares what the clients receive.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { freePort, ServerProcess } from '@robustmq/e2e/server-process';
import { HABITS, seededProgram } from '../src/habits/habits.js';
import { KNOWN_DIFFERENCES } from '../src/habits/known-differences.js';
import { runPrograms } from '../src/habits/run-programs.js';

const installed = spawnSync('mosquitto', ['-h']).error === undefined;
if (!installed) process.stderr.write('skipped: mosquitto is not installed (apt-get install mosquitto)\n');

const SEEDED = Array.from({ length: 30 }, (_, seed) => [`seed ${seed}`, seededProgram(seed)] as const);
const PROGRAMS = new Map([...Object.entries(HABITS), ...SEEDED]);

/** Resolves with a function that stops the broker. */
type Start = (directory: string, port: number) => Promise<() => Promise<unknown>>;

const startServer: Start = async (dataPath, port) => {
  const server = new ServerProcess({ dataPath, set: { 'mqtt.listeners.tcp.bind': `127.0.0.1:${port}` } });
  await server.ready();
  return () => server.end();
};

const startMosquitto: Start = async (directory, port) => {
  const file = join(directory, 'mosquitto.conf');
  const storage = `user ${userInfo().username}\npersistence true\npersistence_location ${directory}/`;
  await writeFile(file, `${storage}\nlistener ${port} 127.0.0.1\nallow_anonymous true\nset_tcp_nodelay true\n`);
  const child = spawn('mosquitto', ['-c', file], { stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(child, 'close');
  let log = '';
  await new Promise<void>((resolve, reject) => {
    child.stderr.on('data', (text) => {
      log += text;
      if (log.includes(' running')) resolve();
    });
    void closed.then(() => reject(new Error(log)));
  });
  return () => {
    child.kill();
    return closed;
  };
};

async function transcriptsOf(start: Start): Promise<string[][]> {
  const [directory, port] = [await mkdtemp(join(tmpdir(), 'robustmq-habits-')), await freePort()];
  let stop = await start(directory, port);
  const restart = async () => {
    await stop();
    stop = await start(directory, port);
  };
  try {
    return await runPrograms([...PROGRAMS.values()], { port, restart });
  } finally {
    await stop();
    await rm(directory, { recursive: true, force: true });
  }
}

const labelOf = (line: string): string => line.slice(0, line.indexOf(':'));

(installed ? describe : describe.skip)('a client gets what it gets from Mosquitto, unless a reason is listed', () => {
  let ours: string[][];
  let theirs: string[][];

  beforeAll(async () => {
    theirs = await transcriptsOf(startMosquitto);
    ours = await transcriptsOf(startServer);
  }, 180_000);

  it.each(Array.from(PROGRAMS.keys(), (name, index) => [name, index] as const))('%s', (name, index) => {
    const { lines = [], dependsOnRelease = false } = KNOWN_DIFFERENCES[name] ?? {};
    const common = theirs[index]?.filter((line) => !lines.map(labelOf).includes(labelOf(line))) ?? [];
    expect(ours[index]?.toSorted()).toEqual([...common, ...lines.filter((line) => !line.endsWith(':'))].sort());
    if (lines.length > 0 && !dependsOnRelease) expect(ours[index]).not.toEqual(theirs[index]);
  });

  it('the list names only existing habits', () => {
    expect(Object.keys(KNOWN_DIFFERENCES).filter((name) => !PROGRAMS.has(name))).toEqual([]);
  });
});
