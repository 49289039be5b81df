// Runs a built server as a process of a simulated machine. The bundle becomes the body of a function whose parameters
// are the globals of Node, so that each call has its own module state.

import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { runInThisContext } from 'node:vm';
import type { Machine, SimProcess } from './machine.js';
import { type Invocation, type NodeEnvironment, nodeEnvironment, PROGRAM_PATH } from './node-environment.js';

type Compiled = (globals: object, require: NodeEnvironment['require'], meta: object) => Promise<unknown>;

/** The time from exec() until the first line of a program runs. */
const START_MS = [50, 150] as const;

const compiled = new Map<string, Compiled>();

/** `file` is the path of a bundle on the real machine. */
export function spawn(machine: Machine, file: string, invocation: Invocation): SimProcess {
  const process = machine.newProcess();
  process.schedule(process.prng.between(...START_MS), 'script', () => {
    const { globals, require } = nodeEnvironment(process, invocation);
    const exportsOf = new Map<string, Promise<unknown>>();
    const run = (path: string): Promise<unknown> => {
      const program = compiled.get(path) ?? compile(path, Object.keys(globals));
      compiled.set(path, program);
      const exports = exportsOf.get(path) ?? program(globals, load, { url: `file://${PROGRAM_PATH}` });
      exportsOf.set(path, exports);
      return exports;
    };
    // The bridges are a bundle beside the program.
    const load = (id: string): unknown => (/^\.\/.*\.mjs$/.test(id) ? run(join(dirname(file), id)) : require(id));
    run(file).catch((error) => process.onUncaught(error));
  });
  return process;
}

/**
 * A bundle has static imports only of Node's modules, and exports only at its end. It keeps the names of its functions, so a
 * simulation that calls the broker's own methods can wrap startBroker().
 */
function compile(file: string, globals: readonly string[]): Compiled {
  const body = readFileSync(file, 'latin1')
    .replace(
      /(?<=^|[;}])import\s*(\{[\w$,\s]*\}|[\w$]+)\s*from\s*(['"]node:[\w/]+['"]);/gm,
      (_, names, id) => `const ${names.replace(/\sas\s/g, ': ')} = __load(${id});`,
    )
    .replace(
      /\bexport\{([\w$,\s]*)\};\s*$/,
      (_, names) => `return {${names.replace(/([\w$]+)\s+as\s+([\w$]+)/g, '$2:$1')}};`,
    )
    .replace(/(?<![.#\w$])import\.meta\./g, '__meta.')
    .replace(/(?<![.#\w$]|async )import\(/g, '__import(');
  const prologue = `'use strict'; const __import = async (id) => __load(id);`;
  const hook = 'if (globalThis.wrapStartBroker) startBroker = globalThis.wrapStartBroker(startBroker);';
  const source = `(function (__globals, __load, __meta) { ${prologue} const { ${globals} } = __globals; return (async () => { ${hook} ${body}\n})(); })`;
  return runInThisContext(source, { filename: file });
}
