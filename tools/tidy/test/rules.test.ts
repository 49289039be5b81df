import { describe, expect, it } from '@jest/globals';
import { checkComments } from '../src/comments.js';
import { checkEnvironment } from '../src/environment.js';
import { checkMarkdown } from '../src/markdown.js';
import { checkSizes } from '../src/sizes.js';
import { SourceFile } from '../src/source-file.js';
import { checkStatements } from '../src/statements.js';
import { bannedIn, checkWords } from '../src/words.js';

const file = (text: string, path = 'packages/journal-engine/src/segment/segment.ts') => new SourceFile(path, text);
const rules = (findings: readonly { rule: string }[]) => findings.map((finding) => finding.rule);

describe('sizes', () => {
  const long = `export function long(): void {\n  if (a) {\n${'    step();\n'.repeat(80)}  }\n}\n`;

  it('rejects a function over the limit and reports its first line', () => {
    expect(checkSizes(file(`// head\n${long}`))).toEqual([
      expect.objectContaining({ rule: 'function-lines', line: 2 }),
    ]);
  });

  it('exempts a flat list of short steps, but not nested branches', () => {
    const steps = (step: string) => file(`export function long(): void {\n${step.repeat(80)}}\n`);
    expect(checkSizes(steps('  step();\n'))).toEqual([]);
    expect(checkSizes(steps('  if (a) return;\n'))).toEqual([]);
    expect(rules(checkSizes(steps('  if (a) for (;;) step();\n')))).toEqual(['function-lines']);
    expect(rules(checkSizes(steps(`  step(${'\n'.repeat(45)});\n`)))).toContain('function-lines');
  });

  it('rejects long files, and a fifth parameter in functions, methods and constructors', () => {
    expect(rules(checkSizes(file('\n'.repeat(1001))))).toEqual(['file-lines']);
    const all = (parameters: string) =>
      `export const f = ${parameters} => a;\nclass A {\n  constructor${parameters} {}\n  m${parameters} {}\n  #p${parameters} {}\n}\n`;
    expect(checkSizes(file(all('(a: 1, b: 1, c: 1, d: 1)')))).toEqual([]);
    expect(rules(checkSizes(file(all('(a: 1, b: 1, c: 1, d: 1, e: 1)'))))).toEqual(Array(4).fill('parameters'));
  });

  it('limits comments to the width of code, except for tables', () => {
    const words = 'one more '.repeat(14);
    expect(rules(checkSizes(file(`/**\n * ${words}\n */\n// ${words}\n`)))).toEqual(['comment-width', 'comment-width']);
    expect(checkSizes(file(`//   key     ${words}\n`))).toEqual([]);
  });
});

describe('words', () => {
  it('finds a banned word inside an identifier, not inside another word', () => {
    expect(bannedIn('clusterMaster', 'packages/wal/src/x.ts')?.word).toBe('master');
    expect(bannedIn('determine', 'packages/journal-engine/src/x.ts')).toBeUndefined();
  });

  it('bans a word only in the packages that must not use it', () => {
    expect(rules(checkWords(file('export const term = 1;')))).toEqual(['word']);
    expect(checkWords(file('export const term = 1;', 'packages/meta-raft/src/core/raft.ts'))).toEqual([]);
  });

  it('rejects vague file names', () => {
    expect(rules(checkWords(file('export {};', 'packages/wal/src/common.ts')))).toEqual(['file-name']);
  });
});

describe('environment', () => {
  it('confines the clock, randomness, environment, exit and console to one file each', () => {
    const strays = [
      'Date.now()',
      'Math.random()',
      'setTimeout(f, 1)',
      'process.env.HOME',
      'process.exit(1)',
      'console.log(1)',
    ];
    for (const stray of strays)
      expect(rules(checkEnvironment(file(`const f = 1;\nexport const x = ${stray};`)))).toEqual(['environment']);
    expect(checkEnvironment(file('setTimeout(f, 1);', 'packages/stdx/src/clock.ts'))).toEqual([]);
    expect(checkEnvironment(file('clock.setTimeout(1); other.Date;'))).toEqual([]);
  });

  it('checks that the Raft core depends only on its arguments', () => {
    const core = (text: string) => rules(checkEnvironment(file(text, 'packages/meta-raft/src/core/raft.ts')));
    for (const impure of [
      "import fs from 'node:fs';",
      "import { Wal } from '@robustmq/wal';",
      "import { systemClock } from '@robustmq/stdx/clock';",
      'export async function f() {}',
      'export const f = async () => {};',
      'export const p = new Promise(() => {});',
      'export const p = Promise.resolve();',
      'export const d = new Date();',
      'setImmediate(f);',
      'export const r = Math.random();',
    ]) {
      expect({ impure, found: core(impure) }).toEqual({ impure, found: expect.arrayContaining(['pure-core']) });
    }
    expect(core("import { assert } from '@robustmq/stdx/assert';\nimport { x } from './log.js';\nassert(x);")).toEqual(
      [],
    );
  });
});

describe('statements', () => {
  it('rejects bare errors, unnamed exports and unexplained casts', () => {
    expect(rules(checkStatements(file("throw new Error('no');")))).toEqual(['bare-error']);
    expect(rules(checkStatements(file("export * from './x.js';")))).toEqual(['export-all']);
  });

  it('rejects an assertion whose message is computed on every call', () => {
    expect(rules(checkStatements(file('assert(a, `a is set`);')))).toEqual(['assert-text']);
    expect(checkStatements(file("assert(a, 'a is set', a);"))).toEqual([]);
    expect(rules(checkStatements(file('const a = b as string;')))).toEqual(['reason']);
    expect(rules(checkStatements(file('const a = b!.c;')))).toEqual(['reason']);
    expect(rules(checkStatements(file('let a: any;')))).toEqual(['reason']);
    expect(checkStatements(file('const a = b as string; // a key of the map is one'))).toEqual([]);
    expect(checkStatements(file('const a = { b: 1 } as const; // literal'))).toEqual([]);
    expect(rules(checkStatements(file('const a = b[i] as string; // i is within the list')))).toEqual(['index-cast']);
    expect(checkStatements(file('const a = b[i] as number;'))).toEqual([]);
  });

  it('counts the exports of an index', () => {
    const names = Array.from({ length: 101 }, (_, i) => `a${i}`).join(', ');
    expect(rules(checkStatements(file(`export { ${names} } from './a.js';`, 'packages/wal/src/index.ts')))).toEqual([
      'exports',
    ]);
    expect(checkStatements(file(`export type { ${names} } from './a.js';`, 'packages/wal/src/index.ts'))).toEqual([]);
  });
});

describe('markdown', () => {
  const missing = { leadsTo: () => false, hasFile: () => false, hasMember: () => false };

  it('requires exactly one title, on the first line, and ignores comments in code blocks', () => {
    expect(checkMarkdown('a.md', '# Title\n\n```sh\n# a comment\n```\n', missing)).toEqual([]);
    expect(rules(checkMarkdown('a.md', '# One\n\n# Two\n', missing))).toEqual(['markdown-title']);
    expect(rules(checkMarkdown('a.md', 'text\n', missing))).toEqual(['markdown-title']);
  });

  it('checks links to files', () => {
    expect(
      rules(checkMarkdown('a.md', '# T\n[x](gone.md#part) [y](https://example.com) [z](#here)\n', missing)),
    ).toEqual(['markdown-link']);
  });

  it('requires cited files to exist, unless an example shows how to write them', () => {
    const text = (cited: string) => `# T\n\nSee \`${cited}\`.\n\n\`\`\`sh\nnode mine.mjs\n\`\`\`\n`;
    expect(rules(checkMarkdown('a.md', text('src/gone.ts'), missing))).toEqual(['cited-file']);
    expect(checkMarkdown('a.md', text('mine.mjs'), missing)).toEqual([]);
  });

  it('requires cited private methods to exist, also in code blocks', () => {
    const text = '# T\n\nput → #answer, `a/#`, [x](https://example.com/#part)\n\n```\nput → #gone\n```\n';
    const known = { ...missing, hasMember: (name: string) => name === '#answer' };
    expect(checkMarkdown('a.md', text, known)).toEqual([expect.objectContaining({ rule: 'cited-member', line: 6 })]);
  });
});

describe('comments', () => {
  const hasFile = (name: string) => name === 'raft.ts';
  const found = (text: string, path?: string) =>
    checkComments(file(text, path), hasFile).map(
      ({ rule, line, what }) => `${line} ${rule} ${what.split(' ', 4).join(' ')}`,
    );

  it('cite no labels, and no missing files or documents', () => {
    const text = "const a = '// L4';\n// L4, raft.ts\n/**\n * As journal.md says (journal §2.3).\n */\n";
    expect(found(text)).toEqual([
      '2 label L4 means nothing to',
      '4 cited-file there is no journal.md:',
      '4 outside-document a section of a',
    ]);
  });

  it('may mention S3 storage, specification sections and clauses', () => {
    expect(
      found('// Writes to S3 (MQTT5 §4.9, Raft §5.2, thesis §6.4; §3.1) [MQTT-3.1.2-1], X.509, ED25519.\n'),
    ).toEqual([]);
    expect(found('// S3. Readers see no more. (S3)\n')).toEqual(Array(2).fill('1 label S3 means nothing to'));
  });

  it('start with their subject, as do the paragraphs of documents', () => {
    const text = `/** The same for another one. */
/**
 * Who has it.
 */
// Says which node it is:
// Nobody else knows.
const a = 1; // Whose?
// Those of \`a\`.
`;
    expect(found(text)).toEqual([
      '1 riddle "The same …" needs',
      '3 riddle "Who …" needs the',
      '8 riddle "Those …" needs the',
    ]);
    const page = '# Who may log in\n\nUsers may.\nNobody else may.\n\nWhoever has a link may, too.\n';
    const all = { leadsTo: () => true, hasFile: () => true, hasMember: () => true };
    expect(checkMarkdown('a.md', page, all)).toEqual([expect.objectContaining({ rule: 'riddle', line: 6 })]);
  });

  it('use standard terms, except in code', () => {
    const text = '// Counts messages that are under way.\n// Calls `mend`, as recommended.\nconst a = 1;\n';
    expect(found(text)).toEqual(['1 phrase "under way": say in']);
  });

  it('rules also apply to test titles', () => {
    const test = "it('never falls (W1)', () => {});\nexpect('W1');\n";
    expect(found(test, 'packages/stdx/src/a.test.ts')).toEqual(['1 label W1 means nothing to']);
  });
});
