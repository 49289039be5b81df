import { checkBeginning, checkPassage, type HasFile } from './comments.js';
import type { Finding } from './finding.js';

/** A private method or field as documents cite it: `#answer`. */
const MEMBER = /(?<![\w/&#])#[a-z]\w*/g;

export interface Citable {
  readonly leadsTo: (target: string) => boolean;
  readonly hasFile: HasFile;
  /** Whether any source file has a private member with this name, including the `#`. */
  readonly hasMember: (name: string) => boolean;
}

/**
 * Checks that a document has one title, on its first line, and that its links and citations resolve. Code blocks count
 * as examples.
 */
export function checkMarkdown(path: string, text: string, { leadsTo, hasFile, hasMember }: Citable): Finding[] {
  const findings: Finding[] = [];
  const prose = text.replace(/^```[\s\S]*?^```/gm, (block) => block.replace(/[^\n]/g, ''));
  const lines = prose.split('\n');
  const examples = (text.match(/^```[\s\S]*?^```/gm) ?? []).join('\n');
  const isKnown: HasFile = (name) => hasFile(name) || examples.includes(name); // a file that readers create
  const titles = lines.flatMap((line, i) => (/^# /.test(line) ? [i + 1] : []));
  if (titles.length !== 1 || titles[0] !== 1)
    findings.push({ rule: 'markdown-title', path, line: titles[1] ?? 1, what: 'one "# Title", on the first line' });
  lines.forEach((line, i) => {
    for (const [, target = ''] of line.matchAll(/\]\(([^)#\s]+)(?:#[^)]*)?\)/g)) {
      if (!/^[a-z]+:/.test(target) && !leadsTo(target))
        findings.push({ rule: 'markdown-link', path, line: i + 1, what: `${target} does not exist` });
    }
    findings.push(...checkPassage({ path, line: i + 1, text: withoutLinks(line) }, isKnown));
    if (lines[i - 1] === '') findings.push(...checkBeginning({ path, line: i + 1, text: line }));
  });
  text.split('\n').forEach((line, i) => {
    for (const [name] of withoutLinks(line).matchAll(MEMBER)) {
      if (!hasMember(name)) findings.push({ rule: 'cited-member', path, line: i + 1, what: `no source has ${name}` });
    }
  });
  return findings;
}

function withoutLinks(line: string): string {
  return line.replace(/\]\([^)]*\)|<?https?:\S+/g, ']');
}
