// A command is a row of data with a function. command-line.ts gives that function its context.

import type { ExitCode } from '@robustmq/node-runtime';
import type { Args, Command, Flags, Given } from '../cli-parser/command-table-parser.js';
import type { CommandContext } from './command-context.js';
import { SERVER_FLAGS } from './config-flags.js';

/** The exit code is 0 unless the command returns another. */
// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void
export type Outcome = Promise<ExitCode | undefined | void>;

export interface AdminCommand<Parsed = object> extends Omit<Command<Outcome>, 'run'> {
  /** Whether `--json` is the default if the output is not a terminal. */
  readonly prefersJson?: boolean;
  /** Whether the configuration only has to locate a running server. */
  readonly onlyLocatesServer?: boolean;
  readonly run: (given: Parsed, context: CommandContext) => Outcome;
}

type Row<A extends Args, F extends Flags, Parsed> = Omit<AdminCommand<Parsed>, 'args' | 'flags'> & {
  readonly args?: A;
  readonly flags?: F;
};

type None = Record<never, never>;

/** Defines a command that has only the flags that it lists. */
export function localCommand<A extends Args = None, F extends Flags = None>(row: Row<A, F, Given<A, F>>): AdminCommand {
  return { args: {}, flags: {}, ...row, run: row.run as AdminCommand['run'] }; // yargs parses what is declared
}

/** Defines a command that also has SERVER_FLAGS, and so works on the local node or on another machine. */
export function serverCommand<A extends Args = None, F extends Flags = None>(
  row: Row<A, F, Given<A, F & typeof SERVER_FLAGS>>,
): AdminCommand {
  return { args: {}, ...row, flags: { ...SERVER_FLAGS, ...row.flags }, run: row.run as AdminCommand['run'] }; // as above
}
