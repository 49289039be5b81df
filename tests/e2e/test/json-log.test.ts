import { spawnSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups } from '../src/clients.js';
import { repositoryRoot, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

it('a warning of Node.js becomes a log record', async () => {
  const program = encodeURIComponent(`process.on('SIGUSR2', () => process.emitWarning('too many listeners'))`);
  const server = new ServerProcess({ env: { NODE_OPTIONS: `--import=data:text/javascript,${program}` } });
  cleanups.push(async () => void (await server.end('SIGKILL')));
  await server.ready();
  server.signal('SIGUSR2');
  await server.waitFor(({ msg }) => msg.includes('SIGUSR2'));
  await server.end();
  expect(server.text).toBe('');
  expect(server.lines).toContainEqual(expect.objectContaining({ level: 'warn', msg: 'Warning: too many listeners' }));
});

it('a fatal error is JSON if standard error goes to the log', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-log-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  await writeFile(join(directory, 'file'), '');
  const launcher = join(repositoryRoot, 'apps/robust-server/dist/bin/robust-server');
  const { stdout } = spawnSync('sh', ['-c', '"$0" start --data-path file 2>&1', launcher], {
    cwd: directory,
    encoding: 'utf8',
  });
  const records = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(records.at(-1)).toMatchObject({ level: 'fatal', msg: expect.stringContaining('robust-server: ') });
});
