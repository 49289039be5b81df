// The input and output of a command: text or JSON, and the confirmation before data is destroyed.

import type { Readable, Writable } from 'node:stream';
import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED, prompt } from './interruption.js';

export interface Terminal {
  /** Prints progress or a plan. With `--json` it goes to standard error, so that the output is one JSON value. */
  readonly print: (line: string) => unknown;
  /** Prints a note separately from the result, so that a script does not mistake "no users" for a user name. */
  readonly remark: (line: string) => unknown;
  /** Prints the result: `json` with `--json`, and otherwise `text`. Each item of an array is exactly one line. */
  readonly result: (json: object, text: string | readonly string[]) => undefined;
  /** Prints one item of an endless result. Its JSON is a single line. */
  readonly item: (json: object, text: string) => undefined;
  /** Whether `confirm` asks: standard input and output are both terminals, and `--yes` is absent. */
  readonly asks: boolean;
  /**
   * If the terminal asks, shows what would be lost and waits for consent. `preview` returns undefined if nothing would
   * be lost. Errors: DECLINED; INTERRUPTED.
   */
  readonly confirm: (preview: () => string | undefined | Promise<string | undefined>) => Promise<void>;
  readonly input: Readable & { readonly isTTY?: boolean };
  /** Where questions are written. Default: standard error. */
  readonly prompts?: Writable | undefined;
  /** Aborts when the command is cancelled. */
  readonly stop: AbortSignal;
}

export interface TerminalFlags {
  readonly json?: boolean | undefined;
  readonly yes?: boolean | undefined;
}

export interface TerminalStreams extends Pick<Terminal, 'input' | 'prompts' | 'stop'> {
  readonly writeOutput: (line: string) => unknown;
  readonly writeError: (line: string) => unknown;
  readonly isOutputTerminal: boolean;
}

/** Keeps a text on one line. Otherwise a line break in a name or a token's claim could forge a row of the output. */
export const escapeLineBreaks = (text: string): string => text.replace(/\r?\n/g, '\\n');

export function createTerminal({ json = false, yes = false }: TerminalFlags, streams: TerminalStreams): Terminal {
  const { writeOutput, writeError, isOutputTerminal, input, prompts, stop } = streams;
  const print = json ? writeError : writeOutput;
  const asks = !yes && isOutputTerminal && input.isTTY === true;
  return {
    print,
    remark: writeError,
    result: (value, text) => {
      const lines = typeof text === 'string' ? [text] : text.map(escapeLineBreaks);
      for (const line of json ? [JSON.stringify(value, undefined, 2)] : lines) writeOutput(line);
    },
    item: (value, text) => void writeOutput(json ? JSON.stringify(value) : text),
    asks,
    confirm: async (preview) => {
      const loss = asks ? await preview() : undefined;
      if (loss === undefined) return;
      print(loss);
      if (!/^y(es)?$/i.test((await prompt('Continue? [y/N] ', input, stop, prompts)).trim()))
        throw new RuntimeError('DECLINED', `not confirmed; ${NOTHING_CHANGED}`);
    },
    input,
    prompts,
    stop,
  };
}
