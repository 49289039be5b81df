// Compiles and runs the README programs and the examples of an earlier commit against today's archives. Only their
// ports change, and the names of the packages from `robustmq` to `@robustmq`.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import type { ExampleProject } from './example-project.js';
import { ScratchProject } from './scratch-project.js';
import { freePort, repositoryRoot } from './server-process.js';

const COMMIT = 'd31017c4';
const LIBRARIES = ['stdx', 'wal', 'storage-adapter', 'meta-raft', 'journal-engine', 'mqtt-broker', 'node-runtime'];
const PAGES = {
  readme: 'README.md',
  embed: 'docs/embed.md',
  testing: 'docs/testing.md',
  ...Object.fromEntries(LIBRARIES.map((name) => [name, `packages/${name}/README.md`])),
};
const FIXED_PORT = /\b(1883|8080|700[123])\b/g;
/** The names that the excerpts in the README of storage-adapter take for granted. */
const CONTEXT = `
  import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
  declare global {
    const storage: ShardStorage, shard: ShardId, from: Offset, end: Offset, record: { payload: Buffer };
    const epoch: number, lastEpoch: number, generation: number;
    const stop: (refusal: Error) => void, handle: (records: unknown, next: Offset) => Promise<void>;
    const MyStorage: { open(directory: string, clock: unknown): Promise<ShardStorage> };
  }`;

const git = (...args: string[]) => spawnSync('git', args, { cwd: repositoryRoot, encoding: 'utf8' });
/** A shallow clone does not have the commit. */
const withHistory = git('cat-file', '-e', COMMIT).status === 0 ? describe : describe.skip;

/** Returns the code blocks of the pages as files, named after their page and numbered from 1. */
async function programs(): Promise<Record<string, string>> {
  const files: Record<string, string> = { 'context.d.mts': CONTEXT };
  for (const [name, page] of Object.entries(PAGES)) {
    const text = git('show', `${COMMIT}:${page}`)
      .stdout.replaceAll("'robustmq'", "'@robustmq/mqtt-broker'")
      .replaceAll("'robustmq/", "'@robustmq/")
      .replaceAll('127.0.0.1:2379', '127.0.0.1:7001'); // a metadata member stands in for etcd
    const ports = new Map<string, string>();
    for (const fixed of new Set(text.match(FIXED_PORT))) ports.set(fixed, String(await freePort()));
    for (const [i, [, language, code = '']] of [...text.matchAll(/^```([jt]s)\n(.*?)^```/gms)].entries())
      files[`${name}-${i + 1}.m${language}`] = code.replace(FIXED_PORT, (fixed) => ports.get(fixed) ?? fixed);
  }
  return files;
}

/** `installed` returns a directory with the separate libraries. */
export function testEarlierReadmes(installed: () => string): void {
  withHistory(COMMIT, () => {
    let project: ScratchProject;
    let errors: string;
    beforeAll(async () => {
      project = await ScratchProject.create(installed(), await programs());
      errors = await project.compile({ module: 'nodenext', lib: ['es2023', 'esnext.disposable'] });
    });
    afterEach(() => project.reset());
    afterAll(() => project[Symbol.asyncDispose]());

    it('compile', () => expect(errors).toBe(''));

    it.each([
      ['stdx-1', /^one second later, without waiting\n$/],
      ['wal-1', /^$/],
      ['storage-adapter-1', /^records up to 1 can be read\n21\.5 1\n\{[^}]*key: 'kitchen'/],
      ['meta-raft-1', /^hello\ntrue\n\d+ \[[^\]]*type: 'delete'/],
      ['meta-raft-5', /^undefined\n$/],
      ['journal-engine-1', /^durable up to 1\n\[ '0: paid' \]\n$/],
      ['mqtt-broker-2', /^$/],
      ['embed-1', /^readings\/1 21.5\nreadings\/2 19.0\n0: readings\/1\n1: readings\/2\n$/],
    ])('%s runs', async (name, output) => {
      expect(await project.run(`${name}.mjs`)).toMatch(output);
    });

    it.each([
      ['readme-1', 'sensors/1 21.5\n'],
      ['mqtt-broker-1', 'sensors/1 21.5\n'],
      ['embed-4', '0 retained messages are there\n'],
    ])('%s starts a broker', async (name, output) => {
      expect(await project.start(`${name}.mjs`)).toBe(output);
    });

    it('node-runtime-1 serves, and shuts down', async () => {
      const stopWhenServing = `
        import { spawn } from 'node:child_process';
        const child = spawn(process.execPath, ['node-runtime-1.mjs'], { env: { ROBUSTMQ_GRPC__BIND: '127.0.0.1:0' } });
        for (const log of [child.stdout, child.stderr]) log.on('data', (text) => text.includes('serving') && child.kill());
        child.on('close', (code) => console.log(child.killed, code));`;
      expect(await project.run('--input-type=module', '--eval', stopWhenServing)).toBe('true 0\n');
    });

    const startNodes = (file: string) => Promise.all(['1', '2', '3'].map((nodeId) => project.start(file, nodeId)));

    it('three metadata members serve their clients', async () => {
      await startNodes('meta-raft-2.mjs');
      expect(await project.run('meta-raft-3.mjs')).toBe('');
      expect(await project.run('meta-raft-4.mjs')).toContain("key: 'from'");
    });

    it('three journal nodes serve their client', async () => {
      await startNodes('journal-engine-2.mjs');
      expect(await project.run('journal-engine-3.mjs')).toBe('replicated at offset 0\n');
    });
  });
}

/** The examples that import a library. The others run the server. */
export function testEarlierExamples(installed: () => { directory: string; project: ExampleProject }): void {
  withHistory(COMMIT, () => {
    let examples: string;
    beforeAll(async () => {
      examples = await mkdtemp(join(installed().directory, 'sources-'));
      const input = execFileSync('git', ['archive', '--prefix=earlier/', `${COMMIT}:examples`], {
        cwd: repositoryRoot,
      });
      execFileSync('tar', ['-x', '-C', examples], { input });
    });
    const start = (name: string) => installed().project.start(`earlier/${name}`, {}, examples);

    it.each(['storage-drivers', 'leader-election', 'replicated-log'])('%s', async (name) => {
      const withoutNumbers = (text: string) => text.replace(/\d+/g, 'N');
      await using example = await start(name);
      expect([await example.ended, withoutNumbers(example.output)]).toEqual([0, withoutNumbers(example.documented)]);
    });

    const hasClients = ['mosquitto_pub', 'curl'].every((tool) => spawnSync(tool, ['--help']).error === undefined);
    (hasClients ? it : it.skip)('embedded-broker', async () => {
      await using example = await start('embedded-broker');
      await example.prints('mqtt://');
      expect(await example.transcript()).toBe(example.documented);
      expect(await example.stop()).toBe(0);
    });
  });
}
