import type { DelayedEntry, DelayedRead } from './delayed-store.js';

export interface Due {
  readonly entry: DelayedEntry;
  readonly read: PromiseSettledResult<DelayedRead>;
}

/** The due messages that go to the shard of one stream or storage rule, or to the shards of their publishers. */
export class ShardBatch {
  /** In the order of their due times. */
  readonly messages: Due[] = [];
  /** The topics of `messages` and of `next`. */
  readonly topicHashes = new Set<number>();
  /** The topics for which a message of this batch has failed. */
  readonly failedTopicHashes = new Set<number>();
  /** Messages that became due while the batch was in flight. Bounded by the store's limits. */
  readonly next: DelayedEntry[] = [];
  /** Deletions of published messages. They run concurrently with the next publishes. */
  readonly removals: Promise<void>[] = [];
  state: 'new' | 'in flight' | 'done' = 'new';
  done: Promise<void> | undefined;

  add(due: Due): void {
    this.topicHashes.add(due.entry.topicHash);
    if (this.state === 'new') this.messages.push(due);
    else this.next.push(due.entry);
  }

  /**
   * Splits the messages into runs, each of which is appended concurrently. A message starts a new run if it must know
   * the outcome of an earlier one on its topic:
   *
   *   - after the first run, so that a storage outage blocks the rest;
   *   - at QoS 0 behind a higher QoS, because it is deleted before it is published and cannot wait for a retry;
   *   - always, if `isSerial`.
   */
  *runs({ isSerial }: { readonly isSerial: boolean }): Generator<readonly Due[]> {
    const isOnlyQoS0 = new Map<number, boolean>();
    let from = 0;
    for (const [i, one] of this.messages.entries()) {
      const earlier = isOnlyQoS0.get(one.entry.topicHash);
      if (earlier !== undefined && (from === 0 || isSerial || (!earlier && isQoS0(one)))) {
        yield this.messages.slice(from, i);
        from = i;
        isOnlyQoS0.clear();
      }
      isOnlyQoS0.set(one.entry.topicHash, isQoS0(one));
    }
    yield this.messages.slice(from);
  }
}

export function isQoS0({ read }: Due): boolean {
  return read.status === 'fulfilled' && typeof read.value === 'object' && read.value.qos === 0;
}
