// Prints the progress of a replica reassignment until it is done.

import { RuntimeError } from '@robustmq/node-runtime';
import { GiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { Reassignment } from '../api-schemas/index.js';
import { asLine } from './node-commands.js';

const POLL_INTERVAL_MS = 1_000;
const STALL_MS = 120_000;
/** The throttle pauses for a whole segment at a time, which is not a stall. */
const SEGMENT_BYTES_MAX = GiB;
const DEFAULT_BYTES_PER_SECOND = 50 * MiB;

interface Deps {
  readonly clock: Clock;
  readonly poll: () => Promise<Reassignment>;
  readonly print: (line: string) => unknown;
}

/** Outlasts elections and restarts. Errors: OPERATION_FAILED if the work stalls or another factor is set. */
export async function awaitReassignment(started: Reassignment, { clock, poll, print }: Deps): Promise<Reassignment> {
  let status = started;
  let line = asLine(status.message);
  let printed = { line: '', atMs: clock.now() };
  let isCopying = true;
  let isResponding = true;
  while (!status.done) {
    if (line !== printed.line) {
      print(line);
      printed = { line, atMs: clock.now() };
    }
    const throttleMs = (SEGMENT_BYTES_MAX / (status.bytesPerSecond ?? DEFAULT_BYTES_PER_SECOND)) * 1000;
    if (clock.now() - printed.atMs > STALL_MS + (isCopying ? throttleMs : 0))
      throw new RuntimeError(
        'OPERATION_FAILED',
        `the change makes no progress (${line}). Check \`journal nodes\` and the logs. The cluster keeps trying; \`journal replication\` shows what remains`,
      );
    await pause(clock, POLL_INTERVAL_MS);
    try {
      status = await poll();
      line = asLine(status.message);
      isResponding = true;
      isCopying = status.replicasToCopy + status.replicasToDelete > 0;
    } catch (error) {
      if (!(error instanceof CodedError) || (error.next === 'never' && error.code !== 'NO_ANSWER')) throw error;
      if (isResponding) line = `no response: ${errorMessage(error)}`;
      isResponding = false;
      isCopying = false;
    }
    if (status.replicationFactor !== started.replicationFactor)
      throw new RuntimeError(
        'OPERATION_FAILED',
        `another request has set the replication factor to ${status.replicationFactor}`,
      );
  }
  return status;
}
