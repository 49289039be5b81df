import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { SimDisk } from '@robustmq/wal/testing';
import { build } from 'esbuild';
import { type DataDirectoryOptions, openDataDirectory } from '../src/data-directory.js';

let root: string;
let count = 0;
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'robustmq-data-'));
});
afterAll(() => rm(root, { recursive: true, force: true }));

const disk = nodeDisk();

function fresh(change: Partial<DataDirectoryOptions> = {}): DataDirectoryOptions {
  return { path: join(root, `${count++}`, 'data'), clusterName: 'c', nodeId: 1, ...change };
}

/** Starts another process that opens the directory and keeps it locked. */
async function startHolder(options: DataDirectoryOptions) {
  const bundle = join(root, 'holder.mjs');
  const contents = `
    import { nodeDisk } from '@robustmq/wal';
    import { openDataDirectory } from './data-directory.js';
    await openDataDirectory(JSON.parse(process.argv[2]), { disk: nodeDisk() });
    console.log('held');
    process.stdin.resume();
  `;
  await build({
    stdin: { contents, loader: 'ts', resolveDir: join(import.meta.dirname, '../src') },
    outfile: bundle,
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['@robustmq/source'],
    mainFields: ['module', 'main'],
  });
  const holder = spawn(process.execPath, [bundle, JSON.stringify(options)], { stdio: ['pipe', 'pipe', 'inherit'] });
  await once(holder.stdout, 'data');
  return holder;
}

describe('openDataDirectory', () => {
  it('creates the directory, persists its identity, and unlocks it on close', async () => {
    const options = fresh();
    const first = await openDataDirectory(options, { disk });
    expect(first.state).toBe('new');
    expect(first.within('meta', 'log')).toBe(join(options.path, 'meta', 'log'));
    expect(JSON.parse(await readFile(join(options.path, 'identity.json'), 'utf8'))).toMatchObject({
      format: 1,
      id: first.id,
      cluster_name: 'c',
      node_id: 1,
      created: expect.stringMatching(/^\d{4}-\d\d-\d\dT/),
    });
    await first.close();

    const second = await openDataDirectory(options, { disk });
    expect(second).toMatchObject({ state: 'existing', id: first.id });
    await second.close();
    expect(await readdir(options.path)).toEqual(['identity.json']);
  });

  it('rejects a change of the metadata backend', async () => {
    const [ours, etcds] = [fresh(), fresh({ metadata: 'etcd' })];
    for (const options of [ours, etcds]) await (await openDataDirectory(options, { disk })).close();
    await (await openDataDirectory({ ...ours, metadata: 'embedded' }, { disk })).close();
    await (await openDataDirectory(etcds, { disk })).close();
    for (const moved of [
      { ...ours, metadata: 'etcd' as const },
      { ...etcds, metadata: 'embedded' as const },
    ]) {
      await expect(openDataDirectory(moved, { disk })).rejects.toMatchObject({
        code: 'DATA_PATH_MISMATCH',
        message: expect.stringContaining(`not ${moved.metadata}`),
      });
    }
  });

  it('rejects a locked directory, names the holder, and changes nothing', async () => {
    const options = fresh();
    const held = await openDataDirectory(options, { disk });
    await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({
      code: 'DATA_PATH_IN_USE',
      message: expect.stringContaining(`process ${process.pid}`),
    });
    await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({ code: 'DATA_PATH_IN_USE' });
    await held.close();
    await (await openDataDirectory(options, { disk })).close();
  });

  it('takes over from a process that was killed', async () => {
    const options = fresh();
    const holder = await startHolder(options);
    try {
      await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({
        code: 'DATA_PATH_IN_USE',
        message: expect.stringContaining(`process ${holder.pid}`),
      });
    } finally {
      holder.kill('SIGKILL');
      await once(holder, 'exit');
    }
    const taken = await openDataDirectory(options, { disk });
    expect(taken.state).toBe('existing');
    await taken.close();
  });

  it('opens the directory of a process that was killed before its first write', async () => {
    const options = fresh();
    await (await openDataDirectory(options, { disk })).close();
    const holder = await startHolder(options);
    holder.kill('SIGKILL');
    await once(holder, 'exit');
    await rm(join(options.path, 'identity.json'));
    expect(await readdir(options.path)).toHaveLength(1); // its lock
    const taken = await openDataDirectory(options, { disk });
    expect(taken.state).toBe('new');
    await taken.close();
  });

  it.each([
    ['another cluster', { clusterName: 'd' }, 'belongs to cluster_name "c", not "d"'],
    ['another node', { nodeId: 2 }, 'belongs to node_id 1, not 2'],
  ])('rejects the directory of %s and releases the lock', async (_who, change, text) => {
    const options = fresh();
    await (await openDataDirectory(options, { disk })).close();
    await expect(openDataDirectory({ ...options, ...change }, { disk })).rejects.toMatchObject({
      code: 'DATA_PATH_MISMATCH',
      message: expect.stringContaining(text),
    });
    await (await openDataDirectory(options, { disk })).close();
  });

  it('rejects a newer or older format version, regardless of the other fields', async () => {
    const options = fresh();
    await mkdir(options.path, { recursive: true });
    await writeFile(join(options.path, 'identity.json'), '{"format":3,"shape":"new"}');
    await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({
      code: 'DATA_PATH_MISMATCH',
      message: expect.stringMatching(/format version 3, and this program reads 1 and 2\. Run the newer version/),
    });
    await writeFile(join(options.path, 'identity.json'), '{"format":0}');
    await expect(openDataDirectory(options, { disk })).rejects.toThrow(/Run the version that wrote it/);
  });

  it.each(['', '{', 'null', '[]', '{"format":1,"id":"x"}', '\u0000\u0000\u0000'])(
    'rejects a damaged identity %j',
    async (text) => {
      const options = fresh();
      await mkdir(options.path, { recursive: true });
      await writeFile(join(options.path, 'identity.json'), text);
      await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({ code: 'DATA_PATH_CORRUPT' });
      expect(await readFile(join(options.path, 'identity.json'), 'utf8')).toBe(text);
    },
  );

  it('writes nothing to a directory with foreign files, but ignores file system entries', async () => {
    const options = fresh();
    await mkdir(join(options.path, 'lost+found'), { recursive: true });
    await writeFile(join(options.path, 'thesis.tex'), '');
    await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({
      code: 'DATA_PATH_UNUSABLE',
      message: expect.stringContaining('it contains thesis.tex'),
    });
    expect(await readdir(options.path)).toEqual(['lost+found', 'thesis.tex']);
    await rm(join(options.path, 'thesis.tex'));
    await (await openDataDirectory(options, { disk })).close();
  });

  it('gives advice if the path is a file or is not writable', async () => {
    const options = fresh();
    await mkdir(join(options.path, '..'), { recursive: true });
    await writeFile(options.path, 'a file');
    await expect(openDataDirectory(options, { disk })).rejects.toMatchObject({
      code: 'DATA_PATH_UNUSABLE',
      message: expect.stringMatching(/cannot use the data directory .*: .*\. Set data_path \(--data-path\) to another/),
    });
    if (process.getuid?.() === 0) return; // root may write anywhere
    const closed = fresh();
    await mkdir(closed.path, { recursive: true });
    await chmod(closed.path, 0o500);
    await expect(openDataDirectory(closed, { disk })).rejects.toMatchObject({
      code: 'DATA_PATH_UNUSABLE',
      message: expect.stringContaining('Give this user write permission, or set data_path'),
    });
  });
});

describe('a crash while the directory is created', () => {
  it('at any operation leaves a directory that the next startup opens', async () => {
    const options = { path: '/data', clusterName: 'c', nodeId: 1 };
    const whole = new SimDisk(createPrng('whole'));
    await (await openDataDirectory(options, { disk: whole })).close();
    for (let seed = 0; seed < 20; seed++) {
      for (let operations = 0; operations < whole.operations; operations++) {
        const sim = new SimDisk(createPrng(seed));
        sim.haltAfter(operations);
        await openDataDirectory(options, { disk: sim }).catch(() => undefined);
        sim.crash();
        const next = await openDataDirectory(options, { disk: sim });
        await next.close();
        const again = await openDataDirectory(options, { disk: sim });
        expect(again).toMatchObject({ state: 'existing', id: next.id });
      }
    }
  });
});
