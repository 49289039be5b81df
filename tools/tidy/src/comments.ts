// Comments, test titles and documents may cite a file in this repository or a clause of a specification. They may not
// cite labels (a letter and a number) or outside documents, which readers cannot look up.
//
// Every comment and every paragraph must also be self-contained. It starts with a noun or a verb, not with a reference
// to the preceding text.

import type { Finding, Passage } from './finding.js';
import type { Remark, SourceFile } from './source-file.js';
import { checkPhrases } from './words.js';

/** Whether the repository has a file with this name or path suffix. */
export type HasFile = (name: string) => boolean;

const FILE_NAME = /(?<![\w@*{}<>/.-])(?:\.{0,2}\/)?(?:[\w-]+\/)*[\w-][\w.-]*\.(?:ts|mjs|cjs|md|proto|sh)(?![\w*])/g;
const LABEL = /(?<![\w/.$#-])[A-Z]{1,2}\d{1,2}(?![\w-]|\.\d)/g;
/** Names that look like labels. */
const NO_LABELS = new Set(['V8', 'C1']);
/** A section reference to a document about this system. References to specifications have another prefix, or none. */
const OWN_SECTION = /(?:\b(?:architecture|broker|cluster|design|journal|plan|storage)|\.md),? §/;

/** Opening words that depend on the preceding text. */
const RIDDLE =
  /^(The same|The other way round|Those|That one|Whoever|Whose|Whether nothing|Its|Their|One that|For (?:one|those|whoever)|Who|What (?:is|was|has)|Of (?:one|those|what|which)|Nobody|Somebody)\b(?!.*\?$)/;

export function checkComments(file: SourceFile, hasFile: HasFile): Finding[] {
  const comments = file.comments.flatMap((comment) => checkPassage({ path: file.path, ...comment }, hasFile));
  const titles = file.isTest ? file.testTitles.flatMap((title) => checkLabels({ path: file.path, ...title })) : [];
  return [...comments, ...titles, ...beginningsOf(file).flatMap((one) => checkBeginning({ path: file.path, ...one }))];
}

/** Returns the first non-empty line of each comment. Consecutive `//` lines are one comment. */
function beginningsOf({ comments, lines }: SourceFile): readonly Remark[] {
  const beginnings: Remark[] = [];
  let hasBegun = false;
  let lastWholeLine = 0;
  for (const { line, text } of comments) {
    const isWholeLine = /^\s*\/\//.test(lines[line - 1] ?? '');
    if (text.startsWith('/*') || (text.startsWith('//') && !(isWholeLine && lastWholeLine === line - 1)))
      hasBegun = false;
    if (isWholeLine) lastWholeLine = line;
    const words = text.replace(/^\s*(\/\/|\/?\*+\/?)\s*|\s*\*\/$/g, '');
    if (hasBegun || words === '') continue;
    hasBegun = true;
    beginnings.push({ line, text: words });
  }
  return beginnings;
}

/** `text` is the first line of a comment or of a paragraph. */
export function checkBeginning({ path, line, text }: Passage): Finding[] {
  const [, riddle] = RIDDLE.exec(text) ?? [];
  if (riddle === undefined) return [];
  const what = `"${riddle} …" needs the text before it: begin with what this is, or with who does what`;
  return [{ rule: 'riddle', path, line, what }];
}

export function checkPassage(passage: Passage, hasFile: HasFile): Finding[] {
  const { path, line, text } = passage;
  const findings = [...checkLabels(passage), ...checkPhrases(passage)];
  for (const [name] of text.matchAll(FILE_NAME)) {
    if (!hasFile(name.replace(/^(\.{0,2}\/)+/, '')))
      findings.push({ rule: 'cited-file', path, line, what: `there is no ${name}: cite what exists, or say it here` });
  }
  if (OWN_SECTION.test(text))
    findings.push({
      rule: 'outside-document',
      path,
      line,
      what: 'a section of a document that is not here: say what it says',
    });
  return findings;
}

function checkLabels({ path, line, text }: Passage): Finding[] {
  const labels = [...text.matchAll(LABEL)].filter(([label], i, all) => !NO_LABELS.has(label) && !isStore(all[i], text));
  return labels.map(([label]) => ({
    rule: 'label',
    path,
    line,
    what: `${label} means nothing to a reader: state the rule where it is kept, or assert it`,
  }));
}

/** `S3` means the object store, unless it is used like a label: alone in parentheses, or before a rule. */
function isStore(match: RegExpExecArray | undefined, text: string): boolean {
  if (match?.[0] !== 'S3') return false;
  const [before, after] = [text.slice(0, match.index), text.slice(match.index + 2)];
  return !(/\(\s*$/.test(before) && after.startsWith(')')) && !(/^[\s/*]*$/.test(before) && after.startsWith('. '));
}
