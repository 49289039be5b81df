// The QoS 2 messages that a session has received from its replays (subscriptions that read a stream from an earlier
// point). A replay's cursor is committed later, so after a crash only the session log can keep the replay from sending
// them again.

import type { StoredAt } from '../../storage/log/message-position.js';
import { OffsetSets } from '../../storage/log/offset-sets.js';
import { toLoggedPosition } from './qos2-log-position-codec.js';
import type { QoS2SnapshotEntry } from './qos2-snapshot-entry.js';

/**
 * The limit per shard. It is reached only if an unacknowledged QoS 1 message holds the cursor back. After a crash, the
 * messages beyond the limit may be sent again.
 */
const UNCOMMITTED_MAX = 65_536;

export class ReplayedOffsets {
  /** The messages that were sent before the session was restored. */
  #restored = new OffsetSets();
  /** All sent messages that a committed cursor has not passed yet. */
  #uncommitted = new OffsetSets();

  constructor(restored: readonly StoredAt[] = []) {
    for (const at of restored) {
      this.#restored.add(at);
      this.add(at);
    }
  }

  /** Returns whether the message was sent before the session was restored. */
  wasSent(at: StoredAt): boolean {
    return this.#restored.has(at);
  }

  add(at: StoredAt): void {
    if (this.#uncommitted.countOf(at.shard) < UNCOMMITTED_MAX) this.#uncommitted.add(at);
  }

  /** Forgets the messages below the lowest committed cursor of the session's replays. */
  dropBelow({ shard, offset }: StoredAt): void {
    this.#restored.dropBelow(shard, offset);
    this.#uncommitted.dropBelow(shard, offset);
  }

  clear(): void {
    this.#restored = new OffsetSets();
    this.#uncommitted = new OffsetSets();
  }

  *snapshot(): Generator<QoS2SnapshotEntry> {
    for (const at of this.#uncommitted.values())
      yield { kind: 'done', packetId: 0, at: toLoggedPosition({ kind: 'replay', at }) };
  }
}
