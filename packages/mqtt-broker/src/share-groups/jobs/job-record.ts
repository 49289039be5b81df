// What a declared queue remembers of a job that has failed, or that ran just after a crash.
//
//   mqtt/<tenant>/jobs    a compacted shard, created on first use
//     <queue>/<job id>    a JobRecord as JSON, or empty once it is no longer needed
//     workers             `1` from the first job of a worker of work() until the coordinator's orderly stop
//
// The log and the cursor alone decide which jobs are owed, so a lost record repeats attempts, but loses no job.

import type { ShareMessage } from '../../sessions/routing/share-strategy.js';
import { type DeliveryHistory, describeFailure, type Failure } from './delivery-failures.js';

export type JobStatus =
  /** It may run `delayMs` after the record was written. `reason` describes its last failure. */
  | { readonly state: 'waiting'; readonly delayMs: number; readonly reason?: string }
  /** A worker in the broker with this epoch runs it. */
  | { readonly state: 'started'; readonly epoch: number }
  /** It was given up. Its dead letter may not be stored yet. */
  | { readonly state: 'dead'; readonly failure: Failure }
  /**
   * It is settled. A process that keeps crashing never commits its cursor, and would otherwise repeat the job. Under a
   * hash strategy it is repeated anyway, because the earlier jobs of its key may be.
   */
  | { readonly state: 'done' };

export interface JobRecord {
  readonly status: JobStatus;
  readonly history: DeliveryHistory;
  /** In milliseconds since 1970. */
  readonly writtenAtMs: number;
  /** The job's topic and publisher. Release 0.6 writes them only under a hash strategy. */
  readonly origin?: ShareMessage | undefined;
  /** Set for a job outside the log. A resent dead letter has the id of a record that is long settled. */
  readonly isUnlogged?: true | undefined;
  /** For a retried dead letter, its offset, which changes each time that the job is given up. */
  readonly letterOffset?: number | undefined;
}

const STATES: readonly unknown[] = ['waiting', 'started', 'dead', 'done'] satisfies JobStatus['state'][];

/** The coordinator holds the record of every waiting retry in memory. */
const REASON_BYTES_MAX = 300;

export function waitingAfter(failure: Failure, delayMs: number): JobStatus {
  if (delayMs === 0) return { state: 'waiting', delayMs };
  // Unlike slice(), this does not keep the whole text alive.
  return {
    state: 'waiting',
    delayMs,
    reason: Buffer.from(describeFailure(failure)).toString('utf8', 0, REASON_BYTES_MAX),
  };
}

export const encodeJobRecord = (record: JobRecord): Buffer => Buffer.from(JSON.stringify(record));

/** Returns undefined for a deleted or unreadable record. */
export function decodeJobRecord(payload: Buffer): JobRecord | undefined {
  if (payload.length === 0) return undefined;
  try {
    const record: JobRecord = JSON.parse(payload.toString());
    return STATES.includes(record.status.state) && Number.isInteger(record.history.failures) ? record : undefined;
  } catch {
    return undefined;
  }
}
