// Rules that the compiler cannot enforce: no errors without a code, and no assertion that builds a string.

import type { Finding } from './finding.js';
import { dottedName, type SourceFile, type SyntaxNode } from './source-file.js';

export function checkStatements(file: SourceFile): Finding[] {
  if (file.isTest || !/^(packages|apps)\//.test(file.path)) return [];
  const findings: Finding[] = [];
  const add = (rule: string, node: SyntaxNode, what: string) =>
    findings.push({ rule, path: file.path, line: file.firstLine(node), what });
  for (const node of file.nodes) {
    if (isBareError(node))
      add('bare-error', node, 'throw the coded error class of this package: code, reason, what to do next');
    if (dottedName(node['callee']) === 'assert' && textOf(node) === 'TemplateLiteral')
      add('assert-text', node, 'this message is built on every call: pass the value as a third argument');
  }
  return findings;
}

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
