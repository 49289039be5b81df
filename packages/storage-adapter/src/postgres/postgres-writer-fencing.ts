// Implements the fencing rules of contract/writer-fencing-rules.ts in PostgreSQL.
//
//   - An append checks the claim after locking its shard's row. A claim therefore fences appends once it has acquired
//     every shard's lock.
//   - Other writes lock their claim's rows until they commit, and a new claim waits for them.
//   - Locks are taken in a fixed order to prevent deadlocks: the exclusive claim, named claims by name, then shards.

import type { StorageError } from '../contract/errors.js';
import { type Claim, type ClaimedEpochs, fencingError, type WriterClaim } from '../contract/writer-fencing-rules.js';
import type { Query, Row } from './postgres-connection-pool.js';

/** A storage's claim. Without one, nothing is locked or checked. */
export type OwnClaim = Claim | undefined;

/** Claims `epoch` as the exclusive writer. Updating the shard rows waits for appends in flight. */
export async function claimAll(query: Query, epoch: number): Promise<void> {
  const [claimed] = await query('SELECT epoch FROM claim FOR UPDATE');
  refuse({ claimedEpoch: epochOf(claimed) }, { epoch });
  await query('UPDATE claim SET epoch = $1', [epoch]);
  await query('UPDATE shard SET claimed = $1 WHERE claimed < $1', [epoch]);
}

/** Claims an epoch for a named writer. */
export async function claimAs(query: Query, claim: WriterClaim): Promise<void> {
  const [claimed] = await query('SELECT epoch FROM claim FOR SHARE');
  const highest = await raise(query, claim);
  refuse({ claimedEpoch: epochOf(claimed), claims: { [claim.writer]: highest } }, claim);
  await waitForAppends(query);
}

/** Raises another writer's claim on its behalf. It is safe to race with that writer's own claim. */
export async function fenceWriter(query: Query, other: WriterClaim, own: OwnClaim): Promise<void> {
  // Lock in name order, so that two writers that fence each other do not deadlock.
  if (own?.writer !== undefined && own.writer > other.writer) {
    await query('SELECT epoch FROM claim FOR SHARE');
    await raise(query, other);
    await holdClaim(query, own);
  } else {
    await holdClaim(query, own);
    await raise(query, other);
  }
  await waitForAppends(query);
}

/** Locks and checks the claim for a change that locks no shard. Call it first. Rejects with CLAIM_FENCED. */
export async function holdClaim(query: Query, own: OwnClaim): Promise<void> {
  if (own === undefined) return;
  const [claimed] = await query('SELECT epoch FROM claim FOR SHARE');
  const claims = own.writer === undefined ? {} : await claimsOf(query, own.writer, 'FOR SHARE');
  refuse({ claimedEpoch: epochOf(claimed), claims }, own);
}

/**
 * Checks the claim while a shard's row is locked, which makes all earlier claims visible. Rejects with CLAIM_FENCED.
 */
export async function compareClaim(query: Query, claimedEpoch: number, own: OwnClaim): Promise<void> {
  if (own === undefined) return;
  refuse({ claimedEpoch, claims: own.writer === undefined ? {} : await claimsOf(query, own.writer) }, own);
}

/** Raises a writer's claim, and returns its highest epoch. */
async function raise(query: Query, { writer, epoch }: WriterClaim): Promise<number> {
  const [raised] = await query(
    `INSERT INTO writer_claim VALUES ($1, $2) ON CONFLICT (writer) DO UPDATE
     SET epoch = greatest(writer_claim.epoch, excluded.epoch) RETURNING epoch`,
    [writer, epoch],
  );
  return epochOf(raised);
}

/** Waits for the appends in flight, which hold their shards' row locks. */
async function waitForAppends(query: Query): Promise<void> {
  await query('SELECT id FROM shard ORDER BY id FOR SHARE');
}

async function claimsOf(query: Query, writer: string, lock: 'FOR SHARE' | '' = ''): Promise<Record<string, number>> {
  const [row] = await query(`SELECT epoch FROM writer_claim WHERE writer = $1 ${lock}`, [writer]);
  return { [writer]: epochOf(row) };
}

const epochOf = (row: Row | undefined): number => Number(row?.['epoch'] ?? 0);

function refuse(claimed: ClaimedEpochs, claim: Claim): void {
  const refusal: StorageError | undefined = fencingError(claimed, claim);
  if (refusal) throw refusal;
}
