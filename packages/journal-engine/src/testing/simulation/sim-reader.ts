// A client that reads one shard, sequentially or from random offsets. It commits its offset and checks that the commit
// is preserved.

import { checkedLabelOf } from '@robustmq/stdx/internal/payloads';
import type { Prng } from '@robustmq/stdx/prng';
import type { Offset, ShardId } from '@robustmq/storage-adapter';
import type { HistoryRecorder } from '../history-anomaly-checker.js';
import type { ShardHistoryChecker } from './shard-history-checker.js';
import type { SimJournalNode } from './sim-journal-node.js';
import { callNode, type SimCallDeps } from './sim-rpc-call.js';

export interface SimReaderDeps extends SimCallDeps {
  readonly seen: HistoryRecorder;
  readonly history: ShardHistoryChecker;
}

export class SimReader {
  readonly #client: string;
  readonly #shard: ShardId;
  readonly #deps: SimReaderDeps;
  /** The next offset to read. Undefined before the first read and after a trim has passed it. */
  #next: number | undefined;
  #group: string;
  #groups = 0;
  #committed = 0;

  constructor(client: string, shard: ShardId, deps: SimReaderDeps) {
    this.#client = client;
    this.#shard = shard;
    this.#deps = deps;
    this.#group = `${client}-0`;
  }

  /** Reads one page. Returns whether the read succeeded. */
  async poll(node: SimJournalNode, prng: Prng): Promise<boolean> {
    const { seen, history } = this.#deps;
    const goesOn = this.#next !== undefined && prng.chance(0.6);
    const { trimmedTo, acknowledgedEnd } = history;
    const position = goesOn ? this.#next : prng.between(trimmedTo, Math.max(trimmedTo, acknowledgedEnd));
    // A previously returned offset, or one within the log.
    const bounds = { from: position as Offset, maxRecords: prng.between(1, 30), maxBytes: 3000 };
    const who = { client: this.#client, shard: this.#shard, began: seen.begin() };
    const page = await callNode(node, ({ storage }) => storage.read(this.#shard, bounds), this.#deps);
    if (page.kind !== 'answer') {
      if (bounds.from < history.trimmedTo) this.#next = undefined;
      return false;
    }
    const records = page.value.records.map(({ offset, payload }) => ({ offset, value: textOf(payload) }));
    seen.end({ kind: 'poll', ...who, from: goesOn ? 'next' : bounds.from, records });
    for (const { offset, value } of records) history.see(offset, value);
    this.#next = page.value.next;
    return true;
  }

  /**
   * Commits increasing offsets only. Switches to a new group after a failed commit, because that commit may still take
   * effect.
   */
  async commit(node: SimJournalNode): Promise<void> {
    const { seen } = this.#deps;
    const offset = this.#next ?? 0;
    if (offset <= this.#committed) return;
    const who = { client: this.#client, shard: this.#shard, group: this.#group };
    const committed = { ...who, kind: 'committed', offset, began: seen.begin() } as const;
    const given = [{ shard: this.#shard, offset: offset as Offset }]; // `next` of a page
    const outcome = await callNode(node, ({ storage }) => storage.commitOffsets(who.group, given), this.#deps);
    if (outcome.kind !== 'answer') {
      this.#group = `${this.#client}-${++this.#groups}`;
      this.#committed = 0;
      return;
    }
    seen.end(committed);
    this.#committed = offset;
  }

  async fetch(node: SimJournalNode): Promise<void> {
    const { seen } = this.#deps;
    const who = { client: this.#client, shard: this.#shard, group: this.#group, began: seen.begin() };
    const kept = await callNode(node, ({ storage }) => storage.committedOffsets(who.group), this.#deps);
    if (kept.kind === 'answer') seen.end({ kind: 'fetched', ...who, offset: kept.value[0]?.offset ?? 0 });
  }
}

/** Returns the value in a payload. Throws if any of its bytes is wrong. */
export function textOf(payload: Uint8Array): string {
  return checkedLabelOf(payload.toString());
}
