// Grants each exclusive filter to at most one client in the cluster.
//
//   mqtt/<tenant>/exclusive/<filter>    {"client":"dev","epoch":1766…,"broker":17}
//
// Invariants:
//   - Keys are changed by compare-and-swap, so only one of two concurrent clients acquires a filter.
//   - A filter is free once its broker has stopped, unless a persistent session still has the subscription. That
//     session continues on another broker.
//   - `epoch` is the session epoch at the time of acquisition. It increases with every connection to any broker. If an
//     older connection acquires or releases the filter late, a newer connection is therefore not affected.

import { createHash } from 'node:crypto';
import type { KeyValue, MetaClient, Operation } from '@robustmq/meta-raft/client';
import { DEFAULT_REQUEST_LIMITS, unchanged } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { ClientLock } from '../sessions/state/client-lock.js';
import { object, text, wholeNumber } from '../sessions/state/json-field-validators.js';
import type { ClientRequestQueue } from '../storage/metadata/client-request-queue.js';
import type { ClusterFacade } from './cluster-facade.js';

/** The session that requests a filter. */
export interface FilterOwner {
  readonly clientId: string;
  readonly epoch: number;
}

export interface ExclusiveSubscriptionLocksDeps {
  readonly meta: MetaClient;
  readonly clientRequests: ClientRequestQueue;
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: Pick<ClusterFacade, 'fencedMeta' | 'epoch' | 'mayAct'>;
  /**
   * Returns whether the client has a persistent session that subscribes to `$exclusive/<filter>`. Errors: MetaError.
   */
  readonly isStored: (clientId: string, filter: string) => Promise<boolean>;
}

interface Holder extends FilterOwner {
  readonly broker: number;
}

const RELEASE_RETRY_MS = 1_000;
/** Longer filters are hashed, because metadata keys are limited to 4,096 bytes. */
const FILTER_BYTES_MAX = 2_048;
assert(2 * FILTER_BYTES_MAX <= DEFAULT_REQUEST_LIMITS.keyBytesMax, 'a key must fit a filter and its prefix');

export class ExclusiveSubscriptionLocks {
  readonly #deps: ExclusiveSubscriptionLocksDeps;
  readonly #meta: MetaClient;
  /** Serializes the changes to each filter. */
  readonly #lock = new ClientLock();
  /** Filter and client id of each subscription that was requested on this broker and not yet released. */
  readonly #held = new Set<string>();
  /** Keys whose last write has an unknown outcome. */
  readonly #unsure = new Set<string>();
  #state: 'open' | 'closed' = 'open';

  constructor(deps: ExclusiveSubscriptionLocksDeps) {
    this.#deps = deps;
    this.#meta = deps.cluster.fencedMeta(deps.meta);
  }

  /** Acquires the filter for `owner`. Errors: MetaError. */
  async acquire(filter: string, owner: FilterOwner): Promise<'taken' | 'refused'> {
    this.#held.add(heldBy(filter, owner)); // set first, so that a concurrent release clears it
    let outcome: 'taken' | 'refused' = 'refused';
    try {
      outcome = await this.#acquire(filter, owner);
    } finally {
      if (outcome === 'refused') this.#held.delete(heldBy(filter, owner));
    }
    return outcome;
  }

  #inTurn<Result>(filter: string, { clientId }: FilterOwner, change: () => Promise<Result>): Promise<Result> {
    return this.#lock.take(filter, () => this.#deps.clientRequests.run(clientId, change));
  }

  #acquire(filter: string, owner: FilterOwner): Promise<'taken' | 'refused'> {
    return this.#inTurn(filter, owner, async () => {
      const key = this.#keyOf(filter);
      for (;;) {
        const found = await this.#meta.get(key);
        const holder = found && decodeHolder(found.value);
        const broker = this.#deps.cluster.epoch;
        if (holder !== undefined && !(await this.#isFreeFor(owner, holder, filter))) return 'refused';
        const isRecorded =
          holder?.clientId === owner.clientId && holder.epoch === owner.epoch && holder.broker === broker;
        if (!isRecorded || this.#unsure.has(key)) {
          const value = encodeHolder({ ...owner, broker });
          const succeeded = await this.#change(key, found, { put: { key, value } });
          if (!succeeded) continue; // lost a race; retry
        }
        return 'taken';
      }
    });
  }

  /** Releases the filter. Resolves when the filter is free or a retry is scheduled. Never rejects. */
  async release(filter: string, owner: FilterOwner): Promise<void> {
    this.#held.delete(heldBy(filter, owner));
    await this.#freeUnlessHeld(filter, owner);
  }

  async #freeUnlessHeld(filter: string, owner: FilterOwner): Promise<void> {
    await this.#inTurn(filter, owner, async () => {
      if (this.#held.has(heldBy(filter, owner)) || this.#state === 'closed') return; // acquired again, or closed
      try {
        await this.#remove(filter, owner);
      } catch (error) {
        const { clock, logger } = this.#deps;
        logger.debug({ filter, error: errorMessage(error) }, 'an exclusive filter could not be released; retrying');
        clock.setTimer(RELEASE_RETRY_MS, () => void this.#freeUnlessHeld(filter, owner));
      }
    });
  }

  /**
   * Forgets the filter on this broker without releasing it. The session migrates to another broker and keeps the
   * filter.
   */
  leave(filter: string, owner: FilterOwner): void {
    this.#held.delete(heldBy(filter, owner));
  }

  /** Resolves when no operation is in flight. */
  settled(): Promise<void> {
    return this.#lock.settled();
  }

  /**
   * Resolves when no operation is in flight. A filter whose release failed becomes free when this broker leaves the
   * list.
   */
  async close(): Promise<void> {
    await this.settled();
    this.#state = 'closed';
  }

  async #isFreeFor({ clientId, epoch }: FilterOwner, holder: Holder, filter: string): Promise<boolean> {
    // The newest connection of a client id wins. If the holder's broker has stopped, the epochs are not compared,
    // because the stored session may lack the last epochs that the stopped broker allocated.
    if (holder.clientId === clientId) return holder.epoch <= epoch || !this.#deps.cluster.mayAct(holder.broker);
    return !this.#deps.cluster.mayAct(holder.broker) && !(await this.#deps.isStored(holder.clientId, filter));
  }

  async #remove(filter: string, { clientId, epoch }: FilterOwner): Promise<void> {
    const key = this.#keyOf(filter);
    for (;;) {
      const found = await this.#meta.get(key);
      const holder = found && decodeHolder(found.value);
      const isOwn = holder?.clientId === clientId && holder.epoch <= epoch;
      if (!isOwn && !this.#unsure.has(key)) return;
      // An earlier write with an unknown outcome may still be applied while the key keeps its revision. So if the key
      // belongs to another connection, write the same value again to change the revision.
      const isOwnedByAnother = found !== undefined && !isOwn;
      if (await this.#change(key, found, isOwnedByAnother ? { put: { key, value: found.value } } : { delete: { key } }))
        return;
    }
  }

  /** Updates the key of a filter. A write with an unknown outcome may still be applied until the key is rewritten. */
  async #change(key: string, found: KeyValue | undefined, operation: Operation): Promise<boolean> {
    this.#unsure.add(key);
    const { succeeded } = await this.#meta.transact({ when: [unchanged(key, found)], then: [operation] });
    this.#unsure.delete(key);
    return succeeded;
  }

  #keyOf(filter: string): string {
    return `mqtt/${this.#deps.tenant}/exclusive/${filterInKey(filter)}`;
  }
}

/** Encodes a filter, or a share group and its filter, for use in a metadata key. */
export function filterInKey(filter: string): string {
  const isLong = Buffer.byteLength(filter) > FILTER_BYTES_MAX;
  return isLong ? `#${createHash('sha256').update(filter).digest('hex')}` : filter; // no filter starts like this
}

// Names cannot contain a newline.
const heldBy = (filter: string, { clientId }: FilterOwner): string => `${filter}\n${clientId}`;

function encodeHolder({ clientId, epoch, broker }: Holder): Buffer {
  return Buffer.from(JSON.stringify({ client: clientId, epoch, broker }));
}

/** Errors: TypeError and SyntaxError. */
function decodeHolder(bytes: Buffer): Holder {
  const fields = object(JSON.parse(bytes.toString('utf8')), 'exclusive filter');
  return {
    clientId: text(fields['client'], 'client'),
    epoch: wholeNumber(fields['epoch'], 'epoch'),
    broker: wholeNumber(fields['broker'], 'broker'),
  };
}
