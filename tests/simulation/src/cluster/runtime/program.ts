// Runs a built server as a process of a simulated machine. The bundle becomes the body of a function whose parameters
// are the globals of Node, so that each call has its own module state.

import { readFileSync } from 'node:fs';
import { runInThisContext } from 'node:vm';
import type { Machine, SimProcess } from './machine.js';
import { type Invocation, type NodeEnvironment, nodeEnvironment, PROGRAM_PATH } from './node-environment.js';

type Compiled = (globals: object, require: NodeEnvironment['require'], meta: object) => Promise<void>;

/** The time from exec() until the first line of a program runs. */
const START_MS = [50, 150] as const;

const compiled = new Map<string, Compiled>();

/** `file` is the path of a bundle on the real machine. */
export function spawn(machine: Machine, file: string, invocation: Invocation): SimProcess {
  const process = machine.newProcess();
  process.schedule(process.prng.between(...START_MS), 'script', () => {
    const { globals, require } = nodeEnvironment(process, invocation);
    const program = compiled.get(file) ?? compile(file, Object.keys(globals));
    compiled.set(file, program);
    program(globals, require, { url: `file://${PROGRAM_PATH}` }).catch((error) => process.onUncaught(error));
  });
  return process;
}

/**
 * A bundle has static imports only in its banner, one on each line. It keeps the names of its functions, so a
 * simulation that calls the broker's own methods can wrap startBroker().
 */
function compile(file: string, globals: readonly string[]): Compiled {
  const body = readFileSync(file, 'latin1')
    .replace(
      /^import (\{.*\}) from ('.*');$/gm,
      (_, names, id) => `const ${names.replaceAll(' as ', ': ')} = __load(${id});`,
    )
    .replace(/(?<![.#\w$])import\.meta\./g, '__meta.')
    .replace(/(?<![.#\w$]|async )import\(/g, '__import(');
  const prologue = `'use strict'; const __import = async (id) => __load(id);`;
  const hook = 'if (globalThis.wrapStartBroker) startBroker = globalThis.wrapStartBroker(startBroker);';
  const source = `(function (__globals, __load, __meta) { ${prologue} const { ${globals} } = __globals; return (async () => { ${hook} ${body}\n})(); })`;
  return runInThisContext(source, { filename: file });
}
