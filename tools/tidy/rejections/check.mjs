#!/usr/bin/env node
// Reports each discarded promise that can reject, in the given source directories. Default: all packages and servers.
// A value from outside them counts as rejecting, so only the test passes a directory. See ../README.md.

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript-5';
import { neverRejects, placeOf, RejectionTrace } from './rejection-trace.mjs';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const SKIPPED = /\.test\.ts$|\.d\.ts$|\/(testing|suite|gen)\/|\/apps\/dashboard\//;
const ADVICE = `A discarded promise that rejects ends the process. Await it, or retry work that must succeed. Pass optional
work to detach(). If it cannot reject, say why in a comment with the words "never rejects".`;

const everywhere = ['packages', 'apps']
  .flatMap((group) => readdirSync(join(root, group)).map((name) => join(root, group, name, 'src')))
  .filter(existsSync);
const paths = (process.argv.length > 2 ? process.argv.slice(2) : everywhere)
  .flatMap((directory) => readdirSync(directory, { recursive: true }).map((name) => join(directory, name)))
  .filter((path) => path.endsWith('.ts') && !SKIPPED.test(path));
const { config } = ts.readConfigFile(join(root, 'tsconfig.base.json'), ts.sys.readFile);
const program = ts.createProgram(paths, ts.convertCompilerOptionsFromJson(config.compilerOptions, root).options);
const files = paths.map((path) => program.getSourceFile(path));
const trace = new RejectionTrace(program.getTypeChecker(), files);

/** Traces what `void`, a statement that ends in a handler, or the caller of a callback discards. Biome finds the rest. */
function causeOf(node) {
  if (ts.isArrowFunction(node)) return node.modifiers?.length > 0 ? trace.ofCallback(node) : undefined;
  // `void Promise.reject()` makes an error fatal on purpose.
  if (ts.isVoidExpression(node))
    return node.expression.getText().startsWith('Promise.reject(') ? undefined : trace.ofValue(node.expression);
  const call = ts.isExpressionStatement(node) && ts.isCallExpression(node.expression) ? node.expression : undefined;
  return ['catch', 'then'].includes(call?.expression.name?.text) ? trace.ofValue(call) : undefined;
}

function hasReason(node) {
  return (
    !ts.isBlock(node) &&
    !ts.isSourceFile(node) &&
    ((ts.isStatement(node) && neverRejects(node)) || hasReason(node.parent))
  );
}

const findings = [];
function visit(node) {
  const cause = causeOf(node);
  if (cause && !hasReason(node)) findings.push(`${placeOf(node)}  can reject: ${cause}`);
  ts.forEachChild(node, visit);
}
files.forEach(visit);

if (findings.length > 0) console.log([...findings, '', ADVICE].join('\n'));
process.exitCode = findings.length > 0 ? 1 : 0;
