// Turns the pending changesets into the next version, in every file that names the version.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

/** Where the version is written outside the workspace's packages: a file, and the text that precedes the version. */
const VERSION_MENTIONS = {
  'package.json': /"version": "/,
  'packages/mqtt-broker/src/api/sys/broker-version.ts': /BROKER_VERSION = '/,
  'packages/mqtt-broker/api-report.md': /BROKER_VERSION = "/,
  'packaging/helm/robustmq/Chart.yaml': /[vV]ersion: /,
};
/** What precedes the version in the manual: the name of a release file, or of the program in its output. */
const MANUAL_MENTION = /(?:robustmq(?:-chart)?|robust-server)[-_ ]/;

function manualPages(root) {
  const docs = readdirSync(join(root, 'docs'), { recursive: true }).filter((file) => file.endsWith('.md'));
  return ['README.md', ...docs.map((file) => join('docs', file))];
}

export const pendingChangesets = (root) =>
  readdirSync(join(root, '.changeset')).filter((file) => file.endsWith('.md') && file !== 'README.md');

/**
 * Returns the release that users upgrade from. Until a changeset is added, the sources are the last release itself.
 * The version is the changelog's, because the recorded commit precedes the one that has set it.
 */
export function previousRelease(root) {
  const read = (path) => readFileSync(join(root, path), 'utf8');
  const [last, beforeLast] = read('CHANGELOG.md').match(/(?<=^## )\d.*/gm);
  const [file, version] =
    pendingChangesets(root).length > 0 ? ['last-release', last] : ['release-before-last', beforeLast];
  return { commit: read(`tests/e2e/${file}.txt`).trim(), version };
}

/** What decides whether to upgrade comes first. */
const HEADINGS = ['Highlights', 'Security', 'Message loss', 'Removed', 'Added', 'Changed', 'Fixed'];
/** The first sentence of a removal names what is removed, and the rest is its upgrade step. */
const REMOVAL = /^(.+?)\. +\S/;

/** Returns the lines of the pending changesets by heading. Throws if a changeset has other text. */
function pendingChanges(root) {
  const groups = new Map(HEADINGS.map((heading) => [heading, []]));
  const invalid = [];
  for (const file of pendingChangesets(root).sort()) {
    const body = readFileSync(join(root, '.changeset', file), 'utf8').replace(/^\s*---[\s\S]*?\n---/, '');
    for (const line of body.split('\n').map((text) => text.trimEnd())) {
      const [, heading, change] = /^- ([\w ]+): +(.+)$/.exec(line) ?? [];
      if (groups.has(heading) && (heading !== 'Removed' || REMOVAL.test(change))) groups.get(heading).push(change);
      else if (line !== '') invalid.push(`  .changeset/${file}: ${line}`);
    }
  }
  if (invalid.length > 0)
    throw new Error(
      `Each change must be one line of the form "- HEADING: text", with one of these headings: ${HEADINGS.join(', ')}. A removal needs its upgrade step as a second sentence. Rewrite these lines:\n${invalid.join('\n')}`,
    );
  return groups;
}

/** Returns the next release's section of the changelog. Throws if a changeset is invalid. */
export const releaseNotes = (root) =>
  [...pendingChanges(root)]
    .filter(([, lines]) => lines.length > 0)
    .map(([heading, lines]) => `### ${heading}\n\n${lines.map((line) => `- ${line}\n`).join('')}\n`)
    .join('');

/** Until a changeset is added, the sources are the last release, whose changes are in the changelog. */
function removals(root) {
  if (pendingChangesets(root).length > 0) return pendingChanges(root).get('Removed');
  const [, lastRelease] = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^## /m);
  return lastRelease
    .split(/^### /m)
    .flatMap((part) => (part.startsWith('Removed\n') ? part.match(/(?<=^- ).+/gm) : []));
}

/** Returns the names that were removed since the previous release, with an upgrade step. The tests of released names excuse these. */
export const removedNames = (root) =>
  removals(root).flatMap((change) => [...REMOVAL.exec(change)[1].matchAll(/`([^`]+)`/g)].map(([, name]) => name));

/** Consumes the changesets, and returns the new version. */
export function applyChangesets(root) {
  const read = (path) => readFileSync(join(root, path), 'utf8');
  const notes = releaseNotes(root);
  const { version: previous } = JSON.parse(read('package.json'));
  const changeset = createRequire(import.meta.url).resolve('@changesets/cli/bin.js');
  execFileSync(process.execPath, [changeset, 'version'], { cwd: root, stdio: ['ignore', 'inherit', 'inherit'] });
  const { version } = JSON.parse(read('apps/robust-server/package.json'));
  if (version === previous) return version;
  const inManual = manualPages(root).map((path) => [path, MANUAL_MENTION]);
  for (const [path, before] of [...Object.entries(VERSION_MENTIONS), ...inManual]) {
    const mention = new RegExp(`(?<=${before.source})${previous.replaceAll('.', '\\.')}`, 'g');
    writeFileSync(join(root, path), read(path).replace(mention, version));
  }
  const section = `## ${version}\n\n${notes}`;
  writeFileSync(
    join(root, 'CHANGELOG.md'),
    read('CHANGELOG.md').replace(/^(?=## )/m, () => section),
  );
  return version;
}
