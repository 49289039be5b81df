// Appends a group in one transaction. The shard's row is locked from the start until the commit, so the next append
// sees the result. An attempt's records and outcomes are committed together.

import { createHash } from 'node:crypto';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { appendResult } from '../contract/append-result.js';
import { parseOffset } from '../contract/argument-validation.js';
import { assertEnd } from '../contract/conflict-errors.js';
import { StorageError, type StorageErrorCode, shardNotFound } from '../contract/errors.js';
import { admitBatch, type ProducerState } from '../contract/idempotent-producer-table.js';
import type { AppendRecord, ShardId } from '../contract/record.js';
import type { AppendResult, ShardConfig } from '../contract/shard-storage.js';
import {
  type AppendOutcome,
  type Attempt,
  behindExpected,
  type GroupedAppend,
  lateAttempt,
  type ShardProgress,
} from '../external-backend/backend-interface.js';
import type { Query, Row } from './postgres-connection-pool.js';
import { compareClaim, type OwnClaim } from './postgres-writer-fencing.js';

export interface ShardRow {
  readonly id: number;
  readonly config: ShardConfig;
  readonly logStart: number;
  readonly next: number;
  readonly lastMs: number;
  readonly bytes: number;
  readonly claimed: number;
}

interface RecordWithOffset extends AppendRecord {
  readonly offset: number;
}

export const hashOf = (text: string): Buffer => createHash('sha256').update(text).digest();

/** Locks a shard's row and checks the claim. Rejects with SHARD_NOT_FOUND or CLAIM_FENCED. */
export async function lockShard(query: Query, shard: ShardId, claim?: OwnClaim): Promise<ShardRow> {
  const [row] = await query('SELECT * FROM shard WHERE name = $1 FOR UPDATE', [shard]);
  const locked = shardOf(shard, row);
  await compareClaim(query, locked.claimed, claim);
  return locked;
}

export function shardOf(shard: ShardId, row: Row | undefined): ShardRow {
  if (!row) throw shardNotFound(shard);
  return {
    id: Number(row['id']),
    config: JSON.parse(String(row['config'])) as ShardConfig, // written by createShard
    logStart: Number(row['log_start']),
    next: Number(row['next']),
    lastMs: Number(row['last_ms']),
    bytes: Number(row['bytes']),
    claimed: Number(row['claimed']),
  };
}

export async function appendInTransaction(
  query: Query,
  shard: ShardId,
  work: {
    readonly group: readonly GroupedAppend[];
    readonly attempt: Attempt;
    readonly expected: ShardProgress;
    readonly wallTimeMs: number;
    readonly claim: OwnClaim;
  },
): Promise<readonly AppendOutcome[]> {
  const { group, attempt, expected, wallTimeMs, claim } = work;
  const row = await lockShard(query, shard, claim);
  const [newest] = await query('SELECT sequence, outcomes FROM attempt WHERE shard = $1 AND writer = $2', [
    row.id,
    attempt.writer,
  ]);
  const newestSequence = Number(newest?.['sequence'] ?? 0);
  if (row.next < expected.end || newestSequence < expected.sequence) throw behindExpected('postgres', shard);
  if (newest && newestSequence === attempt.sequence) return decodeOutcomes(String(newest['outcomes']));
  if (newestSequence > attempt.sequence) throw lateAttempt(attempt);
  const producers = await loadProducers(query, row.id, group);
  const placed: RecordWithOffset[] = [];
  let next = row.next;
  const outcomes = group.map(({ records, producer, ifEnd }): AppendOutcome => {
    const firstOffset = next;
    try {
      const batch = producer && { producer, records: records.length, firstOffset };
      const admission = batch && admitBatch(producers.get(batch.producer.id), batch);
      if (admission?.kind === 'repeated')
        return { kind: 'appended', result: appendResult(admission.firstOffset, records.length) };
      assertEnd(shard, firstOffset, ifEnd);
      if (batch && admission) producers.set(batch.producer.id, admission.state);
    } catch (error) {
      if (error instanceof StorageError) return { kind: 'refused', error };
      throw error;
    }
    for (const record of records) placed.push({ ...record, offset: next++ });
    return { kind: 'appended', result: appendResult(firstOffset, records.length) };
  });
  const lastMs = Math.max(row.lastMs, wallTimeMs);
  const bytes = row.bytes + (await store(query, row, placed, lastMs));
  await storeProducers(query, row.id, producers);
  await query(
    `INSERT INTO attempt VALUES ($1, $2, $3, $4)
     ON CONFLICT (shard, writer) DO UPDATE SET sequence = excluded.sequence, outcomes = excluded.outcomes`,
    [row.id, attempt.writer, attempt.sequence, encodeOutcomes(outcomes)],
  );
  if (placed.length > 0)
    await query('UPDATE shard SET next = $2, last_ms = $3, bytes = $4 WHERE id = $1', [row.id, next, lastMs, bytes]);
  return outcomes;
}

/**
 * Payloads of at least this size get their own statement, because arrays are sent as text, which doubles their size.
 */
const LARGE_BYTES = 65_536;

/** Stores a group's records, and returns the shard's net growth in payload bytes. */
async function store(
  query: Query,
  { id, config }: ShardRow,
  placed: readonly RecordWithOffset[],
  lastMs: number,
): Promise<number> {
  let grown = 0;
  let kept = placed;
  if (config.cleanup === 'compact') {
    const newest = new Map(placed.map((record) => [record.key, record.offset]));
    kept = placed.filter(({ key, offset }) => key === undefined || newest.get(key) === offset);
    const keys = kept.flatMap(({ key }) => (key === undefined ? [] : [hashOf(key)]));
    const older = await query(
      `DELETE FROM record WHERE shard = $1 AND key IS NOT NULL AND sha256(key) = ANY($2::bytea[])
       RETURNING octet_length(payload) AS bytes`,
      [id, keys],
    );
    for (const { bytes } of older) grown -= Number(bytes);
  }
  if (kept.length === 0) return grown;
  for (const { payload } of kept) grown += payload.length;
  for (const { offset, key, tags = [], payload } of kept) {
    if (payload.length < LARGE_BYTES) continue;
    const bytes = key === undefined ? null : Buffer.from(key);
    await query('INSERT INTO record VALUES ($1, $2, $3, $4, $5, $6)', [
      id,
      offset,
      lastMs,
      bytes,
      JSON.stringify(tags),
      payload,
    ]);
  }
  const small = kept.filter(({ payload }) => payload.length < LARGE_BYTES);
  await query(
    `INSERT INTO record SELECT $1, off, $2, key, tags, payload
     FROM unnest($3::bigint[], $4::bytea[], $5::text[], $6::bytea[]) AS r(off, key, tags, payload)`,
    [
      id,
      lastMs,
      small.map(({ offset }) => offset),
      small.map(({ key }) => (key === undefined ? null : Buffer.from(key))),
      small.map(({ tags = [] }) => JSON.stringify(tags)),
      small.map(({ payload }) => payload),
    ],
  );
  const tagged = kept.flatMap(({ tags = [], offset }) => [...new Set(tags)].map((tag) => ({ tag, offset })));
  if (tagged.length > 0)
    await query('INSERT INTO record_tag SELECT $1, tag, off FROM unnest($2::bytea[], $3::bigint[]) AS t(tag, off)', [
      id,
      tagged.map(({ tag }) => hashOf(tag)),
      tagged.map(({ offset }) => offset),
    ]);
  return grown;
}

async function loadProducers(
  query: Query,
  shard: number,
  group: readonly GroupedAppend[],
): Promise<Map<string, ProducerState>> {
  const ids = [...new Set(group.flatMap(({ producer }) => (producer ? [producer.id] : [])))];
  const states = new Map<string, ProducerState>();
  if (ids.length === 0) return states;
  const idOf = new Map(ids.map((id) => [hashOf(id).toString('hex'), id]));
  const rows = await query('SELECT id, state FROM producer WHERE shard = $1 AND id = ANY($2::bytea[])', [
    shard,
    ids.map(hashOf),
  ]);
  for (const row of rows) {
    const id = idOf.get((row['id'] as Buffer).toString('hex')); // a bytea
    if (id !== undefined) states.set(id, decodeProducer(String(row['state'])));
  }
  return states;
}

async function storeProducers(query: Query, shard: number, states: ReadonlyMap<string, ProducerState>): Promise<void> {
  if (states.size === 0) return;
  await query(
    `INSERT INTO producer SELECT $1, id, state FROM unnest($2::bytea[], $3::text[]) AS p(id, state)
     ON CONFLICT (shard, id) DO UPDATE SET state = excluded.state`,
    [shard, [...states.keys()].map(hashOf), [...states.values()].map(encodeProducer)],
  );
}

interface WrittenProducer {
  readonly epoch: number;
  readonly batches: readonly { readonly sequence: number; readonly records: number; readonly result: AppendResult }[];
}

function encodeProducer({ epoch, batches }: ProducerState): string {
  const written: WrittenProducer = {
    epoch,
    batches: batches.map(({ sequence, records, firstOffset }) => ({
      sequence,
      records,
      result: appendResult(firstOffset, records),
    })),
  };
  return JSON.stringify(written);
}

function decodeProducer(text: string): ProducerState {
  const { epoch, batches } = JSON.parse(text) as WrittenProducer; // written above
  return {
    epoch,
    batches: batches.map(({ sequence, records, result: { firstOffset } }) => ({ sequence, records, firstOffset })),
  };
}

type WrittenOutcome =
  | { readonly first: number; readonly last: number }
  | { readonly code: StorageErrorCode; readonly text: string };

function encodeOutcomes(outcomes: readonly AppendOutcome[]): string {
  const written = outcomes.map(
    (outcome): WrittenOutcome =>
      outcome.kind === 'appended'
        ? { first: outcome.result.firstOffset, last: outcome.result.lastOffset }
        : { code: outcome.error.code, text: errorMessage(outcome.error) },
  );
  return JSON.stringify(written);
}

function decodeOutcomes(text: string): AppendOutcome[] {
  const written = JSON.parse(text) as WrittenOutcome[]; // written above
  return written.map((outcome) => {
    if ('code' in outcome) {
      return { kind: 'refused', error: new StorageError(outcome.code, outcome.text) };
    }
    const firstOffset = parseOffset(outcome.first);
    const lastOffset = parseOffset(outcome.last);
    return { kind: 'appended', result: { firstOffset, lastOffset } };
  });
}
