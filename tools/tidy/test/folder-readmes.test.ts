// Checks the names in the READMEs of source folders. The form of a code span says what it names:
//
//   a path that ends in `.ts` or `/`        a file or folder
//   a test file, a colon and "titles"       tests in that file, without their trailing [tags]
//   `Type`, `Type.member`, `function()`     a declaration
//   any other identifier                    a word in the package's code
//
// Other spans, such as topics and commands, are not checked.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from '@jest/globals';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string): string => readFileSync(path, 'utf8');

/** Names of the operating system, of Node and of other packages. */
const EXTERNAL = new Set(['accept()', 'SO_REUSEPORT', 'MALLOC_MMAP_THRESHOLD_', 'AsyncLocalStorage', 'ShardStorage']);
const SECTIONS = /^## Objects$.*^## The path of .*^## Invariants$.*^## Tests$/ms;
const COMMENT = /^\s*(\/\/|\/?\*[* ]).*$/gm;
const TYPE = /^(?:export )?(?:abstract )?(?:class|interface|type) (\w+)(?:.*[;}]$|[\s\S]*?^(?:\}|(?=export )))/gm;
const FUNCTION = /^(?:export )?(?:async )?(?:function\*?|const) (\w+)/gm;
const MEMBER = /^ {2}(?:(?:readonly|override|static|async|get) )*[*#]?(\w+)[(<:?]/gm;

const namesIn = (code: string, pattern: RegExp): string[] =>
  Array.from(code.matchAll(pattern), ([, name = '']) => name);

describe.each(['mqtt-broker', 'roles'])('the READMEs in the sources of %s', (packageName) => {
  const src = join(root, 'packages', packageName, 'src');
  const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).map((path) => join(src, path));
  const pages = files.filter((path) => basename(path) === 'README.md');
  const sources = files.filter((path) => /(?<!\.test)\.ts$/.test(path));
  const code = sources.map((path) => read(path).replace(COMMENT, '')).join('\n');
  const words = new Set(code.match(/\w+/g));
  const functions = new Set([...namesIn(code, FUNCTION), ...namesIn(code, MEMBER)]);
  const typesAndMembers = new Set(
    [...code.matchAll(TYPE)].flatMap(([body, type]) => [
      type,
      ...namesIn(body, MEMBER).map((name) => `${type}.${name}`),
    ]),
  );

  /** A path starts at the page's folder or at one above it. A bare file name may be anywhere in the sources. */
  function find(path: string, page: string): string | undefined {
    for (let base = dirname(page); base !== dirname(root); base = dirname(base))
      if (existsSync(join(base, path))) return join(base, path);
    return files.find((file) => basename(file) === path);
  }

  function exists(span: string, page: string): boolean {
    if (/^[\w./-]+(\.ts|\/)$/.test(span)) return find(span, page) !== undefined;
    const [, name, call] = /^([a-z][\w.]*)(\(\))?$/i.exec(span) ?? [];
    if (name === undefined || EXTERNAL.has(span)) return true;
    if (/^[A-Z][a-z]/.test(name)) return typesAndMembers.has(name);
    return call === undefined ? name.split('.').every((word) => words.has(word)) : functions.has(name);
  }

  it('have the same sections in each top-level folder', () => {
    const topLevel = pages.filter((page) => dirname(dirname(page)) === src);
    expect(topLevel).not.toHaveLength(0);
    expect(topLevel.filter((page) => !SECTIONS.test(read(page)))).toEqual([]);
  });

  it('name existing files, folders, types and functions', () => {
    const missing = pages.flatMap((page) =>
      namesIn(read(page).replace(/^```.*?^```/gms, ''), /`([^`]+)`/g)
        .filter((span) => !exists(span, page))
        .map((span) => `${relative(src, page)}: ${span}`),
    );
    expect(missing).toEqual([]);
  });

  it('quote existing test titles', () => {
    const quoted = pages.flatMap((page) =>
      [...read(page).matchAll(/`([^`]+\.test\.ts)`:((?:,?\s+"[^"]+")+)/g)].flatMap(([, file = '', titles = '']) =>
        namesIn(titles, /"([^"]+)"/g).map((title) => ({ page, file, title })),
      ),
    );
    const missing = quoted.filter(({ page, file, title }) => {
      const path = find(file, page);
      return path === undefined || !namesIn(read(path), /(?:\bit|\))\(\s*['"](.+?)(?: \[.*\])?['"],/g).includes(title);
    });
    expect(quoted).not.toHaveLength(0);
    expect(missing).toEqual([]);
  });
});
