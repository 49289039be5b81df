// Makes Ctrl-C and SIGTERM cancel a command. The process handles both signals itself, so by default they end nothing.

import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { RuntimeError } from '@robustmq/node-runtime';
import type { Command } from '../cli-parser/command-table-parser.js';

/** These commands watch the signal themselves, because they must clean up or complete a write to the disk first. */
const WATCH_THE_SIGNAL: readonly string[] = [
  'start',
  'stop',
  'subscribe',
  'trace',
  'import',
  'backup create',
  'backup check',
  'restore',
  'repair',
  'recover',
  'meta repair',
  'meta restore',
];

export const NOTHING_CHANGED = 'nothing was changed';
const MAYBE_CHANGED = 'a change that was already sent may still take effect: check, and repeat the command if needed';

/** Makes all other commands end as soon as `stop` aborts. */
export function cancellable<Result>(
  stop: AbortSignal,
  commands: readonly Command<Promise<Result>>[],
): Command<Promise<Result>>[] {
  return commands.map((command) => {
    const name = command.typed.replace(/ [<[].*/, '');
    if (WATCH_THE_SIGNAL.includes(name)) return command;
    const isReadOnly = /^(status|audit|events|topics|why|dashboard)$| (list|show|nodes|check|try)$/.test(name);
    const outcome = isReadOnly ? NOTHING_CHANGED : MAYBE_CHANGED;
    return { ...command, run: (given) => unlessInterrupted(stop, outcome, () => command.run(given)) };
  });
}

/** `outcome` tells the user what state the command leaves behind. */
export const interrupted = (outcome: string): RuntimeError =>
  new RuntimeError('INTERRUPTED', `interrupted; ${outcome}`);

/** Abandons `work` when `stop` aborts. The work ends with the process. Errors: INTERRUPTED. */
export async function unlessInterrupted<Result>(
  stop: AbortSignal,
  outcome: string | (() => string),
  work: () => Promise<Result>,
): Promise<Result> {
  const error = () => interrupted(typeof outcome === 'string' ? outcome : outcome());
  if (stop.aborted) throw error();
  let onAbort = () => {};
  const aborted = new Promise<never>((_resolve, reject) => {
    onAbort = () => reject(error());
  });
  stop.addEventListener('abort', onAbort);
  try {
    return await Promise.race([aborted, work()]);
  } finally {
    stop.removeEventListener('abort', onAbort);
  }
}

/** Asks a question on the terminal. The answer is empty at the end of the input. Errors: INTERRUPTED. */
export async function prompt(question: string, input: Readable, stop: AbortSignal): Promise<string> {
  const lines = createInterface({ input, output: process.stderr });
  const answer = () =>
    new Promise<string>((resolve, reject) => {
      lines.on('SIGINT', () => reject(interrupted(NOTHING_CHANGED))); // a terminal in raw mode sends no signal
      lines.on('close', () => resolve(''));
      lines.question(question, resolve);
    });
  try {
    return await unlessInterrupted(stop, NOTHING_CHANGED, answer);
  } finally {
    lines.close();
  }
}
