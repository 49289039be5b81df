// Limits on file length, function length, comment width and the number of positional parameters.

import type { Finding } from './finding.js';
import type { SourceFile, SyntaxNode } from './source-file.js';

const SIZE_LIMITS = { fileLines: 1000, functionLines: 70, parameters: 4 } as const;

/** The longest statement in a list of steps, such as an object literal with one property per line. */
const STEP_LINES_MAX = 40;

/** The line width of the formatter. */
const COMMENT_WIDTH = 120;
const COMMENT = /^\s*(?:\/\/|\/?\*+) /;
/** Table rows, URLs and tool directives stay on one line. */
const ONE_LINE = /\S {3,}\S|:\/\/|biome-ignore/;

const FUNCTIONS = new Set([
  'FunctionDeclaration',
  'FunctionExpression',
  'ArrowFunctionExpression',
  'ClassMethod',
  'PrivateMethod',
  'Constructor',
  'MethodProperty',
]);

/** Excludes `try`, whose body is still read sequentially. */
const BRANCHES = /^(If|For|ForIn|ForOf|While|DoWhile|Switch)Statement$/;

export function checkSizes(file: SourceFile): Finding[] {
  const findings: Finding[] = [];
  const { fileLines, functionLines, parameters } = SIZE_LIMITS;
  const add = (rule: string, line: number, what: string) => findings.push({ rule, path: file.path, line, what });
  const fileLength = file.lines.length;
  if (fileLength > fileLines)
    add('file-lines', fileLines, `${fileLength} lines, at most ${fileLines}: split it by what its parts do`);
  for (const [index, text] of file.lines.entries()) {
    if (text.length > COMMENT_WIDTH && COMMENT.test(text) && !ONE_LINE.test(text))
      add('comment-width', index + 1, `${text.length} columns, at most ${COMMENT_WIDTH}: go on in the next line`);
  }
  if (file.isTest) return findings; // a describe() block is one long function by nature
  for (const { node, name } of functionsOf(file)) {
    const line = file.firstLine(node);
    const length = file.lastLine(node) - line + 1;
    if (length > functionLines && !isListOfSteps(file, node))
      add(
        'function-lines',
        line,
        `${name} has ${length} lines, at most ${functionLines}: keep the ifs, move the rest out`,
      );
    const taken = parameterCount(node);
    if (taken > parameters)
      add('parameters', line, `${name} takes ${taken} parameters, at most ${parameters}: pass an object`);
  }
  return findings;
}

/**
 * Whether a function is a flat sequence of short statements without nested branches. Such a function has no length
 * limit.
 */
function isListOfSteps(file: SourceFile, node: SyntaxNode): boolean {
  // An arrow function may have an expression body.
  const body = carrierOf(node)['body'] as { readonly stmts?: readonly SyntaxNode[] } | undefined;
  return (body?.stmts ?? []).every(
    (step) => file.lastLine(step) - file.firstLine(step) < STEP_LINES_MAX && branchDepth(step) <= 1,
  );
}

function branchDepth(node: unknown): number {
  if (typeof node !== 'object' || node === null) return 0;
  const deepest = Math.max(0, ...Object.values(node).map(branchDepth));
  return 'type' in node && BRANCHES.test(String(node.type)) ? deepest + 1 : deepest;
}

function* functionsOf(file: SourceFile): Generator<{ node: SyntaxNode; name: string }> {
  const names = new Map<unknown, string>();
  for (const node of file.nodes) {
    if (node.type === 'VariableDeclarator') names.set(node['init'], nameOf(node['id']));
    if (node.type === 'ClassMethod' || node.type === 'PrivateMethod') names.set(node, nameOf(node['key']));
    if (node.type === 'FunctionDeclaration') names.set(node, nameOf(node['identifier']));
    if (node.type === 'Constructor') names.set(node, 'constructor');
  }
  for (const node of file.nodes) {
    if (FUNCTIONS.has(node.type)) yield { node, name: names.get(node) ?? 'a function' };
  }
}

function nameOf(node: unknown): string {
  if (typeof node !== 'object' || node === null) return 'a function';
  if ('value' in node) return String(node.value);
  return 'id' in node ? nameOf(node.id) : 'a function';
}

/** Methods have their parameters and body in a child node. */
function carrierOf(node: SyntaxNode): SyntaxNode {
  return (node['function'] as SyntaxNode | undefined) ?? node; // undefined for all others
}

function parameterCount(node: SyntaxNode): number {
  const parameters = carrierOf(node)['params'];
  return Array.isArray(parameters) ? parameters.length : 0;
}
