// The QoS 2 messages that persistent sessions have taken over from share groups. A group's cursor is committed later, and
// cannot pass another member's open message, so after a crash only these offsets keep the group from sending them again.
//
// They belong to the broker, not to a session, because they must outlast a session that ends, leaves or moves.
//
// Invariant: an offset is added only once a session log has its handshake. Otherwise a crash would lose the message.

import type { StoredAt } from '../../storage/log/message-position.js';
import { OffsetSets } from '../../storage/log/offset-sets.js';
import type { GroupTransfers } from './session-log-entry.js';

/**
 * The limit per group and shard. It is reached only if an open message holds the cursor back. The oldest offsets then go,
 * because the group's handover record lists them by then.
 */
const UNCOMMITTED_MAX = 65_536;

export class TransferredOffsets {
  /** By `<group>/<filter>`. */
  readonly #byGroup = new Map<string, OffsetSets>();

  get groups(): string[] {
    return [...this.#byGroup.keys()];
  }

  has(group: string, at: StoredAt): boolean {
    return this.#byGroup.size > 0 && this.#byGroup.get(group)?.has(at) === true;
  }

  positionsOf(group: string): Iterable<StoredAt> {
    return this.#byGroup.get(group)?.values() ?? [];
  }

  add(group: string, at: StoredAt): void {
    const offsets = this.#byGroup.get(group) ?? new OffsetSets();
    this.#byGroup.set(group, offsets);
    offsets.add(at);
    const { shard } = at;
    if (offsets.countOf(shard) > UNCOMMITTED_MAX) offsets.delete({ shard, offset: offsets.oldestOf(shard) ?? 0 });
  }

  addAll(entries: Iterable<GroupTransfers>): void {
    for (const { group, positions } of entries) for (const at of positions) this.add(group, at);
  }

  /** Forgets the messages below a group's committed cursors. */
  dropBelow(group: string, cursors: readonly number[]): void {
    const offsets = this.#byGroup.get(group);
    for (const [shard, cursor] of cursors.entries()) offsets?.dropBelow(shard, cursor);
    if (offsets?.isEmpty) this.#byGroup.delete(group);
  }

  /** Returns one entry for each group and shard, which bounds its size. */
  entries(): GroupTransfers[] {
    return [...this.#byGroup].flatMap(([group, offsets]) => {
      const all = [...offsets.values()];
      const shards = new Set(all.map(({ shard }) => shard));
      return Array.from(
        shards,
        (shard) => ({ kind: 'transfers', group, positions: all.filter((at) => at.shard === shard) }) as const,
      );
    });
  }
}
