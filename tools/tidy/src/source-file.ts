// A TypeScript file as the rules see it: its text, its syntax tree and the line of each node.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseSync } from '@swc/core';

/** Any node of the swc syntax tree. The rules inspect a few kinds, and only traverse the rest. */
export interface SyntaxNode {
  readonly type: string;
  readonly span: { readonly start: number; readonly end: number };
  readonly [field: string]: unknown;
}

interface CommentLine {
  readonly line: number;
  readonly text: string;
}

const SLASH = 0x2f;
const STAR = 0x2a;

export class SourceFile {
  /** Relative to the repository, with forward slashes. */
  readonly path: string;
  readonly text: string;
  readonly #bytes: Buffer;
  #module: SyntaxNode | undefined;
  #nodes: readonly SyntaxNode[] | undefined;
  #lineEnds: readonly number[] | undefined;
  #comments: readonly CommentLine[] | undefined;

  constructor(path: string, text: string) {
    this.path = path;
    this.text = text;
    this.#bytes = Buffer.from(text);
  }

  static read(root: string, path: string): SourceFile {
    return new SourceFile(path, readFileSync(join(root, path), 'utf8'));
  }

  get isTest(): boolean {
    return /\.test\.ts$|\/testing\/|\/suite\/|^tests\/|\/test\//.test(this.path);
  }

  get module(): SyntaxNode {
    // swc's types name every field
    this.#module ??= parseSync(this.text, {
      syntax: 'typescript',
      tsx: this.path.endsWith('x'),
      target: 'es2022',
    }) as unknown as SyntaxNode;
    return this.#module;
  }

  /** Every node of the syntax tree, parents before their children. */
  get nodes(): readonly SyntaxNode[] {
    this.#nodes ??= nodesOf(this.module);
    return this.#nodes;
  }

  /** Returns the line of a syntax tree position. swc counts bytes from 1. */
  lineAt(position: number): number {
    this.#lineEnds ??= lineEndsOf(this.#bytes);
    let low = 0;
    let high = this.#lineEnds.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#lineEnds[middle] ?? 0) < position - 1) low = middle + 1;
      else high = middle;
    }
    return low + 1;
  }

  /** Every line of every comment. */
  get comments(): readonly CommentLine[] {
    this.#comments ??= [...this.#findComments()];
    return this.#comments;
  }

  /** Finds comments by their opening characters, outside strings and regular expressions. */
  *#findComments(): Generator<CommentLine> {
    const texts = this.nodes
      .filter(({ type }) => /^(StringLiteral|TemplateElement|RegExpLiteral)$/.test(type))
      .map(({ span }) => span)
      .sort((a, b) => a.start - b.start);
    let next = 0;
    for (let from = this.#bytes.indexOf('/'); from >= 0; from = this.#bytes.indexOf('/', from)) {
      while ((texts[next]?.end ?? Number.POSITIVE_INFINITY) - 1 <= from) next++;
      const text = texts[next];
      if (text && text.start - 1 <= from) {
        from = text.end - 1;
        continue;
      }
      const kind = this.#bytes[from + 1];
      if (kind !== SLASH && kind !== STAR) {
        from++;
        continue;
      }
      const end = kind === SLASH ? this.#bytes.indexOf('\n', from) : this.#bytes.indexOf('*/', from + 2) + 2;
      const until = end < 2 ? this.#bytes.length : end;
      const line = this.lineAt(from + 1);
      const lines = this.#bytes.toString('utf8', from, until).split('\n');
      yield* lines.map((text, i) => ({ line: line + i, text }));
      from = until;
    }
  }

  firstLine(node: SyntaxNode): number {
    return this.lineAt(node.span.start);
  }
}

function lineEndsOf(bytes: Buffer): number[] {
  const ends: number[] = [];
  for (let end = bytes.indexOf('\n'); end !== -1; end = bytes.indexOf('\n', end + 1)) ends.push(end);
  return ends;
}

function nodesOf(tree: object): SyntaxNode[] {
  const nodes: SyntaxNode[] = [];
  const pending = [tree];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    if (isNode(next)) nodes.push(next);
    for (const child of Object.values(next)) if (typeof child === 'object' && child !== null) pending.push(child);
  }
  return nodes;
}

function isNode(value: object): value is SyntaxNode {
  return 'type' in value && typeof value.type === 'string' && 'span' in value;
}

/** Returns the name of a plain identifier or member, such as `Date.now`, or undefined if it is computed. */
export function dottedName(node: unknown): string | undefined {
  if (typeof node !== 'object' || node === null || !isNode(node)) return undefined;
  if (node.type === 'Identifier') return String(node['value']);
  if (node.type !== 'MemberExpression') return undefined;
  const object = dottedName(node['object']);
  const property = dottedName(node['property']);
  return object !== undefined && property !== undefined ? `${object}.${property}` : undefined;
}
