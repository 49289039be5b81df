// One attempt to acquire the broker claim. No other code decides whether a node may run a broker.
//
// Each takeover has a higher epoch. An exclusive claim is taken over in any of these cases:
//
//   - The holder has released it.
//   - The holder is dead.
//   - The holder has lost its lease and stopped responding (active-broker-monitor.ts).
//   - The holder was an earlier process on the same data directory.

import {
  type KeyValue,
  type LeaseId,
  LeaseRenewer,
  type MetaClient,
  raiseFence,
  unchanged,
} from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import type { ActiveBrokerMonitor } from './active-broker-monitor.js';
import { CLAIM_KEYS, type ClaimRecord, decodeClaim, encodeClaim, type Holder } from './claim-record.js';

/**
 * The shortest TTL that the metadata grants, for a fast failover. A busy broker that misses a renewal is not replaced,
 * because standbys probe it first.
 */
export const CLAIM_TTL_MS = 2_000;
/** The TTL of a shared claim. */
const SHARED_TTL_MS = 4_000;
/**
 * The renewal interval of a shared claim. It allows only one retry within the TTL, which is enough, because every
 * broker renews the same lease and restores the claim if it expires.
 */
const SHARED_RENEW_MS = 1_500;

/** A node that wants the claim. `holder` is the record that it would write. */
export interface Candidate {
  readonly holder: Holder;
  /** Whether some messages are stored where only this node can read them. */
  readonly hasLocalMessages: boolean;
}

export interface AttemptDeps {
  readonly meta: MetaClient;
  /** The session store; may be `meta`. */
  readonly sessions: MetaClient;
  readonly clock: Clock;
  /** Called with the node id of a holder whose process is dead. It may be called more than once. */
  readonly onDead?: ((node: number) => void) | undefined;
}

export interface StandbyReason {
  readonly why: string;
  /** The node that runs the only broker, if one is known. */
  readonly activeBroker?: number | undefined;
  /** The running brokers that this node cannot reach. */
  readonly unreachable?: readonly number[];
  /** Whether an operator has to intervene. */
  readonly needsOperator?: boolean;
}

interface ExclusiveGrant {
  readonly kind: 'exclusive';
  readonly renewer: LeaseRenewer;
  /** The lease under which the key was last written. */
  keyLease: LeaseId;
  readonly epoch: number;
  /** The time, by Clock.now(), at which the previous holder's lease is certain to have expired. */
  readonly serveFromMs: number;
}

/** The claim as this node holds it, with the renewer of its lease. */
export type Grant = ExclusiveGrant | { readonly kind: 'shared'; readonly renewer: LeaseRenewer };

export function claimRenewer(kind: Grant['kind'], { meta, clock }: AttemptDeps): LeaseRenewer {
  const ttlMs = kind === 'shared' ? SHARED_TTL_MS : CLAIM_TTL_MS;
  const renewEveryMs = kind === 'shared' ? SHARED_RENEW_MS : CLAIM_TTL_MS / 4;
  return new LeaseRenewer({ ttlMs, renewEveryMs }, { meta, clock });
}

const READ_KEYS = [CLAIM_KEYS.claim, CLAIM_KEYS.epoch, CLAIM_KEYS.disk];

/** Acquires the claim, or says why the node has to wait. Errors: MetaError. */
export async function attemptClaim(
  candidate: Candidate,
  deps: AttemptDeps & { readonly monitor: ActiveBrokerMonitor; readonly signal: AbortSignal },
): Promise<Grant | StandbyReason> {
  const { meta, sessions, clock, monitor, signal } = deps;
  const { holder, hasLocalMessages } = candidate;
  const entries = await Promise.all(READ_KEYS.map((key) => meta.get(key, { signal })));
  const [held, lastEpoch, diskOwner] = entries;
  const current = decodeClaim(held);
  // The claim is shared already, so this broker only helps to renew its lease.
  if (holder.forAll && current.many) {
    const renewer = claimRenewer('shared', deps);
    if (held?.lease !== undefined) renewer.adopt(held.lease);
    renewer.renewNow();
    return { kind: 'shared', renewer };
  }
  // Nobody has the claim, and there is no exclusive holder to fence, so it can be shared at once.
  if (holder.forAll && !held && monitor.node === undefined && (await wasShared(lastEpoch, deps))) {
    const grant = await underLease(claimRenewer('shared', deps), signal, async (renewer, lease) => {
      const then = [{ put: { key: CLAIM_KEYS.claim, value: encodeClaim({ many: true }), lease } }];
      const { succeeded } = await meta.transact({ when: [unchanged(CLAIM_KEYS.claim, held)], then }, { signal });
      return succeeded ? { kind: 'shared', renewer } : undefined;
    });
    return grant ?? (await attemptClaim(candidate, deps)); // another node has just written the key
  }

  const isInUse = held !== undefined && current.left !== true && current.dataDirectoryId !== holder.dataDirectoryId;
  if (isInUse) monitor.observe(current.node, current.at);
  const deadNode = monitor.isDead ? current.node : undefined;
  if (deadNode !== undefined) deps.onDead?.(deadNode);
  // Without the key, the last holder's lease has expired, but the holder may only have missed a renewal.
  const hasLiveHolder = held ? isInUse && !monitor.isDead : !monitor.hasFailed();
  if (hasLiveHolder) return standbyReasonFor(monitor.node, current, holder);
  if (diskOwner && decodeClaim(diskOwner).dataDirectoryId !== holder.dataDirectoryId) {
    const why = `the messages of this cluster are on the disk of ${nameOf(decodeClaim(diskOwner).node)}, which is not running (to discard them, remove ${CLAIM_KEYS.disk} from the metadata)`;
    return { why, needsOperator: true };
  }

  const grant = await underLease(claimRenewer('exclusive', deps), signal, async (renewer, lease) => {
    // Use at least the wall-clock time as the epoch. If the metadata was lost, the new epoch then still exceeds the
    // earlier epochs that external storage has recorded.
    const epoch = Math.max(Number(lastEpoch?.value.toString() ?? 0) + 1, Math.floor(clock.wallTime()));
    const value = encodeClaim(holder);
    const when = entries.map((entry, i) => unchanged(at(READ_KEYS, i), entry));
    const then = [
      { put: { key: CLAIM_KEYS.claim, value, lease } },
      { put: { key: CLAIM_KEYS.epoch, value: Buffer.from(String(epoch)) } },
      hasLocalMessages ? { put: { key: CLAIM_KEYS.disk, value } } : { delete: { key: CLAIM_KEYS.disk } },
    ];
    if (!(await meta.transact({ when, then }, { signal })).succeeded) return undefined;
    await raiseFence(sessions, { key: CLAIM_KEYS.epoch, epoch }, { signal });
    // The holder may only seem dead, because a firewall can also refuse connections. So wait until its lease has
    // expired.
    const serveFromMs = deadNode === undefined ? 0 : clock.now() + CLAIM_TTL_MS;
    return { kind: 'exclusive', renewer, keyLease: lease, epoch, serveFromMs };
  });
  return grant ?? { why: 'another node has just claimed the broker role' };
}

/** Runs `write` with a new lease. Keeps renewing the lease only if the result is a grant. */
export async function underLease<Result extends Grant | undefined>(
  renewer: LeaseRenewer,
  signal: AbortSignal,
  write: (renewer: LeaseRenewer, lease: LeaseId) => Promise<Result>,
): Promise<Result> {
  let grant: Result | undefined;
  try {
    grant = await write(renewer, await renewer.acquire({ signal }));
    return grant;
  } finally {
    if (grant === undefined) renewer.stop();
  }
}

/**
 * Whether the claim was last shared or never held, so that there is no exclusive holder to fence. Only brokers that
 * share the claim appear on the broker list or record an epoch.
 */
async function wasShared(
  lastEpoch: KeyValue | undefined,
  { meta, signal }: { readonly meta: MetaClient; readonly signal: AbortSignal },
): Promise<boolean> {
  if (lastEpoch === undefined) return true;
  const { kvs } = await meta.range({ prefix: BROKER_KEYS.brokers }, { signal, limit: 1 });
  return kvs.length > 0 || (await meta.get(BROKER_KEYS.epochs + lastEpoch.value.toString(), { signal })) !== undefined;
}

function standbyReasonFor(node: number | undefined, current: ClaimRecord, { forAll }: Holder): StandbyReason {
  if (current.many) {
    const why =
      'the other nodes run active brokers together (mqtt.cluster.brokers is "many" there), but this node is configured as the only active broker';
    return { why, needsOperator: true };
  }
  if (current.forAll) return { why: `${nameOf(node)} is taking over as the only active broker` };
  const state = forAll
    ? 'is the only active broker until it stops or restarts'
    : 'is the active broker of this single-broker cluster';
  return { why: `${nameOf(node)} ${state}`, activeBroker: node };
}

const nameOf = (node: number | undefined): string => (node === undefined ? 'another node' : `node ${node}`);
