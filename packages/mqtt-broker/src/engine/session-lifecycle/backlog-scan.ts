// Scans the message shards for queued messages that were stored before this broker started, and so are missing from the
// offline index (offline-index.ts).
//
// One pass over a shard covers all filters. Afterwards, no session blocks trimming needlessly or has to read the
// messages of other sessions. A client that reconnects during the scan waits for it. If the scan fails, each session
// reads the log itself.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import type { FilterOffsets } from '../../sessions/delivery/filter-offsets.js';
import type { OfflineIndex } from '../../sessions/delivery/offline-index.js';
import { queuedOffsetsOf } from '../../sessions/state/queued-offsets.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import type { ShareDispatcher } from '../../share-groups/dispatch/share-dispatcher.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { ReadMessage } from '../../storage/log/message-page.js';
import { type OffsetRange, OffsetRanges } from '../../storage/log/offset-ranges.js';
import type { OpenShards } from '../../storage/log/opened-shard-types.js';

export interface BacklogScanDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly reader: CachedPageReader;
  readonly index: SessionIndex;
  readonly shareDispatcher: ShareDispatcher;
  readonly offlineIndex: OfflineIndex;
  readonly shards: OpenShards;
  /** Called when a scan finishes or fails. Waiting sessions then proceed, or wait for the next scan. */
  readonly onFinished: () => void;
}

/** Large pages, because the journal reads and verifies a whole batch, which may be megabytes, for any part of it. */
const PAGE = { maxRecords: 4096, maxBytes: 4 * 1024 * 1024 } as const;
/** Pause between pages, about as long as a page takes. Clients have priority unless they are waiting for the scan. */
const PAUSE = { msMin: 2, bytesPerMs: 256 * 1024 } as const;
const RETRY_MS = 1000;
/** How long a shutdown lets a scan continue. Only its result shows which queues retention has hit. */
const CLOSE_MS_MAX = 1000;

type Found = Map<FilterOffsets, OffsetRanges>;

export class BacklogScan {
  readonly #deps: BacklogScanDeps;
  readonly #ended = new AbortController();
  readonly #closing = new AbortController();
  #running: Promise<void> | undefined;
  #closed: Promise<void> | undefined;
  #isRequested = false;

  constructor(deps: BacklogScanDeps) {
    this.#deps = deps;
    deps.offlineIndex.onScanNeeded = () => void this.run();
  }

  /** Scans the ranges that have been added so far, unless close() is called. Logs failures and retries. */
  async run(): Promise<void> {
    this.#isRequested = true;
    if (this.#running !== undefined) return;
    let onEnded = (): void => {};
    this.#running = new Promise((resolve) => {
      onEnded = resolve;
    });
    do await this.#scanAll();
    while (this.#needsRescan());
    this.#running = undefined;
    onEnded();
  }

  /** Returns whether another scan is requested and needed. Sessions that merely keep arriving do not repeat it. */
  #needsRescan(): boolean {
    if (this.#ended.signal.aborted) return false;
    const { offlineIndex, onFinished } = this.#deps;
    const continues = this.#isRequested && offlineIndex.beginNext();
    this.#isRequested = false;
    offlineIndex.endScan();
    if (continues) offlineIndex.beginScan();
    onFinished(); // a session that is still waiting requests its scan
    return continues || this.#isRequested;
  }

  #finish(): void {
    this.#deps.offlineIndex.endScan();
    this.#deps.onFinished();
  }

  async #scanAll(): Promise<void> {
    const { clock, offlineIndex, shards, logger } = this.#deps;
    for (let shard = 0; shard < shards.ids.length && !this.#ended.signal.aborted; ) {
      const isAwaited = offlineIndex.beginScan();
      try {
        const part = offlineIndex.unscanned(shard);
        if (part !== undefined) await this.#scanShard(shard, part, isAwaited);
        else shard++;
      } catch (error) {
        logger.warn({ error: errorMessage(error) }, 'the backlog scan failed; retrying');
        this.#finish();
        await pause(clock, RETRY_MS, this.#closing.signal);
        if (this.#closing.signal.aborted) this.#ended.abort();
      }
    }
  }

  /** Lets a running scan finish without pauses, within a bound. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#closing.abort();
    this.#deps.offlineIndex.expediteScan();
    if (this.#running !== undefined) await waitAtMost(this.#deps.clock, CLOSE_MS_MAX, this.#running);
    this.#ended.abort();
  }

  async #scanShard(shard: number, { from, to }: OffsetRange, isAwaited: AbortSignal): Promise<void> {
    assert(from < to, 'a scanned range must not be empty');
    const { reader } = this.#deps;
    const found: Found = new Map();
    for (let at = from; at < to; ) {
      const before = reader.bytesRead;
      const page = await reader.read(shard, { from: at, ...PAGE, consumer: 'search' });
      this.#record(page.records.between(at, to), found);
      at = page.next;
      await this.#pause(reader.bytesRead - before, isAwaited);
      if (this.#ended.signal.aborted) return;
    }
    this.#deps.offlineIndex.scanned(shard, to, found);
  }

  async #pause(bytesRead: number, isAwaited: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    if (isAwaited.aborted || this.#closing.signal.aborted)
      await new Promise<void>((resolve) => clock.setImmediate(resolve));
    else await pause(clock, Math.max(PAUSE.msMin, Math.floor(bytesRead / PAUSE.bytesPerMs)), isAwaited);
  }

  #record(messages: Iterable<ReadMessage>, found: Found): void {
    const byTopic = new Map<string, readonly OffsetRanges[]>();
    for (const { offset, message } of messages) {
      if (message.qos === 0) continue;
      const { topicName } = message;
      const lists = byTopic.get(topicName) ?? this.#filtersOf(topicName).map((places) => openIn(found, places));
      byTopic.set(topicName, lists);
      for (const ranges of lists) ranges.add(offset);
    }
  }

  /** Bypasses the match cache, from which the topics of a backlog would evict those in use. */
  #filtersOf(topicName: string): FilterOffsets[] {
    const { index, shareDispatcher } = this.#deps;
    const filters = index.filtersOf(topicName).flatMap((subscribers) => queuedOffsetsOf(subscribers) ?? []);
    const shared = shareDispatcher.isCoordinator ? index.sharedFiltersOf(topicName) : [];
    return [...filters, ...shared.flatMap(({ filter }) => shareDispatcher.offsetsOf(filter) ?? [])];
  }
}

function openIn(found: Found, places: FilterOffsets): OffsetRanges {
  let ranges = found.get(places);
  if (ranges === undefined) {
    ranges = new OffsetRanges();
    found.set(places, ranges);
  }
  return ranges;
}
