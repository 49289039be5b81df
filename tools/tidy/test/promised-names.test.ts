// Applications, configuration files, scripts and dashboards depend on these names, so each must remain, at least as an
// alias. promised-names.json lists the names of all releases. A release adds its own, by running this with RELEASE=1.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, it } from '@jest/globals';
import { SourceFile, type SyntaxNode } from '../src/source-file.js';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const LIST = 'tools/tidy/test/promised-names.json';
const promised = JSON.parse(read(LIST));

interface Name {
  readonly value: string;
}

/** The declaration of a function, class, type or constants. swc stores the name differently for each. */
interface Declaration {
  readonly id?: Name;
  readonly identifier?: Name;
  readonly declarations?: readonly { readonly id?: Name }[];
}

/** Returns the source file of an export path such as `mqtt-broker/access` or `stdx/clock`. */
function sourceOf(entryPoint: string): string {
  const [name = '', ...inner] = entryPoint.split('/');
  const { exports } = JSON.parse(read(`packages/${name}/package.json`));
  const exact = exports[inner.length === 0 ? '.' : `./${inner.join('/')}`];
  const source = exact?.['@robustmq/source'] ?? exports['./*']?.['@robustmq/source'].replace('*', inner.join('/'));
  return join('packages', name, source ?? 'missing');
}

function exportsOf(path: string): string[] {
  if (!existsSync(join(root, path))) return [];
  const { body } = SourceFile.read(root, path).module as unknown as { body: SyntaxNode[] };
  return body.flatMap((item) => {
    if (item.type === 'ExportAllDeclaration') {
      const { value } = item['source'] as unknown as { value: string };
      return exportsOf(join(dirname(path), value.replace(/\.js$/, '.ts')));
    }
    if (item.type === 'ExportNamedDeclaration') {
      const specifiers = item['specifiers'] as { readonly exported?: Name; readonly orig: Name }[];
      return specifiers.map(({ exported, orig }) => (exported ?? orig).value);
    }
    if (item.type !== 'ExportDeclaration') return [];
    const { id, identifier, declarations } = item['declaration'] as Declaration;
    return (declarations ?? [{ id: identifier ?? id }]).flatMap((one) => one.id?.value ?? []);
  });
}

/** Returns the export paths of the published packages. Those with an `internal` segment are not promised. */
function entryPoints(): string[] {
  return readdirSync(join(root, 'packages')).flatMap((name) => {
    const manifest = JSON.parse(read(`packages/${name}/package.json`));
    const paths = manifest.private ? [] : Object.keys(manifest.exports);
    return paths
      .filter((path) => path !== './package.json' && !path.split('/').includes('internal'))
      .map((path) => name + path.slice(1));
  });
}

const matches = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, name = '']) => name);
const missing = (names: string[], today: string[] = []) => names.filter((name) => !today.includes(name));

const configuration = read('docs/reference/configuration.md');
const settings = [
  ...matches(configuration, /^\| `([^`]+)`/gm),
  ...matches(read('docs/reference/earlier-forms.md'), /^\| `(\w+\.[\w.]+)`/gm),
];
const addresses = Object.fromEntries(
  [...configuration.matchAll(/^\| `([\w.]+\.bind)` .*\| `"(.*)"` \|$/gm)].map(([, name, address]) => [name, address]),
);
// The reference has one row for both write-ahead logs.
const metrics = matches(read('docs/reference/metrics.md'), /^\| ([^|]+) \|/gm)
  .flatMap((cell) => matches(cell, /`([^`{]+)[^`]*`/g))
  .flatMap((name) => [name, name.replace('meta_wal_', 'journal_wal_')]);

/** The flags of each command. A flag with a row of its own is listed under the name of its program. */
const commands: Record<string, string[]> = {};
const sectionsOf = (page: string): string[] => read(`docs/reference/${page}.md`).split(/^## /m).slice(1);
const earlierCommands = sectionsOf('earlier-forms').filter((section) => section.startsWith('Commands\n'));
for (const section of [...sectionsOf('commands'), ...earlierCommands]) {
  if (!earlierCommands.includes(section))
    commands[section.slice(0, section.indexOf('\n'))] = matches(section, /^\| `--([\w-]+)/gm);
  for (const [row, name = ''] of section.matchAll(/^\| `(\w[\w -]*?)(?: [<[].*?)?` .*/gm))
    commands[name] = [...(commands[name] ?? []), ...matches(row, /(?:\| |<br>)`--([\w-]+)`/g)];
}

describe('released names still exist', () => {
  it.each(Object.entries<string[]>(promised.exports))('exports of %s', (entryPoint, names) => {
    expect(missing(names, exportsOf(sourceOf(entryPoint)))).toEqual([]);
  });

  it('settings, including the default addresses', () => {
    expect(missing(promised.settings, settings)).toEqual([]);
    expect(addresses).toMatchObject(promised.addresses);
  });

  it('metrics', () => {
    expect(missing(promised.metrics, metrics)).toEqual([]);
  });

  it.each(Object.entries<string[]>(promised.commands))('the command %s and its flags', (command, flags) => {
    expect(commands).toHaveProperty([command]);
    expect(missing(missing(flags, commands[command]), commands['robust-server'])).toEqual([]);
  });
});

it('new helpers are exported only through internal paths', () => {
  const helpers = entryPoints().filter((path) => /^(stdx|node-runtime)\b/.test(path));
  const added = helpers.flatMap((path) =>
    missing(exportsOf(sourceOf(path)), promised.exports[path]).map((name) => `${path}: ${name}`),
  );
  expect(added).toEqual([]);
});

afterAll(() => {
  if (!process.env['RELEASE']) return;
  const add = (lists: Record<string, string[]>, key: string, names: string[]) => {
    lists[key] = [...new Set([...(lists[key] ?? []), ...names])];
  };
  for (const entryPoint of entryPoints()) add(promised.exports, entryPoint, exportsOf(sourceOf(entryPoint)));
  for (const [command, flags] of Object.entries(commands)) add(promised.commands, command, flags);
  add(promised, 'settings', settings);
  add(promised, 'metrics', metrics);
  promised.addresses = { ...addresses, ...promised.addresses };
  writeFileSync(join(root, LIST), `${JSON.stringify(promised, undefined, 2)}\n`);
});
