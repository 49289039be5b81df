// A single server of 0.14.0 records no settings, so only the file in the working directory shows that it had rules.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups } from '../src/clients.js';
import { launcherOf } from '../src/earlier-server.js';
import { runCommand, ServerProcess } from '../src/server-process.js';

const launcher = launcherOf('b8b43a8c') ?? '';
const REFUSAL = /last served with access rules.*Pass --config \S+robust-server.toml/;

afterEach(cleanUp);

(launcher ? it : it.skip)(
  'the data of 0.14.0 passes `config check` and starts only with the file that has its rules',
  async () => {
    const cwd = await mkdtemp(join(tmpdir(), 'robustmq-forgotten-'));
    cleanups.push(() => rm(cwd, { recursive: true, force: true }));
    const dataPath = join(cwd, 'data');
    const withFile = ['--config', 'robust-server.toml'];
    const launch = (args: string[], program = {}) => {
      const server = new ServerProcess({ cwd, dataPath, args, ...program });
      cleanups.push(() => server.end('SIGKILL'));
      return server;
    };
    await writeFile(join(cwd, 'robust-server.toml'), 'mqtt.acl.rules = ["allow all plant/#"]');
    const old = launch(withFile, { launcher });
    await old.ready();
    await old.end();

    const check = (...args: string[]) => runCommand(['config', 'check', '--data-path', dataPath, ...args], { cwd });
    expect(await check()).toMatchObject({ code: 78, stderr: expect.stringMatching(REFUSAL) });
    expect(await check(...withFile)).toMatchObject({ code: 0 });
    // The second start no longer finds the data as 0.14.0 left it.
    for (const _attempt of [1, 2]) await expect(launch([]).ready()).rejects.toThrow(REFUSAL);
    await launch(withFile).ready();
  },
  120_000,
);
