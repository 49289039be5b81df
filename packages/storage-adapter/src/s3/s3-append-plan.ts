import { appendResult } from '../contract/append-result.js';
import { assertEnd } from '../contract/conflict-errors.js';
import { StorageError } from '../contract/errors.js';
import {
  admitBatch,
  type ProducerBatch,
  type ProducerState,
  type ProducerTable,
} from '../contract/idempotent-producer-table.js';
import type { Offset, ShardId, StoredRecord } from '../contract/record.js';
import type { AppendOutcome, Attempt, GroupedAppend } from '../external-backend/backend-interface.js';
import type { LogObject } from './s3-log-object.js';
import { CLAIMANT } from './s3-producer-snapshot.js';

/** A shard's log end, with the state that the next append depends on. */
export interface LogEnd {
  readonly end: Offset;
  readonly lastTimestampMs: number;
  readonly producers: Pick<ProducerTable, 'get'>;
}

export interface GroupToPlan {
  readonly group: readonly GroupedAppend[];
  readonly attempt: Attempt;
  readonly wallTimeMs: number;
}

/**
 * Plans a claim: an object without records that occupies one offset. A writer that tries to append at that offset finds
 * the object and reads the epoch from it.
 */
export function planClaim(at: LogEnd, epoch: number, wallTimeMs: number): LogObject {
  const timestampMs = Math.max(wallTimeMs, at.lastTimestampMs); // timestamps never decrease
  const attempt = { writer: CLAIMANT, sequence: epoch };
  const producer = { id: CLAIMANT, epoch, sequence: 0 };
  const entry = { attempt, timestampMs, outcomes: [], producers: [{ producer, records: 1, firstOffset: at.end }] };
  return { base: at.end, count: 1, lastTimestampMs: timestampMs, groups: [entry], records: [] };
}

/** Plans the object for a group at this log end. It has no records if every append is rejected or a duplicate. */
export function planGroup(at: LogEnd, { group, attempt, wallTimeMs }: GroupToPlan, shard: ShardId): LogObject {
  const timestampMs = Math.max(wallTimeMs, at.lastTimestampMs); // timestamps never decrease
  const planned = new Map<string, ProducerState>();
  const records: StoredRecord[] = [];
  const producers: ProducerBatch[] = [];
  const outcomes = group.map((append): AppendOutcome => {
    const firstOffset = (at.end + records.length) as Offset; // a valid offset
    const { producer, ifEnd } = append;
    const batch = producer && { producer, records: append.records.length, firstOffset };
    try {
      const admission =
        batch && admitBatch(planned.get(batch.producer.id) ?? at.producers.get(batch.producer.id), batch);
      if (admission?.kind === 'repeated')
        return { kind: 'appended', result: appendResult(admission.firstOffset, append.records.length) };
      assertEnd(shard, firstOffset, ifEnd);
      if (batch && admission) planned.set(batch.producer.id, admission.state);
      if (batch) producers.push(batch);
    } catch (error) {
      if (error instanceof StorageError) return { kind: 'refused', error };
      throw error;
    }
    append.records.forEach(({ key, tags = [], payload }, i) => {
      records.push({ offset: (firstOffset + i) as Offset, timestampMs, key, tags, payload }); // a valid offset
    });
    return { kind: 'appended', result: appendResult(firstOffset, append.records.length) };
  });
  const entry = { attempt, timestampMs, outcomes, producers };
  return { base: at.end, count: records.length, lastTimestampMs: timestampMs, groups: [entry], records };
}
