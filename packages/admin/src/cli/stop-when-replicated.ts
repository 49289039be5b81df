// `stop --when-safe`: waits until the cluster can do without a node before stopping it, for unattended rolling restarts.

import { type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { withMetadata, withRunningAddresses } from '@robustmq/roles';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { hasCode, OperationFailed } from '../client/admin-client.js';
import { lockForStop } from '../operations/departure-guard.js';
import { OperationError } from '../operations/operation-error.js';
import { asLine } from './node-commands.js';

const WAIT_MS_MAX = 600_000;
const POLL_INTERVAL_MS = 2_000;

/** Calls `stop` when it is safe to stop the node, which must be running on this machine. Errors: NOT_SAFE. */
export async function whenSafe<Result>(
  loaded: LoadedConfig,
  print: (line: string) => unknown,
  stop: (warnings: readonly string[]) => Promise<Result>,
  node = loaded.config.node_id,
): Promise<Result> {
  const config = await withRunningAddresses(loaded);
  return withMetadata(config, async (meta) => {
    const services = { program: 'robust-server', clock, config: () => config, meta: async () => meta };
    const lock = await untilSafe(() => lockForStop(node, services), print, { isAddressKnown: true });
    return stop(lock.warnings).finally(lock.release);
  });
}

/** Repeats `attempt` while it is refused for a reason that can pass. Errors: NOT_SAFE. */
export async function untilSafe<Result>(
  attempt: () => Promise<Result>,
  print: (line: string) => unknown,
  { isAddressKnown = false } = {},
): Promise<Result> {
  const deadlineMs = clock.now() + WAIT_MS_MAX;
  for (let logged = ''; ; await pause(clock, POLL_INTERVAL_MS)) {
    try {
      return await attempt();
    } catch (thrown) {
      const error: unknown = thrown instanceof OperationError ? new OperationFailed(thrown.problemDetails) : thrown;
      // Requests may fail while another node stops. But if the very first one fails otherwise, the address may be wrong.
      const isFatal = hasCode(error, 'CONFLICT')
        ? error.problem.unsafe === 'permanent'
        : logged === '' && !isAddressKnown && !isClosed(error);
      if (isFatal) throw error;
      const reason = hasCode(error, 'CONFLICT')
        ? asLine(error.message)
        : `the metadata is unavailable (${errorMessage(error)})`;
      if (clock.now() >= deadlineMs)
        throw new RuntimeError('NOT_SAFE', `still not safe after ${WAIT_MS_MAX / 60_000} minutes: ${reason}`);
      if (reason !== logged) print(`waiting: ${reason}`);
      logged = reason;
    }
  }
}

const isClosed = (error: unknown): boolean =>
  error instanceof CodedError && (error.code === 'CLOSED' || isClosed(error.cause));
