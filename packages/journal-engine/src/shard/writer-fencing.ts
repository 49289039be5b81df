// Enforces claims on the journal. A claim is either exclusive or named. A named claim belongs to one of several
// concurrent writers, and fences earlier instances of that writer (writer-fencing-rules.ts in storage-adapter). Users
// without a claim are not checked.
//
//   journal/claimed-epoch, journal/claims       the claims on the whole journal, in the shard metadata
//   ShardRecord.claimedEpoch, .claims           the claims on one shard, which its next writer inherits
//
// Invariants:
//   - A shard is created, or an offset committed, only while the requester's claim is current in the metadata.
//   - Appends are checked in memory against the writer's cached shard record. Another node can change that record only
//     by taking the shard over, and that node then inherits the claims.
//   - A claim on a shard completes once all appends accepted under lower epochs are committed or rejected.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { type Claim, fencingError, StorageError, withClaim } from '@robustmq/storage-adapter';
import type { ShardRecord } from '../model/meta-records.js';
import { type GroupOffsets, groupOffsetsOf } from '../registry/group-offsets.js';
import { toStorageError } from '../registry/metadata-error-mapping.js';
import { fenceOffsets, ignoreFenced, isClaimed, raiseClaim } from '../registry/writer-claim-store.js';
import type { ShardHandle } from './open-shard-handles.js';

export interface WriterFencingDeps {
  readonly meta: MetaClient;
  /** The metadata store for group offsets. */
  readonly offsets: MetaClient;
  readonly clock: Clock;
  readonly offsetCommitIntervalMs: number;
}

/** Returns the writer name of a claim. An exclusive claim has the empty name. */
const nameOf = ({ writer = '' }: Claim) => writer;

export class WriterFencing {
  readonly #deps: WriterFencingDeps;
  readonly #unclaimed: GroupOffsets;
  /** For each writer, the highest known epoch and its offset store. Lower epochs can no longer commit. */
  readonly #newest = new Map<string, { readonly epoch: number; readonly offsets: GroupOffsets }>();

  constructor(deps: WriterFencingDeps) {
    this.#deps = deps;
    this.#unclaimed = this.#offsetsIn(undefined);
  }

  /**
   * Records a claim in the metadata on behalf of `by`, so that fenced writers can no longer create shards or commit
   * offsets. Throws CLAIM_FENCED or UNAVAILABLE.
   */
  async raise(claim: Claim, by: Claim | undefined): Promise<void> {
    const { meta, offsets } = this.#deps;
    try {
      await raiseClaim(meta, claim, by);
      const fenced = fenceOffsets(offsets, claim);
      await (claim === by ? fenced : fenced.catch(ignoreFenced));
    } catch (error) {
      throw toStorageError(error);
    }
  }

  /**
   * Claims a shard, and resolves when all appends accepted under lower epochs have settled. Throws CLAIM_FENCED, or
   * JournalError UNAVAILABLE or FENCED.
   */
  async claimShard({ log, registration }: ShardHandle, claim: Claim, by: Claim | undefined): Promise<void> {
    assertClaim(registration.current.record, by);
    if (!isClaimed(registration.current.record, claim))
      await registration.change((record) => {
        assertClaim(record, by);
        if (isClaimed(record, claim)) return undefined;
        const { claimedEpoch, claims, ...rest } = record; // replaced by the new claims
        return { to: { ...rest, ...withClaim(record, claim) }, put: [], drop: [], tombstones: [] };
      });
    assert(isClaimed(registration.current.record, claim), 'the shard record holds the claim or a higher one');
    await log.settled();
  }

  /** Returns the group offset store for a claim. */
  offsetsOf(claim: Claim | undefined): GroupOffsets {
    if (claim === undefined) return this.#unclaimed;
    const newest = this.#newest.get(nameOf(claim));
    if (newest?.epoch === claim.epoch) return newest.offsets;
    const offsets = this.#offsetsIn(claim);
    if (claim.epoch > (newest?.epoch ?? 0)) this.#newest.set(nameOf(claim), { epoch: claim.epoch, offsets });
    return offsets;
  }

  async drain(): Promise<void> {
    await Promise.all(
      [this.#unclaimed, ...[...this.#newest.values()].map(({ offsets }) => offsets)].map((each) => each.drain()),
    );
  }

  #offsetsIn(claim: Claim | undefined): GroupOffsets {
    const { offsets: meta, clock, offsetCommitIntervalMs: intervalMs } = this.#deps;
    return groupOffsetsOf(claim, { meta, clock, intervalMs });
  }
}

/**
 * Returns CLAIM_FENCED if the caller's claim is fenced. Runs for every append, so it only compares numbers in memory.
 */
export function refusalOf(record: ShardRecord, by: Claim | undefined): StorageError | undefined {
  const refusal = by && fencingError(record, by);
  return refusal && new StorageError('CLAIM_FENCED', `shard ${record.name}: ${refusal.message}`);
}

export function assertClaim(record: ShardRecord, by: Claim | undefined): void {
  const refusal = refusalOf(record, by);
  if (refusal) throw refusal;
}
