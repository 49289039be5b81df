// The claim of brokers that serve together. While one of them lives it is held for all, so that a broker that is to
// serve alone (by its settings, or because its version knows nothing else) stands by.

import { LeaseRenewer, type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import type { Clock } from '@robustmq/stdx/clock';
import { type BrokerClaim, CLAIM_KEY, HELD_FOR_ALL } from './broker-claim.js';

/** The lease of the claim. The brokers that share it look a second apart, and each may renew it. */
const LEASE_MS = 4_000;

export class SharedClaim {
  readonly #meta: MetaClient;
  readonly #lease: LeaseRenewer;

  constructor(meta: MetaClient, clock: Clock) {
    this.#lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: LEASE_MS / 4 }, { meta, clock });
    this.#meta = meta;
  }

  /**
   * Whether several brokers have the claim, or had it last: then it is held for all, and no broker that served alone
   * has to be refused. Errors: MetaError.
   */
  async isShared(signal: AbortSignal): Promise<boolean> {
    const meta = this.#meta;
    const held = await meta.get(CLAIM_KEY, { signal });
    if (held !== undefined) return held.value.equals(HELD_FOR_ALL);
    const [listed, newest] = await Promise.all([
      meta.range({ prefix: BROKER_KEYS.brokers }, { signal, limit: 1 }),
      meta.get(BROKER_KEYS.newest, { signal }),
    ]);
    const wasShared = listed.kvs.length > 0 || newest === undefined || (await this.#hasLife(newest.value, signal));
    return wasShared && (await this.#put(signal));
  }

  /** Takes over the claim for all brokers from the one that has it. Errors: MetaError. */
  async takeOver(claim: BrokerClaim): Promise<void> {
    await claim.share((await this.#meta.grantLease(LEASE_MS)).id);
  }

  /**
   * Keeps the key of the claim. To be called every second while this broker lives: the broker that has put the key may
   * be gone. Errors: MetaError.
   */
  async keep(signal: AbortSignal): Promise<void> {
    // A read of this node's own state may be old: then the next look sees the change.
    const held = await this.#meta.get(CLAIM_KEY, { signal, consistency: 'serializable' });
    if (held === undefined) await this.#put(signal);
    else if (held.lease !== undefined && held.value.equals(HELD_FOR_ALL)) this.#lease.adopt(held.lease);
    else this.#lease.stop();
  }

  /** Leaves the claim when this broker ends; the last broker gives it back. Errors: MetaError. */
  async leave(signal: AbortSignal): Promise<void> {
    this.#lease.stop();
    const { kvs: others } = await this.#meta.range({ prefix: BROKER_KEYS.brokers }, { signal, limit: 1 });
    if (others.length > 0) return;
    const held = await this.#meta.get(CLAIM_KEY, { signal });
    if (held?.lease !== undefined && held.value.equals(HELD_FOR_ALL))
      await this.#meta.revokeLease(held.lease, { signal }).catch(unlessGone);
  }

  /** Whether the holder of this epoch serves with others: only such brokers leave a record of their life. */
  async #hasLife(epoch: Buffer, signal: AbortSignal): Promise<boolean> {
    return (await this.#meta.get(BROKER_KEYS.epochs + epoch.toString(), { signal })) !== undefined;
  }

  /** Puts the key of the claim. False when another broker was faster. */
  async #put(signal: AbortSignal): Promise<boolean> {
    const { id: lease } = await this.#meta.grantLease(LEASE_MS, { signal });
    const when = [{ key: CLAIM_KEY, target: 'modRevision', is: 'equal', than: 0 }] as const;
    const then = [{ put: { key: CLAIM_KEY, value: HELD_FOR_ALL, lease } }];
    const { succeeded } = await this.#meta.transact({ when, then }, { signal });
    if (!succeeded) await this.#meta.revokeLease(lease, { signal });
    return succeeded;
  }
}

/** Ignores a lease that ran out: the next look puts the key again. */
function unlessGone(error: unknown): void {
  if (!(error instanceof MetaError) || error.code !== 'LEASE_NOT_FOUND') throw error;
}
