// Checks that links in the documents resolve, and that the programs accept the example files. manual.test.ts runs the
// commands; quick-starts.test.ts and the broker tests run the example programs.

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, normalize } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { blocksIn, pagesIn } from '../src/manual.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';

const read = (page: string) => readFileSync(join(repositoryRoot, page), 'utf8');
const blocks = pagesIn(repositoryRoot).flatMap((page) => blocksIn(repositoryRoot, page));
const inLanguage = (wanted: string) => blocks.filter(({ language }) => language === wanted);

let scratch = '';
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'robustmq-documents-'));
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

/** Returns the anchors that GitHub generates from the headings of a page. */
function anchorsOf(page: string): string[] {
  const headings = [
    ...read(page)
      .replace(/^ *```[\s\S]*?^ *```$/gm, '')
      .matchAll(/^#+ (.*)$/gm),
  ];
  return headings.map(([, text = '']) =>
    text
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );
}

it('links point to existing pages and headings', () => {
  const pages = execFileSync('git', ['ls-files', '*.md'], { cwd: repositoryRoot, encoding: 'utf8' }).trim().split('\n');
  const broken = pages
    .filter((page) => existsSync(join(repositoryRoot, page)))
    .flatMap((page) =>
      [...read(page).matchAll(/\]\(([^)\s]+)\)/g)]
        .map(([, link = '']) => link)
        .filter((link) => !/^[a-z]+:/.test(link))
        .filter((link) => {
          const [path = '', anchor] = link.split('#');
          const target = path === '' ? page : normalize(join(dirname(page), path));
          if (!existsSync(join(repositoryRoot, target))) return true;
          return anchor !== undefined && !anchorsOf(target).includes(anchor);
        })
        .map((link) => `${page}: ${link}`),
    );
  expect(broken).toEqual([]);
});

/** Returns the program to which the example files of a page apply. */
const programOf = (page: string) => (page === 'docs/split-roles.md' ? 'broker-only' : 'robust-server');

describe('the server accepts each configuration', () => {
  it.each(inLanguage('toml').map(({ page, text }, index) => [page, index, text] as const))(
    '%s, %i',
    async (...args) => {
      const [page, index, text] = args;
      const file = join(scratch, `${index}.toml`);
      writeFileSync(file, text);
      const { code, stderr } = await runCommand(['config', 'print', '--config', file], { app: programOf(page) });
      expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    },
  );
});

it('JSON examples are valid', () => {
  expect(inLanguage('json').map(({ text }) => typeof JSON.parse(text))).not.toContain('string');
});

it('HAProxy starts even if the name of a node does not resolve', () => {
  const page = blocks.find(({ text }) => text.includes('option httpchk'))?.text ?? '';
  expect(page).toContain('node3.example.net');
  if (spawnSync('haproxy', ['-v']).error !== undefined) {
    process.stderr.write('skipped: a check of the section for HAProxy, which is not installed\n');
    return;
  }
  const file = join(scratch, 'haproxy.cfg');
  const timeouts = 'defaults\n  timeout connect 5s\n  timeout client 50s\n  timeout server 50s\n\n';
  writeFileSync(file, timeouts + page.replaceAll('example.net', 'example.invalid'));
  const { status, stdout, stderr } = spawnSync('haproxy', ['-c', '-f', file], { encoding: 'utf8' });
  expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: expect.stringContaining('is valid') });
});
