// `nodes delete`: repeats the operation until the node has left, and prints its progress.

import { RuntimeError } from '@robustmq/node-runtime';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { hasCode, OperationFailed } from '../client/admin-client.js';
import { decommissionNode } from '../operations/decommission.js';
import type { RemovalRequest } from '../operations/departure-guard.js';
import type { CommandContext } from './command-context.js';
import { asLine, onceOffline } from './node-commands.js';

/** The command fails after this long without progress. */
const STALLED_MS_MAX = 300_000;
const POLL_INTERVAL_MS = 1_000;

/** Errors: NOT_SAFE, and those of the operation. */
export async function decommission(
  request: RemovalRequest,
  { client, print, report }: Pick<CommandContext, 'client' | 'print' | 'report'>,
  clock: Clock = systemClock,
): Promise<undefined> {
  let step = await onceOffline(request.nodeId, () => client.call(decommissionNode, request), { print, clock });
  // A line that recurs is no progress, as when a service manager keeps restarting the node.
  const printed = new Set<string>();
  let line = asLine(step.message);
  let progressMs = clock.now();
  while (!step.done) {
    if (!printed.has(line)) {
      print(line);
      printed.add(line);
      if (line === asLine(step.message)) progressMs = clock.now();
    }
    if (clock.now() - progressMs >= STALLED_MS_MAX)
      throw new RuntimeError(
        'NOT_SAFE',
        `no progress for ${STALLED_MS_MAX / 60_000} minutes (${line}). Check that the other nodes are running and have disk space, and that nothing restarts node ${request.nodeId}. Then repeat this command on another node`,
      );
    await pause(clock, POLL_INTERVAL_MS);
    try {
      step = await client.callConfirmed(decommissionNode, request);
      line = asLine(step.message);
    } catch (error) {
      if (!isTemporary(error)) throw error;
      line = `waiting: ${asLine(errorMessage(error))}`;
    }
  }
  return report(step, asLine);
}

/** Another node may fail, or the metadata may elect a leader, while the data moves. */
function isTemporary(error: unknown): boolean {
  if (hasCode(error, 'NODE_STILL_REGISTERED')) return true;
  if (error instanceof OperationFailed && error.problem.unsafe) return error.problem.unsafe === 'temporary';
  return error instanceof CodedError && (error.next !== 'never' || ['CLOSED', 'REMOVED'].includes(error.code));
}
