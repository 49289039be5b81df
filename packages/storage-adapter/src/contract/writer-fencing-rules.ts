// Fencing rules for storage claims. All epochs come from one counter.
//
//   unnamed claim   an exclusive writer; fences all lower epochs, regardless of name
//   named claim     one of several concurrent writers; fences lower epochs of the same name
//
// Claimed epochs only increase, regardless of the order in which claims arrive.

import { StorageError } from './errors.js';

/**
 * The maximum number of named writers, which is more than any cluster has brokers. A limit is needed because all claims
 * are compared and stored as one value.
 */
const WRITERS_MAX = 1_024;

/** The claim of one of several concurrent writers, with the epoch of its current instance. */
export interface WriterClaim {
  /** The writer's name, with the same syntax as a shard name. */
  readonly writer: string;
  readonly epoch: number;
}

export type Claim = WriterClaim | { readonly writer?: undefined; readonly epoch: number };

export interface ClaimedEpochs {
  /** The highest unnamed epoch. */
  readonly claimedEpoch?: number;
  /** The highest epoch of each named writer, if it is above claimedEpoch. */
  readonly claims?: Readonly<Record<string, number>>;
}

/** Returns a CLAIM_FENCED error if the claim is fenced; otherwise undefined. */
export function fencingError(claimed: ClaimedEpochs, { writer, epoch }: Claim): StorageError | undefined {
  const { claimedEpoch = 0 } = claimed;
  if (epoch < claimedEpoch) return fencedError(epoch, claimedEpoch);
  const own = writer === undefined ? 0 : epochOf(claimed, writer);
  return epoch < own ? fencedError(epoch, own, writer) : undefined;
}

/** Returns the claims with this one added. Throws CLAIM_FENCED or INVALID_ARGUMENT. */
export function withClaim(claimed: ClaimedEpochs, claim: Claim): ClaimedEpochs {
  const refusal = fencingError(claimed, claim);
  if (refusal) throw refusal;
  const { writer, epoch } = claim;
  const { claimedEpoch, claims = {} } = claimed;
  if (writer === undefined) {
    const above = Object.entries(claims).filter(([, other]) => other > epoch);
    return { claimedEpoch: epoch, ...(above.length > 0 ? { claims: Object.fromEntries(above) } : {}) };
  }
  if (!Object.hasOwn(claims, writer) && Object.keys(claims).length >= WRITERS_MAX)
    throw new StorageError(
      'INVALID_ARGUMENT',
      `${WRITERS_MAX} writers have claimed the storage, which is the limit: a restarted writer must reuse its name`,
    );
  return { ...(claimedEpoch === undefined ? {} : { claimedEpoch }), claims: { ...claims, [writer]: epoch } };
}

function epochOf({ claims }: ClaimedEpochs, writer: string): number {
  return claims !== undefined && Object.hasOwn(claims, writer) ? (claims[writer] ?? 0) : 0;
}

function fencedError(epoch: number, current: number, writer?: string): StorageError {
  const by = writer === undefined ? '' : ` by another ${writer}`;
  return new StorageError(
    'CLAIM_FENCED',
    `the storage was claimed${by} with epoch ${current}, which is above ${epoch}`,
  );
}
