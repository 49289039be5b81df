#!/usr/bin/env node
// Builds and checks the files of a release in dist/. If changesets are pending, it first sets the next version, and
// finally commits and tags it. It publishes nothing: .github/workflows/release.yml does that for a pushed tag.
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { readPages, withSummaries, writePages } from '../benches/results-page.mjs';
import { RUNTIME_PLATFORMS, THIS_PLATFORM } from './distribution/bundled-runtime.mjs';
import { canBuildDeb } from './distribution/debian.mjs';
import { applyChangesets, pendingChangesets, releaseNotes } from './distribution/versioning.mjs';
import { manifest, root, run } from './run.mjs';

const { values: options } = parseArgs({ options: { compression: { type: 'string', default: 'xz' } } });
const dist = join(root, 'dist');
const git = (...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' });

const hasChangesets = pendingChangesets(root).length > 0;
const version = hasChangesets ? setNextVersion() : manifest.version;
const tag = `v${version}`;

rmSync(dist, { recursive: true, force: true });
const deb = canBuildDeb() ? ['--deb', '--compression', options.compression] : [];
const isLinux = RUNTIME_PLATFORMS.includes(THIS_PLATFORM);
const selfContained = isLinux ? ['--self-contained'] : [];
run(process.execPath, [join(root, 'scripts/package.mjs'), ...deb, ...selfContained]);
// Each in a process of its own, which reads the new version.
for (const platform of isLinux ? RUNTIME_PLATFORMS : []) {
  const call = `writeExecutable('dist', '${platform}')`;
  run(process.execPath, ['--eval', `import('./scripts/distribution/executable.mjs').then((script) => script.${call})`]);
}
const files = readdirSync(dist, { recursive: true })
  .filter((file) => file !== 'libraries')
  .sort();
const checksumOf = (file) =>
  createHash('sha256')
    .update(readFileSync(join(dist, file)))
    .digest('hex');
writeFileSync(join(dist, 'SHA256SUMS'), files.map((file) => `${checksumOf(file)}  ${file}\n`).join(''));

const checks = [
  ['publint', 'run', `dist/robustmq-${version}.tgz`],
  ['helm', 'lint', '--strict', `dist/robustmq-chart-${version}.tgz`],
  [
    'promtool',
    'test',
    'rules',
    'packaging/monitoring/robustmq-alerts.test.yml',
    'packaging/monitoring/robustmq-alerts.hourly.test.yml',
  ],
  ...files
    .filter((file) => file.endsWith('.deb'))
    .map((file) => ['lintian', '--fail-on=error,warning', `dist/${file}`]),
].map(([tool, ...args]) => ({ tool, wasRun: check(tool, args) }));

const isNew = version !== manifest.version;
const isTagged = isNew && commitAndTag();

console.log(`\nRobustMQ ${version}, in dist/:\n${[...files, 'SHA256SUMS'].map((file) => `  ${file}`).join('\n')}`);
if (!isLinux) console.log('No executables were built: that requires Linux.');
if (deb.length === 0) console.log('No .deb was built: that requires Linux and dpkg-deb.');
for (const { tool, wasRun } of checks) console.log(`${tool}: ${wasRun ? 'passed' : 'skipped, not installed'}`);
console.log('Nothing was published.');
if (isTagged) console.log('To publish: git push --follow-tags');
else if (isNew)
  console.log(`To publish, commit the changes, then: git tag -a ${tag} -m ${tag} && git push --follow-tags`);
else console.log(`The version is unchanged. To publish it once: git tag -a ${tag} -m ${tag} && git push origin ${tag}`);

function setNextVersion() {
  const changes = git('status', '--porcelain', '--', '.', ':!.changeset');
  if (changes !== '') {
    console.error(`The release commit would include these changes. Commit or discard them first:\n${changes}`);
    process.exit(1);
  }
  releaseNotes(root); // refuses an invalid changeset before the recordings change any file
  recordRelease();
  const next = applyChangesets(root);
  writePages(withSummaries(readPages(), next)); // the rows of the previous release must name it
  return next;
}

/** Records what later releases must stay compatible with. The release commit has the same code as HEAD. */
function recordRelease() {
  const commit = git('rev-parse', '--short=8', 'HEAD').trim();
  const build = [join(root, 'tests/e2e/build-earlier.mjs'), commit];
  const launcher = execFileSync(process.execPath, build, { encoding: 'utf8' }).trim();
  run(process.execPath, [join(root, 'scripts/bootstrap.mjs'), 'build']);
  const tests = {
    'tools/tidy': 'promised-names',
    'packages/admin': 'dashboard-openapi',
    'tests/e2e': 'api-v2-responses',
  };
  const runTests = (...env) => {
    for (const [folder, test] of Object.entries(tests))
      run('env', [...env, process.execPath, join(root, 'scripts/jest.mjs'), test], join(root, folder));
  };
  runTests(); // against the previous recordings, so that a new recording cannot hide a breaking change
  const lastRelease = join(root, 'tests/e2e/last-release.txt');
  copyFileSync(lastRelease, join(root, 'tests/e2e/release-before-last.txt'));
  writeFileSync(lastRelease, `${commit}\n`);
  runTests('RELEASE=1');
  run(join(root, 'node_modules/.bin/biome'), ['format', '--write', 'tools/tidy/test/promised-names.json'], root);
  run(process.execPath, [join(root, 'tests/acceptance/write-past.mjs'), commit, launcher]);
  git('add', 'tests/acceptance/past');
}

/** Returns false if the tool is not installed. Exits if the check fails. */
function check(tool, args) {
  const env = { ...process.env, PATH: `${join(root, 'node_modules/.bin')}:${process.env.PATH}` };
  const { error, status, stdout, stderr } = spawnSync(tool, args, { cwd: root, env, encoding: 'utf8' });
  if (error?.code === 'ENOENT') return false;
  if (status === 0) return true;
  console.error(`${tool} ${args.join(' ')} failed, so nothing was committed or tagged:\n${stdout}${stderr}`);
  process.exit(1);
}

/** Returns false if Git refuses, for example without user.email. Git prints the reason. */
function commitAndTag() {
  const steps = [
    ['commit', '--quiet', '--all', '--message', `release: ${version}`],
    ['tag', '--annotate', tag, '--message', tag],
  ];
  return steps.every((args) => spawnSync('git', args, { cwd: root, stdio: 'inherit' }).status === 0);
}
