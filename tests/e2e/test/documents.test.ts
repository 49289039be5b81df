// Checks the index and the names of commands, and that the programs accept the example files. manual.test.ts runs the
// commands; archive.test.ts and the broker tests run the example programs.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { REMOVED_NAMES } from '../src/earlier-server.js';
import { itWith } from '../src/it-with.js';
import { blocksIn, commandsIn, pagesIn } from '../src/manual.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';

const read = (page: string) => readFileSync(join(repositoryRoot, page), 'utf8');
const blocks = pagesIn(repositoryRoot).flatMap((page) => blocksIn(repositoryRoot, page));
const inLanguage = (wanted: string) => blocks.filter(({ language }) => language === wanted);

let scratch = '';
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'robustmq-documents-'));
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const guides = pagesIn(repositoryRoot).filter((page) => /^docs\/[^/]+$/.test(page));

it('the index links to every guide and reference page', () => {
  const index = read('docs/README.md');
  const pages = pagesIn(repositoryRoot).filter((page) => /^docs\/(reference\/)?(?!README)[^/]+$/.test(page));
  expect(pages.filter((page) => !index.includes(`](${page.slice('docs/'.length)})`))).toEqual([]);
});

/** Returns the inline code of a page. */
function spansIn(page: string): string[] {
  const prose = read(page).replace(/^ *```[\s\S]*?^ *```$/gm, '');
  return [...prose.matchAll(/`([^`]+)`/g)].map(([, span = '']) => span.replace(/\s+/g, ' '));
}

it('the guides name only existing commands and flags', () => {
  const [reference = ''] = read('docs/reference/commands.md').split('\n## robust-bench');
  const flagsIn = (text: string): string[] => text.match(/(?<![\w-])--[a-z][a-z-]*/g) ?? [];
  const rows = [...reference.matchAll(/^\| `([a-z]+(?: [a-z][a-z-]*)?).*$/gm)];
  const flagsOf = new Map(rows.map(([row, name = '']) => [name, flagsIn(row)])).set('completion', []);
  const commonFlags = ['--help', ...flagsIn(reference.slice(reference.indexOf('### Common flags')))];
  const firstWords = new Set([...flagsOf.keys()].map((name) => name.split(' ')[0]));

  function isValid(line: string): boolean {
    const [first = '', second] = line.split(' ');
    const isGroup = second === undefined || second.startsWith('-');
    const flags = flagsOf.get(`${first} ${isGroup ? 'list' : second}`) ?? flagsOf.get(first);
    return flags !== undefined && flagsIn(line).every((flag) => flags.includes(flag) || commonFlags.includes(flag));
  }

  const lines = ['README.md', ...guides].flatMap((page) =>
    [...spansIn(page), ...commandsIn(repositoryRoot, page)].flatMap((text) => {
      const [, afterProgram] = /(?:^|[ /])(?:robust-server|meta-only|broker-only) ([a-z][^#|]*)/.exec(text) ?? [];
      // Prose often omits the program, as in `journal drain`. Quoted log messages have more words.
      const [, word] = /^([a-z]+) (?:[a-z]+(?: \S+)?|--.*)$/.exec(text) ?? [];
      const line = afterProgram ?? (firstWords.has(word) ? text : undefined);
      return line === undefined ? [] : [{ page, line: line.trim() }];
    }),
  );
  expect(lines.length).toBeGreaterThan(100);
  const isUpgradeStep = (page: string, line: string) => page === 'docs/upgrade.md' && REMOVED_NAMES.includes(line);
  expect(lines.filter(({ page, line }) => !isValid(line) && !isUpgradeStep(page, line))).toEqual([]);
});

it.each(['cluster-node.toml', 'robust-server.toml'])('config/%s can join a cluster', async (name) => {
  const file = join(scratch, name);
  const uncommented = read(`config/${name}`).replace(/^# (?=join =|grpc\.secret =)/gm, '');
  writeFileSync(file, uncommented.replace('replace-this-with-a-long-random-text', 'a secret of this test alone'));
  const { code, stdout, stderr } = await runCommand(['config', 'print', '--config', file]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toMatch(/^join = \["node1/m);
});

describe('the server accepts each configuration', () => {
  it.each(inLanguage('toml').map(({ page, text }, index) => [page, index, text] as const))(
    '%s, %i',
    async (...args) => {
      const [, index, text] = args;
      const file = join(scratch, `${index}.toml`);
      writeFileSync(file, text);
      const { code, stderr } = await runCommand(['config', 'print', '--config', file]);
      expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    },
  );
});

it('JSON examples are valid', () => {
  expect(inLanguage('json').map(({ text }) => typeof JSON.parse(text))).not.toContain('string');
});

itWith('haproxy', 'a check of the section for HAProxy')(
  'HAProxy starts even if the name of a node does not resolve',
  () => {
    const page = blocks.find(({ text }) => text.includes('option httpchk'))?.text ?? '';
    expect(page).toContain('node3.example.net');
    const file = join(scratch, 'haproxy.cfg');
    const timeouts = 'defaults\n  timeout connect 5s\n  timeout client 50s\n  timeout server 50s\n\n';
    writeFileSync(file, timeouts + page.replaceAll('example.net', 'example.invalid'));
    const { status, stdout, stderr } = spawnSync('haproxy', ['-c', '-f', file], { encoding: 'utf8' });
    expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: expect.stringContaining('is valid') });
  },
);
