// Rules that the compiler cannot enforce: no errors without a code, no unnamed exports, no unexplained casts.

import type { Finding } from './finding.js';
import { dottedName, type SourceFile, type SyntaxNode } from './source-file.js';

/** A backstop for the number of values that an index.ts exports. Types are not limited. */
const EXPORTS_MAX = 100;
/** Exempt, because it exports a schema for each request and response of an API. */
const API = /\/api-schemas\/(v2\/)?index\.ts$/;

const USE_AT = 'use at(list, index) of @robustmq/stdx/at, which asserts what a cast only hopes';
/** Boilerplate comments, which do not count as a reason. */
const NO_REASON =
  /\/\/.*\b(within|inside the (list|array)|in (range|bounds)|as above|likewise|at least one|there is one)\b/;

export function checkStatements(file: SourceFile): Finding[] {
  if (file.isTest || !/^(packages|apps)\//.test(file.path)) return [];
  const findings: Finding[] = [];
  const add = (rule: string, node: SyntaxNode, what: string) =>
    findings.push({ rule, path: file.path, line: file.firstLine(node), what });
  for (const node of file.nodes) {
    if (isBareError(node))
      add('bare-error', node, 'throw the coded error class of this package: code, reason, what to do next');
    if (dottedName(node['callee']) === 'assert' && textOf(node) === 'TemplateLiteral')
      add(
        'assert-text',
        node,
        'the text of an assertion is constant, and a value stands behind it: it is made at every call',
      );
    if (node.type === 'ExportAllDeclaration' && !/^export type /.test(file.lines[file.firstLine(node) - 1] ?? ''))
      add('export-all', node, 'name what is exported');
    if (needsReason(node) && !hasReason(file, node))
      add('reason', node, isIndexCast(node) ? USE_AT : `${nameOf(node)} needs its reason on the line`);
    else if (needsReason(node) && isIndexCast(node) && NO_REASON.test(file.lines[file.lastLine(node) - 1] ?? ''))
      add('index-cast', node, USE_AT);
  }
  const exported = file.path.endsWith('/index.ts') && !API.test(file.path) ? countExports(file) : 0;
  if (exported > EXPORTS_MAX)
    findings.push({ rule: 'exports', path: file.path, line: 1, what: `${exported} exports, at most ${EXPORTS_MAX}` });
  return findings;
}

function hasReason(file: SourceFile, node: SyntaxNode): boolean {
  return file.hasReasonAt(file.lastLine(node)) || file.hasReasonAt(file.firstLine(node));
}

/** `list[i] as Item` or `list[i]!`. */
function isIndexCast(node: SyntaxNode): boolean {
  if (node.type !== 'TsAsExpression' && node.type !== 'TsNonNullExpression') return false;
  const inner = node['expression'] as SyntaxNode; // both have one
  return inner.type === 'MemberExpression' && (inner['property'] as SyntaxNode).type === 'Computed';
}

// a keyword has a kind
const isNumber = (type: unknown): boolean => (type as { kind?: unknown } | undefined)?.kind === 'number';

function isBareError(node: SyntaxNode): boolean {
  if (node.type !== 'ThrowStatement') return false;
  const thrown = node['argument'] as SyntaxNode;
  return thrown.type === 'NewExpression' && dottedName(thrown['callee']) === 'Error';
}

/** Returns the node type of the second argument. */
function textOf(call: SyntaxNode): string | undefined {
  const [, text] = call['arguments'] as readonly { readonly expression: SyntaxNode }[]; // it is a call
  return text?.expression.type;
}

function needsReason(node: SyntaxNode): boolean {
  // Allowed in loops over bytes, where at() is too slow.
  if (isIndexCast(node) && isNumber(node['typeAnnotation'])) return false;
  if (node.type === 'TsNonNullExpression') return true;
  if (node.type === 'TsKeywordType') return node['kind'] === 'any';
  return node.type === 'TsAsExpression';
}

const nameOf = (node: SyntaxNode) =>
  node.type === 'TsAsExpression' ? 'a cast' : node.type === 'TsKeywordType' ? 'any' : 'a non-null !';

function countExports(file: SourceFile): number {
  let exported = 0;
  for (const node of file.nodes) {
    if (node.type === 'ExportDeclaration') exported++;
    if (node.type !== 'ExportNamedDeclaration' || node['typeOnly'] === true) continue;
    const specifiers = node['specifiers'] as readonly SyntaxNode[]; // each export list has them
    exported += specifiers.filter((specifier) => specifier['isTypeOnly'] !== true).length;
  }
  return exported;
}
