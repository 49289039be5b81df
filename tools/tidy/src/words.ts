// Identifiers and phrases that we avoid, each with its replacement (docs/GLOSSARY.md). A package does not use the
// terms of a layer that it must not depend on.

import type { Finding, Passage } from './finding.js';
import type { SourceFile } from './source-file.js';

export interface BannedWord {
  /** As a part of an identifier or file name, in lower case. */
  readonly word: string;
  readonly instead: string;
  /** Where the word is banned; everywhere when absent. */
  readonly under?: RegExp;
}

export const BANNED_WORDS: readonly BannedWord[] = [
  { word: 'master', instead: 'leader' },
  { word: 'slave', instead: 'follower or replica' },
  { word: 'whitelist', instead: 'allowlist' },
  { word: 'blacklist', instead: 'denylist or ban' },
  { word: 'lwt', instead: 'will', under: /^packages\/mqtt-broker\// },
  {
    word: 'topic',
    instead: 'nothing: this package knows no MQTT',
    under: /^packages\/(stdx|wal|meta-raft|journal-engine|storage-adapter)\/src\/(?!gen\/)/,
  },
  {
    word: 'mqtt',
    instead: 'nothing: this package knows no MQTT',
    under: /^packages\/(stdx|wal|journal-engine|storage-adapter)\/src\//,
  },
  {
    word: 'term',
    instead: 'epoch: term belongs to Raft',
    under: /^packages\/(wal|journal-engine|storage-adapter|mqtt-broker)\/src\//,
  },
  {
    word: 'raft',
    instead: 'nothing: this package knows only the meta client',
    under: /^packages\/(journal-engine|mqtt-broker|storage-adapter|wal)\/src\//,
  },
];

/** Phrases that have a standard term in every context. */
const NONSTANDARD_PHRASES: readonly (readonly [phrase: RegExp, instead: string])[] = [
  [/\bunder way\b/i, 'in flight, or in progress'],
  [/\banew\b/i, 'again, or restart'],
  [/\b(?:stands?|stood) still\b/i, 'stall, or pause'],
  [/\bstop(?:s|ped)? in order\b/i, 'graceful shutdown'],
  [/\b(?:is|are|was|were) away\b/i, 'offline, or unavailable'],
  [/\bhand(?:s|ed)? out\b/i, 'dispatch'],
  [/\bmend(?:s|ed)?\b/i, 'repair'],
  [/\bprocessor time\b/i, 'CPU time'],
  [/\bfirst screen\b/i, 'startup banner'],
];

/** Checks one line of a comment or a document. Text in backticks is code. */
export function checkPhrases({ path, line, text }: Passage): Finding[] {
  const prose = text.replace(/`[^`]*`/g, '');
  return NONSTANDARD_PHRASES.flatMap(([phrase, instead]) => {
    const found = phrase.exec(prose)?.[0];
    return found === undefined ? [] : [{ rule: 'phrase', path, line, what: `"${found}": say ${instead}` }];
  });
}

/** Names that do not say what a file contains. */
const VAGUE_NAMES = new Set([
  'util',
  'utils',
  'common',
  'helper',
  'helpers',
  'manager',
  'misc',
  'tool',
  'tools',
  'inner',
  'base',
  'shared',
]);

export function checkWords(file: SourceFile): Finding[] {
  const findings: Finding[] = [];
  const stem = stemOf(file.path);
  if (VAGUE_NAMES.has(stem))
    findings.push({
      rule: 'file-name',
      path: file.path,
      line: 1,
      what: `a file named ${stem} says nothing: name it after its one main type`,
    });
  const seen = new Set<string>();
  for (const node of file.nodes) {
    if (node.type !== 'Identifier') continue;
    const name = String(node['value']);
    if (seen.has(name)) continue;
    seen.add(name);
    const banned = bannedIn(name, file.path);
    if (banned)
      findings.push({
        rule: 'word',
        path: file.path,
        line: file.firstLine(node),
        what: `"${banned.word}" in ${name}: say ${banned.instead}`,
      });
  }
  return findings;
}

export function bannedIn(identifier: string, path: string): BannedWord | undefined {
  const words = wordsOf(identifier);
  return BANNED_WORDS.find(({ word, under }) => words.has(word) && (!under || under.test(path)));
}

/** The words an identifier or a file name is made of, in lower case. */
export function wordsOf(name: string): ReadonlySet<string> {
  return new Set(name.split(/(?=[A-Z])|[-_$\d]+/).map((word) => word.toLowerCase()));
}

/** The name of a source file without its folder and ending. */
export function stemOf(path: string): string {
  const [name = ''] = path.split('/').slice(-1);
  return name.replace(/(\.test)?\.tsx?$/, '');
}
