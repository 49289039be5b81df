// Finds the oldest record that a group has not read. The distance to the log end does not tell whether there is one:
// the offsets in between may belong to other partitions, to expired messages, or to the gap after a restore.

import type { StreamBounds } from '@robustmq/mqtt-broker';
import { nextTurn } from '@robustmq/stdx/pause';
import { LRUCache } from 'lru-cache';
import { partitionOf, type Topic, type TopicDeps } from '../topics/topic-directory.js';

/** About 16 MiB. The next scan continues where this one ended. */
const READS_MAX = 64;
/** The first read is short, because the first record is usually the one. */
const FIRST_READ_RECORDS = 64;
const REMEMBERED_MAX = 10_000;

/** `unknown`: nothing is committed, or the scan has not reached the log end yet. */
type Unread = { readonly offset: number; readonly appendedAtMs: number } | 'none' | 'unknown';

export class LagScanner {
  readonly #deps: TopicDeps;
  /** For a partition and a committed offset, the offset below which nothing is unread. */
  readonly #scanned = new LRUCache<string, number>({ max: REMEMBERED_MAX });

  constructor(deps: TopicDeps) {
    this.#deps = deps;
  }

  /** `committed` and the result have an element for each partition. Errors: StorageError. */
  async scan(topic: Topic, bounds: StreamBounds, committed: readonly (number | undefined)[]): Promise<Unread[]> {
    const cursors = committed.map((offset, partition): { key: string; next: number; found?: Unread } | undefined => {
      const key = `${topic.id} ${partition}/${committed.length} ${offset}`;
      return offset === undefined ? undefined : { key, next: Math.max(this.#scanned.get(key) ?? offset, bounds.start) };
    });
    for (let reads = 0; reads < READS_MAX; reads++) {
      const open = cursors.flatMap((cursor) => (cursor && !cursor.found && cursor.next < bounds.end ? [cursor] : []));
      if (open.length === 0) break;
      if (reads > 0) await nextTurn(this.#deps.clock);
      const from = Math.min(...open.map(({ next }) => next));
      const page = await this.#deps.streams.read(topic, from, reads === 0 ? FIRST_READ_RECORDS : undefined);
      for (const { topicName, offset, appendedAtMs } of page.records) {
        const cursor = cursors[partitionOf(topicName, cursors.length)];
        if (!cursor || cursor.found || offset < cursor.next) continue;
        cursor.found = { offset, appendedAtMs };
        cursor.next = offset;
      }
      for (const cursor of open) if (!cursor.found) cursor.next = Math.max(cursor.next, page.next);
    }
    return cursors.map((cursor) => {
      if (cursor === undefined) return 'unknown';
      this.#scanned.set(cursor.key, cursor.next);
      return cursor.found ?? (cursor.next >= bounds.end ? 'none' : 'unknown');
    });
  }
}
