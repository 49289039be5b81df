// Assigns message shard numbers consistently across the cluster. Sessions migrate with cursors indexed by shard number,
// so all running brokers must use the same numbering.
//
//   mqtt/<tenant>/layout    {"slots":["sensors",…],"spread":1}
//     slots                 the labels of stream-shard-assignment.ts, in order
//     spread                the number of shards before the slots, once some were removed (remove-legacy-shards.ts)
//
// Invariants:
//   - A starting broker assigns slots and removes shards by compare-and-swap, and only while the broker list is empty.
//     Running brokers only append slots, in the first step of a stream change (stream-plan.ts).
//   - A broker joins in a transaction. That transaction also verifies that the layout has not changed since the broker
//     opened its shards.

import type { Compare, KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { condition, unchanged } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';
import { list, object, text, wholeNumber } from '../sessions/state/json-field-validators.js';
import type { SpreadAgreement } from '../storage/log/remove-legacy-shards.js';
import type { SlotAgreement, SlotLabels } from '../storage/log/stream-shard-assignment.js';
import { BROKER_KEYS } from './broker-list.js';

interface Layout {
  readonly slots: SlotLabels;
  readonly spread: number | undefined;
}

interface FoundLayout extends Layout {
  readonly kv: KeyValue | undefined;
  readonly isAnyListed: boolean;
  /** The condition that no broker has joined since the read. */
  readonly isCurrent: Compare;
}

export class ShardLayout implements SlotAgreement, SpreadAgreement {
  readonly #meta: MetaClient;
  readonly #key: string;
  /** Awaited while no broker is running, before the shard numbers from `shard` upwards are reassigned. */
  readonly #beforeNewSlots: (shard: number) => Promise<void>;
  #revision = 0;
  /** The `spread` field of the layout, as it was after agreeOnSpread(). */
  #spread: { readonly agreed: number | undefined } | undefined;

  constructor(meta: MetaClient, tenant: string, beforeNewSlots: (shard: number) => Promise<void>) {
    this.#meta = meta;
    this.#key = `mqtt/${tenant}/layout`;
    this.#beforeNewSlots = beforeNewSlots;
  }

  /** The condition that no broker has assigned a slot or removed shards since agree() and agreeOnSpread(). */
  get isUnchanged(): Compare {
    return condition(this.#key, 'modRevision', '==', this.#revision);
  }

  /** Errors: MetaError. */
  async agreeOnSpread(existing: number, needed: number): Promise<number> {
    assert(needed <= existing, 'only existing shards can be needed');
    for (;;) {
      const found = await this.#find();
      const agreed = found.spread ?? existing;
      const left = found.isAnyListed ? Math.min(Math.max(agreed, needed), existing) : needed;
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
      const slots = found.isAnyListed ? known : assign(known);
      assert(slots.length >= known.length, 'slots must not be removed: sessions have cursors in them');
      const isOutOfDate = this.#spread !== undefined && this.#spread.agreed !== found.spread;
      if (slots.length > known.length && !isOutOfDate) await this.#beforeNewSlots(behind + known.length);
      if (!isOutOfDate && !(await this.#write(found, { slots, spread: found.spread }))) continue; // lost a race
      this.#spread = undefined;
      return slots; // if out of date, isUnchanged fails and the caller retries
    }
  }

  /** Returns the parts of a transaction that appends slots while brokers are running. Errors: MetaError. */
  async appending(assign: (labels: SlotLabels) => SlotLabels) {
    const { kv, slots, spread } = await this.#find();
    const value = encode({ slots: assign(slots), spread });
    return { when: [unchanged(this.#key, kv)], then: [{ put: { key: this.#key, value } }] };
  }

  async #find(): Promise<FoundLayout> {
    const [kv, newest] = await Promise.all([this.#meta.get(this.#key), this.#meta.get(BROKER_KEYS.newest)]);
    const { kvs } = await this.#meta.range({ prefix: BROKER_KEYS.brokers });
    return {
      ...(kv === undefined ? { slots: [], spread: undefined } : decode(kv.value)),
      kv,
      isAnyListed: kvs.length > 0,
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
