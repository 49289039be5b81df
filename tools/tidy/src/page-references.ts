// Links and messages send users to pages and headings, which must survive the reorganization of the manual.

import { posix } from 'node:path';
import type { Finding } from './finding.js';

const CODE_BLOCK = /^ *```[\s\S]*?^ *```$/gm;
const LINK = /\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?\)/g;
/** A page of the manual by its path from the root, as messages, alerts and comments name it. */
const CITATION = /\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g;

/** Returns the anchors of a file or directory, or undefined if it does not exist. */
export type AnchorsAt = (path: string) => readonly string[] | undefined;

/** Returns the anchors that GitHub generates from the headings of a page. */
export function anchorsOf(markdown: string): string[] {
  return [...markdown.replace(CODE_BLOCK, '').matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );
}

/** Checks the links of a document, and the pages of the manual that any file names. */
export function checkPageReferences(path: string, text: string, anchorsAt: AnchorsAt): Finding[] {
  const isDocument = path.endsWith('.md');
  if (!isDocument && !text.includes('docs/')) return [];
  return text.split('\n').flatMap((line, i) => {
    const check = (rule: string, page: string, anchor: string | undefined): Finding[] => {
      const anchors = anchorsAt(page);
      if (anchors !== undefined && (anchor === undefined || anchors.includes(anchor))) return [];
      const what = anchors === undefined ? `${page} does not exist` : `${page} has no heading ${anchor}`;
      return [{ rule, path, line: i + 1, what }];
    };
    const links = isDocument ? [...line.matchAll(LINK)] : [];
    const citations = [...(isDocument ? line.replace(LINK, '') : line).replace(/https?:\S+/g, '').matchAll(CITATION)];
    return [
      ...links.flatMap(([, target, anchor]) =>
        check('markdown-link', target ? posix.join(posix.dirname(path), target) : path, anchor),
      ),
      ...citations.flatMap(([, page = '', anchor]) => check('cited-page', page, anchor)),
    ];
  });
}
