// The release archive is small and complete, and runs wherever it is unpacked with only Node installed.

import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';

const run = promisify(execFile);

describe('the archive', () => {
  let scratch: string;
  let archive: string;
  let home: string;

  beforeAll(async () => {
    scratch = await mkdtemp(join(tmpdir(), 'robustmq-archive-'));
    await run(process.execPath, [join(repositoryRoot, 'scripts/package.mjs'), '--built', '--out', scratch]);
    const name = (await readdir(scratch)).find((file) => file.endsWith('.tar.gz')) ?? '';
    archive = join(scratch, name);
    const place = join(scratch, 'a place with spaces');
    await run('mkdir', [place]);
    await run('tar', ['-xzf', archive, '-C', place]);
    home = join(place, name.replace(/\.tar\.gz$/, ''));
  }, 180_000);

  afterAll(async () => {
    await rm(scratch, { recursive: true, force: true });
  });

  it('is named after version, operating system and architecture, and is under 10 MB', async () => {
    expect(archive).toMatch(new RegExp(`/robustmq-\\d+\\.\\d+\\.\\d+-${process.platform}-${process.arch}\\.tar\\.gz$`));
    expect((await stat(archive)).size).toBeLessThan(10_000_000);
  });

  it('contains the command, its configuration and the licences', async () => {
    expect(await readdir(home)).toEqual(
      expect.arrayContaining([
        'LICENSE',
        'README.md',
        'THIRD-PARTY-NOTICES.txt',
        'sbom.cdx.json',
        'bin',
        'config',
        'docs',
        'lib',
      ]),
    );
    for (const file of ['robust-server.toml', 'cluster-node.toml']) {
      const check = await runCommand(['config', 'check', '--config', join(home, 'config', file)], {
        launcher: join(home, 'bin/robust-server'),
      });
      expect({ file, code: check.code, stderr: check.stderr }).toEqual({ file, code: 0, stderr: '' });
    }
  }, 30_000);

  it('starts from any directory, through a symbolic link, and serves clients', async () => {
    const link = join(scratch, 'robust-server');
    await run('ln', ['-s', join(home, 'bin/robust-server'), link]);
    const server = new ServerProcess({ launcher: link, cwd: tmpdir(), dataPath: join(scratch, 'data') });
    const { mqtt: address } = await server.ready();
    const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
    await client.publishAsync('from/the/archive', 'hello', { qos: 1, retain: true });
    await client.endAsync();
    expect(await server.end()).toBe(0);
  }, 30_000);

  it.each(['npm install', 'pnpm add'])(
    '%s installs the package offline, with commands and libraries',
    async (install) => {
      const project = await mkdtemp(join(scratch, 'project-'));
      await writeFile(join(project, 'package.json'), '{"private": true, "type": "module"}');
      const [file = ''] = (await readdir(scratch)).filter((name) => /^robustmq-\d.*\.tgz$/.test(name));
      const program = `
      import { createBroker } from 'robustmq';
      const broker = await createBroker({ port: 0 });
      console.log(broker.addresses.length);
      await broker.close();`;
      const env = {
        PATH: `${join(repositoryRoot, 'node_modules/.bin')}:${process.env['PATH']}`,
        HOME: project,
      };
      const type = async (command: string) => (await run('sh', ['-c', command], { cwd: project, env })).stdout;
      await type(`${install} --offline ../${file}`);
      expect(await type('node_modules/.bin/robust-server version')).toMatch(/^robust-server \d/);
      await writeFile(join(project, 'program.mjs'), program);
      expect(await type('node program.mjs')).toBe('1\n');
    },
    90_000,
  );

  it('the standalone libraries have no workspace-only references', async () => {
    const libraries = join(scratch, 'libraries');
    const files = await readdir(libraries);
    expect(files).toContainEqual(expect.stringMatching(/^robustmq-mqtt-broker-/));
    for (const file of files) {
      const { stdout } = await run('tar', ['-xzOf', join(libraries, file), 'package/package.json']);
      const { dependencies = {} } = JSON.parse(stdout) as { dependencies?: Readonly<Record<string, string>> };
      expect(Object.values(dependencies).filter((range) => /^(workspace|catalog):/.test(range))).toEqual([]);
    }
  });
});
