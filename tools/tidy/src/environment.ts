// The clock, randomness, the environment and process.exit are used only in the places below, and never in a pure core.

import type { Finding } from './finding.js';
import { dottedName, type SourceFile, type SyntaxNode } from './source-file.js';

interface OnePlace {
  readonly names: ReadonlySet<string>;
  /** The files that may use the names. */
  readonly files: RegExp;
  readonly instead: string;
}

const PLACES: readonly OnePlace[] = [
  {
    names: new Set(['Date.now', 'performance.now', 'setTimeout', 'setInterval', 'process.hrtime']),
    files: /^packages\/stdx\/src\/clock\.ts$|^apps\//,
    instead: 'take a Clock as an argument',
  },
  { names: new Set(['Math.random']), files: /^$/, instead: 'take a Prng as an argument' },
  {
    names: new Set(['process.env']),
    // The second file reads where Windows is installed, which is not a setting.
    files: /^packages\/node-runtime\/src\/config\/|^packages\/stdx\/src\/private-files\.ts$/,
    instead: 'take the option as an argument; config/ alone reads the environment',
  },
  {
    names: new Set(['process.exit']),
    files: /^packages\/node-runtime\/src\/exit-process\.ts$/,
    instead: 'throw a coded error; runMain ends the process',
  },
];

/** Deterministic code, which depends only on its arguments so that a seed replays it. */
const PURE = /^packages\/meta-raft\/src\/core\//;

const IMPURE_NAMES = new Set([
  'Date',
  'Promise',
  'process',
  'console',
  'performance',
  'setTimeout',
  'setImmediate',
  'setInterval',
  'queueMicrotask',
  'Math.random',
  'globalThis',
  'fetch',
]);

export function checkEnvironment(file: SourceFile): Finding[] {
  if (file.isTest || !/^(packages|apps)\//.test(file.path)) return [];
  const findings: Finding[] = [];
  const pure = PURE.test(file.path);
  for (const node of file.nodes) {
    const what = pure ? (impurity(node) ?? misplacedUse(node, file.path)) : misplacedUse(node, file.path);
    if (what !== undefined)
      findings.push({ rule: pure ? 'pure-core' : 'environment', path: file.path, line: file.firstLine(node), what });
  }
  return findings;
}

function misplacedUse(node: SyntaxNode, path: string): string | undefined {
  if (node.type !== 'MemberExpression' && node.type !== 'CallExpression') return undefined;
  const name = node.type === 'CallExpression' ? plainIdentifier(node['callee']) : dottedName(node);
  if (name === undefined) return undefined;
  const place = PLACES.find(({ names }) => names.has(name));
  return place && !place.files.test(path) ? `${name} is not for this file: ${place.instead}` : undefined;
}

function plainIdentifier(node: unknown): string | undefined {
  const name = dottedName(node);
  return name?.includes('.') ? undefined : name; // members are checked separately
}

function impurity(node: SyntaxNode): string | undefined {
  if (node.type === 'AwaitExpression' || node['async'] === true)
    return 'a pure core neither waits nor promises: return what is to be done';
  if (node.type === 'ImportDeclaration') {
    const source = String((node['source'] as { value?: unknown } | undefined)?.value ?? '');
    if (source.startsWith('node:') || /^(?!\.|@robustmq\/stdx\/)/.test(source))
      return `a pure core imports only itself and stdx, not ${source}`;
    if (/stdx\/(clock|logger|metrics)/.test(source)) return `a pure core knows no ${source}`;
  }
  const name =
    node.type === 'MemberExpression'
      ? dottedName(node)
      : node.type === 'NewExpression' || node.type === 'CallExpression'
        ? dottedName(node['callee'])
        : undefined;
  const root = name?.split('.')[0];
  if (name !== undefined && (IMPURE_NAMES.has(name) || (root !== undefined && IMPURE_NAMES.has(root))))
    return `${name} makes a core depend on more than its arguments`;
  return undefined;
}
