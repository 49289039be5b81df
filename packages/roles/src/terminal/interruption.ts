// Ends a wait or a prompt on Ctrl-C or SIGTERM.

import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { RuntimeError } from '@robustmq/node-runtime';

export const NOTHING_CHANGED = 'nothing was changed';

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
export async function prompt(
  question: string,
  input: Readable,
  stop: AbortSignal,
  output: Writable = process.stderr,
): Promise<string> {
  const lines = createInterface({ input, output });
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
