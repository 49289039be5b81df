// Stores claims in the metadata, so that shards created later inherit them. Group offsets have their own fence, because
// they may be in a different metadata store.

import { type Compare, type MetaClient, MetaError, raiseFence, unchanged } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { type Claim, type ClaimedEpochs, fencingError, StorageError, withClaim } from '@robustmq/storage-adapter';
import { JOURNAL_KEYS } from '../model/meta-records.js';

interface ClaimsInMeta {
  readonly claimed: ClaimedEpochs;
  /** Conditions that hold until another claim is made. */
  readonly unchanged: readonly Compare[];
}

export async function readClaims(meta: MetaClient): Promise<ClaimsInMeta> {
  const { kvs } = await meta.range({ prefix: JOURNAL_KEYS.allClaims });
  const [one, many] = [JOURNAL_KEYS.claimedEpoch, JOURNAL_KEYS.claims].map((key) => kvs.find((kv) => kv.key === key));
  return {
    claimed: {
      ...(one ? { claimedEpoch: Number(one.value.toString()) } : {}),
      // written by raiseClaim()
      ...(many ? { claims: JSON.parse(many.value.toString()) as Record<string, number> } : {}),
    },
    unchanged: [unchanged(JOURNAL_KEYS.claimedEpoch, one), unchanged(JOURNAL_KEYS.claims, many)],
  };
}

/** Adds a claim on behalf of `by`, unless an equal or higher claim exists. Throws CLAIM_FENCED if `by` is fenced. */
export async function raiseClaim(meta: MetaClient, claim: Claim, by: Claim | undefined): Promise<void> {
  for (;;) {
    const { claimed, unchanged } = await readClaims(meta);
    const refusal = by && fencingError(claimed, by);
    if (refusal) throw refusal;
    if (isClaimed(claimed, claim)) return;
    const next = withClaim(claimed, claim);
    assert(isClaimed(next, claim), 'an added claim is in effect');
    const { claimedEpoch, claims = {} } = next;
    const epoch = { put: { key: JOURNAL_KEYS.claimedEpoch, value: Buffer.from(String(claimedEpoch)) } };
    const { succeeded } = await meta.transact({
      when: unchanged,
      then: [
        ...(claimedEpoch === undefined ? [] : [epoch]),
        { put: { key: JOURNAL_KEYS.claims, value: Buffer.from(JSON.stringify(claims)) } },
      ],
    });
    if (succeeded) return; // otherwise retry; epochs only increase, so the loop terminates
  }
}

/** Returns whether the claim or a higher one is already in effect. */
export function isClaimed(claimed: ClaimedEpochs, claim: Claim): boolean {
  const { writer, epoch } = claim;
  const current = writer === undefined ? claimed.claimedEpoch : claimed.claims?.[writer];
  return current === epoch || fencingError(claimed, claim) !== undefined;
}

/** Fences group offsets against lower epochs. Throws CLAIM_FENCED or MetaError. */
export async function fenceOffsets(offsets: MetaClient, claim: Claim): Promise<void> {
  const { writer, epoch } = claim;
  if (writer !== undefined) {
    await raiseFence(offsets, { key: JOURNAL_KEYS.newestOffsetsOf(writer), epoch });
    // Read the exclusive writer's key only after raising this writer's fence. An exclusive writer likewise raises its
    // own key and then reads the other. So at least one of the two writers sees the other.
    const one = await offsets.get(JOURNAL_KEYS.claimedEpoch);
    const refusal = one && fencingError({ claimedEpoch: Number(one.value.toString()) }, claim);
    if (refusal) throw refusal;
    return;
  }
  await raiseFence(offsets, { key: JOURNAL_KEYS.claimedEpoch, epoch });
  const { kvs } = await offsets.range({ prefix: JOURNAL_KEYS.newestOffsetsOf('') });
  for (const { key, value } of kvs)
    if (Number(value.toString()) < epoch) await raiseFence(offsets, { key, epoch }).catch(ignoreFenced);
}

/**
 * Rethrows the error, unless it means that another writer has already raised the fence further. A higher fence serves
 * the same purpose.
 */
export function ignoreFenced(error: unknown): void {
  const isOvertaken = error instanceof MetaError && error.code === 'FENCED';
  if (!isOvertaken && !(error instanceof StorageError && error.code === 'CLAIM_FENCED')) throw error;
}
