// What the commands that name a node share.

import { RuntimeError } from '@robustmq/node-runtime';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { hasCode, OperationFailed } from '../client/admin-client.js';
import { isAboutNode } from '../operations/node-sentence.js';
import type { AdminCommand } from './command-definition.js';

export const NODE_ARG = { node: { type: 'number', demandOption: true, describe: 'the node_id of the node' } } as const;

/** A lease lasts 10 seconds, and restarts when the metadata elects a new leader. */
const EXPIRY_MS_MAX = 30_000;
const POLL_MS = 1_000;

/** Turns a sentence that begins with an ordinary word into a line of command output. */
export const asLine = (sentence: string): string =>
  sentence.charAt(0).toLowerCase() + sentence.slice(1).replace(/\.$/, '');

/** Gives the errors about a node the form of asLine(). */
export const withErrorLines = (commands: readonly AdminCommand[]): AdminCommand[] =>
  commands.map((command) => ({
    ...command,
    run: (given, context) =>
      command.run(given, context).catch((error: unknown) => {
        if (!(error instanceof OperationFailed) || !isAboutNode(error.message)) throw error;
        throw new RuntimeError(error.code, asLine(error.message), { cause: error });
      }),
  }));

/** Repeats a call for as long as a dead node is still registered. */
export async function onceOffline<Result>(
  node: number,
  call: () => Promise<Result>,
  { print, clock = systemClock }: { readonly print: (line: string) => unknown; readonly clock?: Clock },
): Promise<Result> {
  const deadlineMs = clock.now() + EXPIRY_MS_MAX;
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (error) {
      if (!hasCode(error, 'NODE_STILL_REGISTERED') || clock.now() >= deadlineMs) throw error;
    }
    if (attempt === 1) print(`node ${node} does not respond: waiting about 10 seconds until its registration expires`);
    await pause(clock, POLL_MS);
  }
}
