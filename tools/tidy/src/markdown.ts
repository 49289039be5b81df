import { checkPassage, type HasFile } from './comments.js';
import type { Finding } from './finding.js';

/** A private method or field as documents cite it: `#answer`. */
const MEMBER = /(?<![\w/&#])#[a-z]\w*/g;

export interface Citable {
  readonly hasFile: HasFile;
  /** Whether any source file has a private member with this name, including the `#`. */
  readonly hasMember: (name: string) => boolean;
}

/** Checks that the citations of a document resolve. Code blocks count as examples. */
export function checkMarkdown(path: string, text: string, { hasFile, hasMember }: Citable): Finding[] {
  const findings: Finding[] = [];
  const prose = text.replace(/^```[\s\S]*?^```/gm, (block) => block.replace(/[^\n]/g, ''));
  const lines = prose.split('\n');
  const examples = (text.match(/^```[\s\S]*?^```/gm) ?? []).join('\n');
  const isKnown: HasFile = (name) => hasFile(name) || examples.includes(name); // a file that readers create
  lines.forEach((line, i) => {
    findings.push(...checkPassage({ path, line: i + 1, text: withoutLinks(line) }, isKnown));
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
