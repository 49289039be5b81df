// Applications, configuration files, scripts and dashboards depend on these names, so each must remain, at least as an
// alias. promised-names.json lists the names of all releases. Names may be added to it, but never removed.

import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from '@jest/globals';
import { SourceFile, type SyntaxNode } from '../src/source-file.js';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const promised = JSON.parse(read('tools/tidy/test/promised-names.json'));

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
function sourceOf(door: string): string {
  const [name = '', ...inner] = door.split('/');
  const { exports } = JSON.parse(read(`packages/${name}/package.json`));
  const exact = exports[inner.length === 0 ? '.' : `./${inner.join('/')}`];
  const source = exact?.['@robustmq/source'] ?? exports['./*']?.['@robustmq/source'].replace('*', inner.join('/'));
  return join('packages', name, source ?? 'no such door');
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

describe('released names still exist', () => {
  it.each(Object.entries<string[]>(promised.exports))('exports of %s', (door, names) => {
    const today = exportsOf(sourceOf(door));
    expect(names.filter((name) => !today.includes(name))).toEqual([]);
  });

  it('settings, including the default addresses', () => {
    const rows = read('docs/reference/configuration.md').split('\n');
    const rowOf = (name: string) => rows.find((row) => row.includes(`\`${name}\``) && /^(\||#)/.test(row));
    expect(promised.settings.filter((name: string) => rowOf(name) === undefined)).toEqual([]);
    const moved = Object.entries<string>(promised.addresses).filter(
      ([name, address]) => !rowOf(name)?.endsWith(`| \`"${address}"\` |`),
    );
    expect(moved).toEqual([]);
  });

  it('metrics', () => {
    const rows = read('docs/reference/metrics.md');
    const documented = rows + rows.replaceAll('meta_wal_', 'journal_wal_'); // one row for both logs
    expect(promised.metrics.filter((name: string) => !documented.includes(name))).toEqual([]);
  });

  it('commands and their flags', () => {
    const rows = read('docs/reference/commands.md').split('\n');
    // The reference lists it once. The command table test of admin shows that each command has it.
    const common = rows.some((row) => row.startsWith('| `--json`')) ? ['json'] : [];
    const missing = Object.entries<string[]>(promised.commands).flatMap(([command, flags]) => {
      const row = rows.find((each) => each.startsWith(`| \`${command}\``) || each.startsWith(`| \`${command} `));
      if (row === undefined) return [command];
      return flags.filter((flag) => !common.includes(flag) && !row.includes(`\`--${flag}\``));
    });
    expect(missing).toEqual([]);
  });
});
