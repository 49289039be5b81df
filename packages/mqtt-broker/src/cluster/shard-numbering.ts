// Assigns message shard numbers consistently across the cluster. Sessions migrate with cursors indexed by shard number,
// so all running brokers must use the same numbering.
//
//   mqtt/<tenant>/layout    {"slots":["sensors",…],"spread":1}
//     slots                 the labels of stream-shard-assignment.ts, in order
//     spread                the number of shards before the slots, once some were removed (remove-legacy-shards.ts)
//
// Invariants:
//   - Slots are assigned and shards are removed by compare-and-swap, and only while the broker list is empty. A newly
//     configured stream therefore takes effect only after all brokers have been stopped. Until then, its topics are
//     stored like other topics.
//   - The last broker to stop has no quorum and cannot deregister. It stays listed until its lease expires or it
//     restarts. A broker that needs a slot waits until the stopped broker is off the list. It does not wait if a listed
//     broker responds.
//   - A broker joins in a transaction. That transaction also verifies that the layout has not changed since the broker
//     opened its shards.

import { type Compare, type KeyValue, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { SpreadAgreement } from '../log/remove-legacy-shards.js';
import type { SlotAgreement, SlotLabels } from '../log/stream-shard-assignment.js';
import { list, object, text, wholeNumber } from '../session/json-field-validators.js';
import { BROKER_KEYS, decodeBroker, type ListedBroker } from './broker-list.js';
import { LEASE_MS } from './broker-membership.js';

/**
 * How long to wait for stopped brokers to leave the list. It must exceed the full lease TTL, because the TTL starts
 * again when the metadata service restarts.
 */
const ENDED_MS_MAX = 15_000;
assert(ENDED_MS_MAX > LEASE_MS, 'the wait must outlast the broker lease');
const CHECK_MS = 250;

interface Layout {
  readonly slots: SlotLabels;
  readonly spread: number | undefined;
}

interface FoundLayout extends Layout {
  readonly kv: KeyValue | undefined;
  /** The broker list entries; undefined for an entry written by an unknown version. */
  readonly listed: readonly (ListedBroker | undefined)[];
  /** The condition that no broker has joined since the read. */
  readonly isCurrent: Compare;
}

export interface ShardLayoutDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Awaited while no broker is running, before the shard numbers from `shard` upwards are reassigned. */
  readonly beforeNewSlots: (shard: number) => Promise<void>;
  /** Returns whether the given broker instance is running and reachable. */
  readonly isReachable: (broker: ListedBroker) => Promise<boolean>;
}

export class ShardLayout implements SlotAgreement, SpreadAgreement {
  readonly #meta: MetaClient;
  readonly #key: string;
  readonly #deps: ShardLayoutDeps;
  /** Deadline for waiting for unresponsive brokers; undefined until a slot is needed. */
  #waitsUntilMs: number | undefined;
  #revision = 0;
  /** The `spread` field of the layout, as it was after agreeOnSpread(). */
  #spread: { readonly agreed: number | undefined } | undefined;

  constructor(meta: MetaClient, tenant: string, deps: ShardLayoutDeps) {
    this.#meta = meta;
    this.#key = `mqtt/${tenant}/layout`;
    this.#deps = deps;
  }

  /** The condition that no broker has assigned a slot or removed shards since agree() and agreeOnSpread(). */
  get isUnchanged(): Compare {
    return { key: this.#key, target: 'modRevision', is: 'equal', than: this.#revision };
  }

  /** Errors: MetaError. */
  async agreeOnSpread(existing: number, needed: number): Promise<number> {
    assert(needed <= existing, 'only existing shards can be needed');
    for (;;) {
      const found = await this.#find();
      const agreed = found.spread ?? existing;
      const left = found.listed.length === 0 ? needed : Math.min(Math.max(agreed, needed), existing);
      const spread = left === existing ? found.spread : left;
      if (!(await this.#write(found, { slots: found.slots, spread }))) continue; // lost a race; retry
      this.#spread = { agreed: spread };
      return left;
    }
  }

  /** Errors: MetaError. */
  async agree(
    { labels, behind }: { readonly labels: SlotLabels; readonly behind: number },
    assign: (labels: SlotLabels) => SlotLabels,
  ): Promise<SlotLabels> {
    for (;;) {
      const found = await this.#find();
      const known = merge(labels, found.slots);
      const wanted = assign(known);
      const isNew = wanted.some((label, slot) => label !== known[slot]);
      if (isNew && found.listed.length > 0 && (await this.#mayHaveEnded(found.listed))) continue;
      const slots = found.listed.length === 0 ? wanted : known;
      assert(slots.length >= known.length, 'slots must not be removed: sessions have cursors in them');
      const isOutOfDate = this.#spread !== undefined && this.#spread.agreed !== found.spread;
      if (slots.length > known.length && !isOutOfDate) await this.#deps.beforeNewSlots(behind + known.length);
      if (!isOutOfDate && !(await this.#write(found, { slots, spread: found.spread }))) continue; // lost a race
      this.#spread = undefined;
      return slots; // if out of date, isUnchanged fails and the caller retries
    }
  }

  /**
   * Returns whether the caller should check the broker list again. That is the case if no listed broker responds and
   * their leases may still expire. Waits briefly before it returns true.
   */
  async #mayHaveEnded(listed: FoundLayout['listed']): Promise<boolean> {
    const { clock, logger, isReachable } = this.#deps;
    const isFirst = this.#waitsUntilMs === undefined;
    this.#waitsUntilMs ??= clock.now() + ENDED_MS_MAX;
    if (clock.now() >= this.#waitsUntilMs) return false;
    const runs = await Promise.all(listed.map((broker) => broker === undefined || isReachable(broker)));
    if (runs.includes(true)) return false;
    const nodes = listed.flatMap((broker) => broker?.node ?? []);
    if (isFirst) logger.info({ nodes }, 'new streams start once the brokers of these nodes are known to have stopped');
    await pause(clock, CHECK_MS);
    return true;
  }

  async #find(): Promise<FoundLayout> {
    const [kv, newest] = await Promise.all([this.#meta.get(this.#key), this.#meta.get(BROKER_KEYS.newest)]);
    const { kvs } = await this.#meta.range({ prefix: BROKER_KEYS.brokers });
    return {
      ...(kv === undefined ? { slots: [], spread: undefined } : decode(kv.value)),
      kv,
      listed: kvs.map(({ key, value }) => decodeBroker(Number(key.slice(BROKER_KEYS.brokers.length)), value)),
      isCurrent: unchanged(BROKER_KEYS.newest, newest),
    };
  }

  async #write({ kv, isCurrent }: FoundLayout, layout: Layout): Promise<boolean> {
    this.#revision = kv?.modRevision ?? 0;
    const value = encode(layout);
    if (kv?.value.equals(value)) return true;
    const then = [{ put: { key: this.#key, value } }];
    const { succeeded, revision } = await this.#meta.transact({ when: [this.isUnchanged, isCurrent], then });
    if (succeeded) this.#revision = revision;
    return succeeded;
  }
}

/**
 * Merges the slots found in storage with the agreed slots. Storage takes precedence, because a standalone broker may
 * have assigned slots since.
 */
function merge(inStorage: SlotLabels, agreed: SlotLabels): SlotLabels {
  const slots = Math.max(inStorage.length, agreed.length);
  return Array.from({ length: slots }, (_, slot) => {
    const label = agreed[slot];
    return inStorage[slot] ?? (label !== undefined && inStorage.includes(label) ? undefined : label);
  });
}

function encode({ slots, spread }: Layout): Buffer {
  return Buffer.from(JSON.stringify({ slots: Array.from(slots, (label) => label ?? ''), spread }));
}

/** Errors: TypeError and SyntaxError. */
function decode(bytes: Buffer): Layout {
  const { slots, spread } = object(JSON.parse(bytes.toString('utf8')), 'layout');
  return {
    slots: list(slots, 'slots').map((label) => text(label, 'a slot') || undefined),
    spread: spread === undefined ? undefined : wholeNumber(spread, 'spread'),
  };
}
