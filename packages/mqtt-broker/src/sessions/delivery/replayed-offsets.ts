// The QoS 2 messages that a session has received from its replays (subscriptions that read a stream from an earlier
// point). A replay's cursor is committed later, so after a crash only the session log can keep the replay from sending
// them again.
//
// A replay is identified by the number of its `subscription`. That is undefined for an entry that names none.

import type { StoredAt } from '../../storage/log/message-position.js';
import { OffsetSets } from '../../storage/log/offset-sets.js';
import { toLoggedPosition } from './qos2-log-position-codec.js';
import type { QoS2SnapshotEntry } from './qos2-snapshot-entry.js';

export type ReplayedMessage = Pick<QoS2SnapshotEntry, 'at' | 'subscription'>;

interface OfReplay {
  /** The messages that were sent before the session was restored. */
  readonly restored: OffsetSets;
  /** All sent messages that a committed cursor has not passed yet. */
  readonly uncommitted: OffsetSets;
}

/**
 * The limit per shard, for all replays together. It is reached only if an unacknowledged QoS 1 message holds a cursor
 * back. After a crash, the messages beyond the limit may be sent again.
 */
const UNCOMMITTED_MAX = 65_536;

export class ReplayedOffsets {
  readonly #bySubscription = new Map<number | undefined, OfReplay>();
  /** The number of uncommitted messages, by shard. */
  readonly #counts = new Map<number, number>();

  constructor(restored: readonly ReplayedMessage[] = []) {
    for (const message of restored) {
      this.add(message);
      this.#bySubscription.get(message.subscription)?.restored.add(message.at);
    }
  }

  /** Returns whether the message was sent before the session was restored. */
  wasSent(subscription: number | undefined, at: StoredAt): boolean {
    return this.#bySubscription.get(subscription)?.restored.has(at) === true;
  }

  add({ subscription, at }: ReplayedMessage): void {
    const own = this.#bySubscription.get(subscription) ?? { restored: new OffsetSets(), uncommitted: new OffsetSets() };
    this.#bySubscription.set(subscription, own);
    const count = this.#counts.get(at.shard) ?? 0;
    if (count >= UNCOMMITTED_MAX || own.uncommitted.has(at)) return;
    own.uncommitted.add(at);
    this.#counts.set(at.shard, count + 1);
  }

  /** Forgets the messages below a committed cursor. */
  dropBelow(subscription: number | undefined, { shard, offset }: StoredAt): void {
    const own = this.#bySubscription.get(subscription);
    if (own === undefined) return;
    const others = (this.#counts.get(shard) ?? 0) - own.uncommitted.countOf(shard);
    own.restored.dropBelow(shard, offset);
    own.uncommitted.dropBelow(shard, offset);
    this.#counts.set(shard, others + own.uncommitted.countOf(shard));
  }

  /** Forgets the messages of a replay, and those that may be its own. */
  forget(subscription: number): void {
    for (const one of [subscription, undefined]) {
      for (const shard of this.#counts.keys()) this.dropBelow(one, { shard, offset: Number.POSITIVE_INFINITY });
      this.#bySubscription.delete(one);
    }
  }

  *snapshot(): Generator<QoS2SnapshotEntry> {
    for (const [subscription, { uncommitted }] of this.#bySubscription)
      for (const at of uncommitted.values())
        yield { kind: 'done', packetId: 0, at: toLoggedPosition({ kind: 'replay', at }), subscription };
  }
}
