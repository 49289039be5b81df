// What a declared queue remembers of a job that has failed, or that ran just after a crash.
//
//   mqtt/<tenant>/jobs    a compacted shard, created on first use
//     <queue>/<job id>    a JobRecord as JSON, or empty once it is no longer needed
//     workers             `1` from the first job of a worker of work() until the coordinator's orderly stop
//
// The log and the cursor alone decide which jobs are owed, so a lost record repeats attempts, but loses no job.

import type { ShareMessage } from '../routing/share-strategy.js';
import type { DeliveryHistory, Failure } from './delivery-failures.js';

export type JobStatus =
  /** It may run `delayMs` after the record was written. */
  | { readonly state: 'waiting'; readonly delayMs: number }
  /** A worker in the broker with this epoch runs it. */
  | { readonly state: 'started'; readonly epoch: number }
  /** It was given up. Its dead letter may not be stored yet. */
  | { readonly state: 'dead'; readonly failure: Failure }
  /** It is settled. A process that keeps crashing never commits its cursor, and would otherwise repeat the job. */
  | { readonly state: 'done' };

export interface JobRecord {
  readonly status: JobStatus;
  readonly history: DeliveryHistory;
  /** In milliseconds since 1970. */
  readonly writtenAtMs: number;
  /** Under a hash strategy, what the job's key is computed from. */
  readonly origin?: ShareMessage | undefined;
  /** Set for a job outside the log. A resent dead letter has the id of a record that is long settled. */
  readonly isUnlogged?: true | undefined;
  /** For a retried dead letter, its offset, which changes each time that the job is given up. */
  readonly letterOffset?: number | undefined;
}

const STATES: readonly unknown[] = ['waiting', 'started', 'dead', 'done'] satisfies JobStatus['state'][];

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
