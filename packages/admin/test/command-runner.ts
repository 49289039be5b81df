// Runs a command of robust-server in this process.

import { PassThrough, Readable } from 'node:stream';
import { readEnvironment } from '@robustmq/node-runtime';
import { type CommandStreams, programOf } from '../src/cli/command-line.js';
import { parseCommand } from '../src/cli-parser/command-table-parser.js';

export interface RunOptions {
  readonly input?: string | Buffer;
  /** Whether standard input and output are terminals. */
  readonly isTerminal?: boolean;
  readonly variables?: Record<string, string>;
  readonly stop?: AbortSignal;
  /** Called with each line of standard error. */
  readonly onRemark?: (line: string) => unknown;
  /** Called with each line of both streams. */
  readonly onLine?: (line: string) => unknown;
}

export function commandTable(streams?: CommandStreams, { variables = {}, stop }: RunOptions = {}) {
  const context = { environment: readEnvironment(variables), stopSignal: stop ?? new AbortController().signal };
  const app = { name: 'robust-server', version: '1.2.3', summary: '', serve: async () => {} };
  return programOf(app, context as Parameters<typeof programOf>[1], streams); // only `start` uses more
}

/** Rejects with the error of the command. */
export async function runCommand(argv: readonly string[], options: RunOptions = {}) {
  const { input = '', isTerminal = false, onRemark, onLine } = options;
  const [lines, remarks]: [string[], string[]] = [[], []];
  const streams = {
    writeOutput: (line: string) => lines.push(line) && onLine?.(line),
    writeError: (line: string) => remarks.push(line) && (onRemark ?? onLine)?.(line),
    isOutputTerminal: isTerminal,
    input: Object.assign(Readable.from(input === '' ? [] : [input]), { isTTY: isTerminal }),
    prompts: new PassThrough(),
  };
  const exitCode = (await (await parseCommand(commandTable(streams, options), argv))?.()) ?? 0;
  return { exitCode, lines, remarks };
}
