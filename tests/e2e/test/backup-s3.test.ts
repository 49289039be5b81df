// Runs the S3 commands of docs/backup.md on the built server and MinIO, and checks what the server reports about them.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { S3ObjectStore } from '../../../packages/storage-adapter/src/s3/s3-tier-object-store.js';
import { findMinio, MinioServer } from '../../../packages/storage-adapter/test/minio-server.js';
import { cleanUp, cleanups, resume } from '../src/clients.js';
import { installWith } from '../src/installed-program.js';
import { blocksIn, commandsIn, Reader } from '../src/manual.js';
import { repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';

const PAGE = 'docs/backup.md';
const LOCATION = 's3://my-bucket/robustmq';
const CREATE = `robust-server backups add --to ${LOCATION}`;
const PAYLOADS = Array.from({ length: 600 }, (_, at) => labelledPayload(`${at}`, 10_000));

afterEach(cleanUp);

/** Returns a machine with the SDK, and with the settings of the page in its configuration file. */
async function setUp() {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-backup-s3-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  const minio = await MinioServer.start('my-bucket');
  cleanups.push(() => minio.stop());
  const { endpoint, credentials } = minio;
  const settings = (blocksIn(repositoryRoot, PAGE).find(({ text }) => text.startsWith('[backup.s3]'))?.text ?? '')
    .replace('https://s3.example.net', endpoint)
    .replace('"ACCESS_KEY"', `"${credentials.accessKeyId}"`)
    .replace('"SECRET_KEY"', `"${credentials.secretAccessKey}"`);
  expect(settings).toContain(endpoint);
  expect(settings).toContain(credentials.secretAccessKey);
  await writeFile(join(directory, 'robust-server.toml'), `backup.pace = 1\n${settings}`);
  await mkdir(join(directory, 'programs'));
  const launcher = await installWith('@aws-sdk/client-s3', join(directory, 'programs'));
  const env = {
    PATH: `${dirname(launcher)}:${process.env['PATH']}`,
    HOME: directory,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  const objects = await S3ObjectStore.load({ bucket: 'my-bucket', prefix: 'robustmq/', endpoint, credentials });
  const start = async () => {
    const server = new ServerProcess({ cwd: directory, set: { 'journal.segment_size': '1MiB' } });
    cleanups.push(() => server.end('SIGKILL'));
    const { mqtt, http } = await server.ready();
    const metric = async () => {
      const text = await (await fetch(`http://${http}/metrics`)).text();
      return Number(/^backup_last_success_timestamp_seconds\S* (.*)$/m.exec(text)?.[1]);
    };
    return { server, url: `mqtt://${mqtt}`, metric };
  };
  const run = (...args: string[]) => runCommand(args, { launcher, cwd: directory, env });
  const reader = new Reader({
    root: repositoryRoot,
    directory,
    env: { ...env, ROBUSTMQ_CONFIG: 'robust-server.toml' },
  });
  return { directory, env, objects, reader, run, start, secret: credentials.secretAccessKey };
}

function newBytesIn(output: string): number {
  const [, value, unit = ''] = /of which ([\d.]+) (\w+) are new/.exec(output) ?? [];
  return Number(value) * 1000 ** ['B', 'kB', 'MB'].indexOf(unit);
}

(findMinio('backups in S3, end to end') ? it : it.skip)(
  'creates incremental backups in a bucket, reports them, and restores the newest',
  async () => {
    const { directory, env, objects, reader, run, start, secret } = await setUp();
    const status = async () => JSON.parse((await run('status')).stdout).backup;
    const original = await start();
    const subscriber = await resume(original.url);
    await subscriber.client.subscribeAsync('sensors/#', { qos: 1 });
    await subscriber.client.endAsync();
    const { client } = await resume(original.url, { clientId: 'publisher', reconnectPeriod: 0 });
    for (let at = 0; at < PAYLOADS.length; at += 20)
      await Promise.all(PAYLOADS.slice(at, at + 20).map((one) => client.publishAsync('sensors/1', one, { qos: 1 })));
    expect(await original.metric()).toBe(0);

    const withoutSdk = await runCommand(['backups', 'add', '--to', LOCATION, '--config', 'robust-server.toml'], {
      cwd: directory,
      env,
    });
    expect(withoutSdk.stderr).toMatch(/needs the package @aws-sdk\/client-s3, which is not installed/);
    expect(await status()).toMatchObject({
      problem: 'failed',
      failure: { error: expect.stringMatching(/not installed/) },
    });

    const full = newBytesIn(await reader.type(PAGE, CREATE));
    expect(full).toBeGreaterThan(6e6);
    expect(newBytesIn(await reader.type(PAGE, CREATE))).toBeLessThan(full / 3);

    // The largest files are closed segments, which both backups share.
    const files = await objects.list('files/', { max: 1000 });
    const [missing, truncated] = files.toSorted((one, other) => other.size - one.size).map(({ key }) => key);
    await objects.delete([missing ?? '']);
    await objects.overwrite(truncated ?? '', Buffer.from('x'));
    const repaired = await reader.type(PAGE, CREATE, { own: { '--keep 7': '--keep 1' } });
    expect(repaired).toMatch(/deleted 2 old backups/);
    const listed = await run('backups', 'list', '--from', LOCATION, '--json', '--config', 'robust-server.toml');
    const backups: { createdAt: string; sizeBytes: number }[] = JSON.parse(listed.stdout);
    const stored = await objects.list('files/', { max: 1000 });
    expect(backups).toMatchObject([{ sizeBytes: stored.reduce((sum, { size }) => sum + size, 0) }]);
    const settings = await objects.read(stored.find(({ key }) => key.endsWith('.toml'))?.key ?? '');
    expect(settings?.toString()).toContain('[backup.s3]');
    expect(settings?.toString()).not.toContain(secret);
    const createdSeconds = Date.parse(backups[0]?.createdAt ?? '') / 1000;
    expect(await original.metric()).toBe(createdSeconds);
    expect(await reader.type(PAGE, `robust-server backups check --from ${LOCATION}`)).toMatch(/ is valid: /);

    await original.server.end('SIGKILL');
    await rm(join(directory, 'data'), { recursive: true });
    await reader.type(PAGE, `robust-server restore --from ${LOCATION}`);
    const restored = await start();
    expect(await (await resume(restored.url)).until(({ length }) => length === PAYLOADS.length)).toEqual(PAYLOADS);
    expect(await restored.metric()).toBe(createdSeconds);
    expect(await status()).toEqual({
      last: expect.objectContaining({ location: LOCATION, restoredMs: expect.any(Number) }),
    });

    const commands = commandsIn(repositoryRoot, PAGE).filter((command) => command.includes('s3://'));
    expect([...reader.typed]).toEqual(commands.map((command) => `${PAGE}: ${command}`));
  },
  240_000,
);
