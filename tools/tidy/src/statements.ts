// Rules that the compiler cannot enforce: no errors without a code, no assertion that builds a string, and one
// assignment per statement.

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
    if (isMultipleAssignment(node)) add('one-assignment', node, 'write one assignment per statement');
  }
  return findings;
}

function isBareError(node: SyntaxNode): boolean {
  if (node.type !== 'ThrowStatement') return false;
  const thrown = node['argument'] as SyntaxNode;
  return thrown.type === 'NewExpression' && dottedName(thrown['callee']) === 'Error';
}

/** Finds `[a, b] = [1, 2]` and `a = b = 1`. A swap is allowed, and so is destructuring any other expression. */
function isMultipleAssignment(node: SyntaxNode): boolean {
  if (node.type !== 'AssignmentExpression' && node.type !== 'VariableDeclarator') return false;
  const target = (node['left'] ?? node['id']) as SyntaxNode; // both kinds have one of them
  const value = (node['right'] ?? node['init']) as SyntaxNode | null;
  if (value?.type === 'AssignmentExpression') return true;
  if (target.type !== 'ArrayPattern' || value?.type !== 'ArrayExpression') return false;
  const items = value['elements'] as readonly { readonly spread: unknown; readonly expression: SyntaxNode }[];
  if (items.some(({ spread }) => spread)) return false;
  const isSwap = node.type === 'AssignmentExpression' && haveSameParts(target['elements'], items);
  return !isSwap;
}

/** Whether both sides consist of the same expressions, in any order. */
function haveSameParts(targets: unknown, items: readonly { readonly expression: SyntaxNode }[]): boolean {
  const fields = ['type', 'value', 'object', 'property', 'expression'];
  const partsOf = (nodes: readonly unknown[]) => nodes.map((one) => JSON.stringify(one, fields)).sort();
  return partsOf(targets as unknown[]).join() === partsOf(items.map(({ expression }) => expression)).join(); // a list
}

/** Returns the node type of the second argument. */
function textOf(call: SyntaxNode): string | undefined {
  const [, text] = call['arguments'] as readonly { readonly expression: SyntaxNode }[]; // it is a call
  return text?.expression.type;
}
