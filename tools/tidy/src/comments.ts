// A file that a comment or document cites must exist.

import type { Finding, Passage } from './finding.js';
import type { SourceFile } from './source-file.js';

/** Whether the repository has a file with this name or path suffix. */
export type HasFile = (name: string) => boolean;

const FILE_NAME = /(?<![\w@*{}<>/.-])(?:\.{0,2}\/)?(?:[\w-]+\/)*[\w-][\w.-]*\.(?:ts|mjs|cjs|md|proto|sh)(?![\w*])/g;

export function checkComments(file: SourceFile, hasFile: HasFile): Finding[] {
  return file.comments.flatMap((comment) => checkPassage({ path: file.path, ...comment }, hasFile));
}

export function checkPassage({ path, line, text }: Passage, hasFile: HasFile): Finding[] {
  return [...text.matchAll(FILE_NAME)]
    .filter(([name]) => !hasFile(name.replace(/^(\.{0,2}\/)+/, '')))
    .map(([name]) => ({ rule: 'cited-file', path, line, what: `${name} does not exist` }));
}
