// The versioning step of `npm run release`, on a copy of the files that it changes, its check for skipped tests, and
// the workflows.

import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { itWith } from '../src/it-with.js';
import { repositoryRoot } from '../src/server-process.js';

const copy = mkdtempSync(join(tmpdir(), 'robustmq-release-'));
afterAll(() => rmSync(copy, { recursive: true, force: true }));

const inRepository = (command: string, ...args: string[]) =>
  execFileSync(command, args, { cwd: repositoryRoot, encoding: 'utf8' });

function runVersioning(name: 'applyChangesets' | 'releaseNotes', root: string) {
  const program = `import { ${name} } from './scripts/distribution/versioning.mjs'; process.stdout.write(${name}(${JSON.stringify(root)}));`;
  return spawnSync(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: repositoryRoot,
    encoding: 'utf8',
  });
}

function writeChangeset(root: string, name: string, body: string): void {
  mkdirSync(join(root, '.changeset'), { recursive: true });
  writeFileSync(join(root, `.changeset/${name}.md`), `---\n"@robustmq/wal": patch\n---\n\n${body}\n`);
}

it('the pending changesets are valid', () => {
  expect(runVersioning('releaseNotes', repositoryRoot)).toMatchObject({ status: 0, stderr: '' });
});

it('the notes omit a heading that no changeset uses', () => {
  const root = join(copy, 'only-fixes');
  writeChangeset(root, 'fix', '- Fixed: A leak.');
  writeChangeset(root, 'empty', '');
  expect(runVersioning('releaseNotes', root).stdout).toBe('### Fixed\n\n- A leak.\n\n');
});

it('the previous release is the last one only once a changeset is pending', async () => {
  const { previousRelease } = await import(join(repositoryRoot, 'scripts/distribution/versioning.mjs'));
  const root = join(copy, 'released');
  for (const folder of ['.changeset', 'tests/e2e']) mkdirSync(join(root, folder), { recursive: true });
  writeFileSync(join(root, 'CHANGELOG.md'), '# Changelog\n\n## 2.0.0\n\n### Fixed\n\n## 1.0.0\n');
  writeFileSync(join(root, 'tests/e2e/last-release.txt'), 'second\n');
  writeFileSync(join(root, 'tests/e2e/release-before-last.txt'), 'first\n');
  expect(previousRelease(root)).toEqual({ commit: 'first', version: '1.0.0' });
  writeChangeset(root, 'fix', '- Fixed: A leak.');
  expect(previousRelease(root)).toEqual({ commit: 'second', version: '2.0.0' });
});

it('changesets become the next version in every file that names it, and a section of the changelog', async () => {
  const named = ['*package.json', 'README.md', 'docs/*.md', 'packaging/helm', '*/broker-version.ts', '*/api-report.md'];
  const files = inRepository('git', 'ls-files', '--', ...named)
    .trim()
    .split('\n');
  for (const file of [...files, 'pnpm-workspace.yaml', '.changeset/config.json', 'CHANGELOG.md'])
    cpSync(join(repositoryRoot, file), join(copy, file));
  const read = (file: string) => readFileSync(join(copy, file), 'utf8');
  const { version } = JSON.parse(read('package.json'));
  const next = version.replace(/\d+$/, (patch: string) => Number(patch) + 1);
  const changelog = read('CHANGELOG.md');
  const page = join('docs', 'reference', 'added.md'); // any page may name a release file
  files.push(page);
  writeFileSync(join(copy, page), `install robust-server-${version}-linux-x64\n`);
  writeChangeset(copy, 'first', '- Fixed: Cost $& more.\r\n\r\n- Changed: A default.');

  const invalid = ['  a wrapped line', 'Prose.', '- No heading.', '- Removed: A flag.', '- Fixed:'];
  writeChangeset(copy, 'second', ['- Added: A flag.', ...invalid].join('\n'));
  const contents = () => [...files, 'CHANGELOG.md', '.changeset/first.md', '.changeset/second.md'].map(read);
  const before = contents();
  expect(runVersioning('applyChangesets', copy)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(
      `these lines:\n${invalid.map((line) => `  .changeset/second.md: ${line}\n`).join('')}`,
    ),
  });
  expect(contents()).toEqual(before);

  const urgent = '- Message loss: A drop.\n- Security: A bypass.\n- Highlights: Speed.';
  const removal = '`a.b` and `--c`. Use `d`.';
  writeChangeset(copy, 'second', `- Added: A flag.\n- Fixed: A leak.\n${urgent}\n- Removed: ${removal}`);
  const { removedNames } = await import(join(repositoryRoot, 'scripts/distribution/versioning.mjs'));
  expect(removedNames(copy)).toEqual(['a.b', '--c']);
  expect(runVersioning('applyChangesets', copy)).toMatchObject({ status: 0 });
  expect(removedNames(copy)).toEqual(['a.b', '--c']); // the upgrade guide still names them

  const mention = (of: string) =>
    new RegExp(`(version"?: "?|VERSION = ['"]|robust[\\w-]*[-_ ])${of.replaceAll('.', '\\.')}`, 'i');
  expect(files.filter((file) => mention(version).test(read(file)))).toEqual([]);
  expect(files.filter((file) => mention(next).test(read(file)))).toEqual(
    expect.arrayContaining(['package.json', 'apps/robust-server/package.json', 'docs/install.md']),
  );
  const first = '### Highlights\n\n- Speed.\n\n### Security\n\n- A bypass.\n\n### Message loss\n\n- A drop.\n\n';
  const section = `## ${next}\n\n${first}### Removed\n\n- ${removal}\n\n### Added\n\n- A flag.\n\n### Changed\n\n- A default.\n\n### Fixed\n\n- Cost $& more.\n- A leak.\n\n`;
  expect(read('CHANGELOG.md')).toBe(`# Changelog\n\n${section}${changelog.slice(changelog.indexOf('## '))}`);
  expect(readdirSync(join(copy, '.changeset'))).toEqual(['config.json']);
});

it.each([
  ['true', 'PostgreSQL as a target inserts a row', 1],
  ['true', 'counts keys [alone: peers add keys]', 0],
  ['', 'PostgreSQL as a target inserts a row', 0],
])('with REQUIRE_ALL_TESTS=%j, skipping "%s" exits with %i', (REQUIRE_ALL_TESTS, fullName, status) => {
  const testResults = [{ name: 'a.test.ts', assertionResults: [{ status: 'pending', fullName }] }];
  const counts = { numPassedTests: 1, numFailedTests: 0, numRuntimeErrorTestSuites: 0, numPendingTests: 1 };
  const results = join(copy, 'results.json');
  writeFileSync(results, JSON.stringify({ ...counts, testResults }));
  const summary = spawnSync(process.execPath, ['scripts/summary.mjs', results], {
    cwd: repositoryRoot,
    env: { REQUIRE_ALL_TESTS },
  });
  expect([summary.status, String(summary.stderr)]).toEqual([status, '']);
});

itWith('actionlint', 'a check of the workflows')('the workflows pass actionlint', () => {
  const workflows = ['ci', 'planted-faults', 'release'].map((name) => `.github/workflows/${name}.yml`);
  expect(inRepository('actionlint', ...workflows)).toBe('');
});
