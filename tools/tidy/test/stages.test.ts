import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string) => readFileSync(join(root, path), 'utf8');
const node = (...args: string[]) => spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' });
const stages = node(
  '--eval',
  "import('./scripts/stages.mjs').then(({ STAGES }) => console.log(...Object.keys(STAGES)))",
)
  .stdout.trim()
  .split(' ');

function testFilesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (/^(\.|node_modules$|dist$)/.test(entry.name)) return [];
    return entry.isDirectory() ? testFilesIn(path) : /\.(test|spec)\.[cm]?[jt]sx?$/.test(path) ? [path] : [];
  });
}

it('scripts/stages.mjs assigns each test file to exactly one stage', () => {
  const assigned = node('scripts/test.mjs', 'all', '--list').stdout.match(/\S+$/gm);
  const existing = ['apps', 'benches', 'packages', 'scripts', 'tests', 'tools'].flatMap(testFilesIn);
  expect(assigned?.sort()).toEqual(existing.sort());
});

it('CONTRIBUTING.md describes each stage', () => {
  expect(read('CONTRIBUTING.md').match(/(?<=^\| `)[\w-]+(?=` \|)/gm)).toEqual(stages);
});

it('the workflows run each stage', () => {
  const jobs = /stages:\s+\[(.*?)\]/s.exec(read('.github/workflows/ci.yml'))?.[1]?.match(/[\w-]+/g) ?? [];
  const [, nightly] = /\.ci\/run (.*)/.exec(read('.github/workflows/planted-faults.yml')) ?? [];
  expect([...jobs, nightly]).toEqual(stages);
});

it('an unknown stage is refused', () => {
  expect(node('scripts/test.mjs', 'upgrade')).toMatchObject({
    status: 64,
    stderr: expect.stringContaining('upgrades'),
  });
});

it('Turborepo caches only builds, because it does not know the inputs of a test', () => {
  const tasks = Object.entries<{ cache?: boolean }>(JSON.parse(read('turbo.json')).tasks);
  expect(tasks.filter(([name, { cache }]) => cache !== false && !name.endsWith('build'))).toEqual([]);
});
