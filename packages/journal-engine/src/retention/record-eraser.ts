// Erases records by rewriting their segments. The old files get tombstones, and their deletion also replaces the WAL
// (disk/segment-flusher.ts), on each node as soon as it runs.
//
// Invariants:
//   - erase() resolves only if the metadata lists no segment with a requested record. Nothing is skipped.
//   - A file may hold payloads that no read returns, so its segment is rewritten even without a requested record:
//       - if it begins below the log start;
//       - if it was never rewritten, because a replica may have batches beyond the end of the segment;
//       - if a merge of it has failed, because that output is deleted only once a later generation is listed.
//   - An erased record keeps its offset and timestamp. A gap could move the log start past a reader.

import type { Clock } from '@robustmq/stdx/clock';
import { BulkPacer } from '@robustmq/stdx/internal/bulk-pacer';
import { pause } from '@robustmq/stdx/pause';
import { StorageError } from '@robustmq/storage-adapter';
import { assertErasable, countReclaimable, type EraseRequest } from '@robustmq/storage-adapter/internal';
import type { NodeDiskSet } from '../disk/node-disk-set.js';
import type { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import { countPerTransaction } from '../registry/transaction-builders.js';
import type { Segment } from '../segment/segment.js';
import type { ShardHandle } from '../shard/open-shard-handles.js';
import type { SegmentRoller } from '../shard/segment-roller.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { Compactor } from './compactor.js';
import { spaceToRewrite } from './erasure-check.js';
import type { MergeInput } from './segment-merger.js';
import type { ShardTrimmer } from './shard-trimmer.js';

interface RecordEraserDeps {
  readonly clock: Clock;
  readonly disks: NodeDiskSet;
  readonly registry: JournalMetadataStore;
  readonly roller: SegmentRoller;
  readonly trimmer: ShardTrimmer;
  readonly compactor: Compactor;
  readonly spareBytesOf: (handle: ShardHandle) => number;
}

/** The wait for segments to be closed in the metadata. */
const CLOSE_WAIT = { attempts: 250, pauseMs: 20 } as const;

export class RecordEraser {
  readonly #deps: RecordEraserDeps;

  constructor(deps: RecordEraserDeps) {
    this.#deps = deps;
  }

  /** Throws StorageError or JournalError. A repeated call continues with the remaining segments. */
  async erase(handle: ShardHandle, request: EraseRequest): Promise<void> {
    const { log } = handle;
    assertErasable(request, log.config.cleanup, log.committedEnd);
    await this.#deps.compactor.inTurn(log, () =>
      log.config.cleanup === 'compact' ? this.#dropReplaced(handle, request) : this.#replace(handle, request),
    );
  }

  async #replace(handle: ShardHandle, request: EraseRequest): Promise<void> {
    const { log } = handle;
    const { from, to, standIn: payload } = request;
    const isUnneeded = (offset: number) => offset < log.logStart;
    const standIn = {
      payload,
      replaces: (offset: number) => isUnneeded(offset) || countReclaimable(request, offset) > 0,
    };
    const holdsErased = (base: number, end: number) => isUnneeded(base) || countReclaimable(request, base, end) > 0;
    const { baseOffset } = log.active;
    await this.#closeBelow(handle, holdsErased(baseOffset, to) ? to : Math.min(baseOffset, to));
    const hasLeftovers = await this.#leftoversOf(log);
    for (const segment of closedSegments(log)) {
      const { baseOffset: base, endOffset: end, bytes } = segment;
      if (bytes === 0 || base >= to || end <= from || !(holdsErased(base, end) || hasLeftovers(segment))) continue;
      await this.#rewrite(handle, { segments: [segment], expiredBeforeMs: 0, isUnneeded, standIn });
    }
  }

  /** Merges all segments by key. If one transaction cannot hold them, each round starts with the previous result. */
  async #dropReplaced(handle: ShardHandle, { standIn: payload }: EraseRequest): Promise<void> {
    const { log, registration } = handle;
    const end = log.committedEnd;
    await this.#closeBelow(handle, end);
    const hasLeftovers = await this.#leftoversOf(log);
    const standIn = { payload, replaces: (offset: number) => offset < log.logStart };
    const remaining = () => closedSegments(log).filter(({ baseOffset }) => baseOffset < end);
    const [first, second] = remaining();
    if (!first || !(second || hasLeftovers(first) || first.baseOffset < log.logStart)) return;
    do {
      const { replication = 1 } = registration.current.record;
      const all = remaining();
      const count = countPerTransaction(all.map(({ holders }) => Math.max(replication, holders.length + 1)));
      await this.#rewrite(handle, { segments: all.slice(0, count), expiredBeforeMs: 0, standIn });
    } while (remaining().length > 1);
  }

  /** Closes the segments that begin below the offset, and deletes those that the log start has passed. */
  async #closeBelow(handle: ShardHandle, offset: number): Promise<void> {
    const { log } = handle;
    const { roller, clock, compactor, disks, trimmer } = this.#deps;
    const isOpen = () => log.segments.some(({ baseOffset, state }) => baseOffset < offset && state !== 'closed');
    for (let left = CLOSE_WAIT.attempts; isOpen(); left--) {
      if (left <= 0 || compactor.isStopped || log.isFenced)
        throw new StorageError('UNAVAILABLE', `the open segment of shard ${log.id} cannot be closed yet; retry`);
      if (log.active.baseOffset < offset) await roller.prepare(log);
      if (log.active.baseOffset < offset) log.roll();
      if (isOpen()) await pause(clock, CLOSE_WAIT.pauseMs);
    }
    await disks.flush();
    await trimmer.removeTrimmed(handle);
  }

  /** Returns a test for whether some file of a segment may hold more than the segment's records. */
  async #leftoversOf({ uid }: ShardLog): Promise<(segment: Segment) => boolean> {
    const records = (await this.#deps.registry.segmentsOf(uid)).map(({ record }) => record);
    const clean = records.filter(({ generation, begun = generation }) => generation > 0 && begun === generation);
    const epochs = new Set(clean.map(({ epoch }) => epoch));
    return ({ epoch }) => !epochs.has(epoch);
  }

  /** Compactor.merge() returns silently if it has changed nothing, so the result is verified here. */
  async #rewrite(handle: ShardHandle, input: MergeInput): Promise<void> {
    const { log } = handle;
    const { clock, compactor, disks, spareBytesOf } = this.#deps;
    const { segments } = input;
    const remains = () => segments.some((segment) => log.segments.includes(segment));
    if (!remains()) return; // trimmed meanwhile
    if (spaceToRewrite(segments) > spareBytesOf(handle))
      throw new StorageError('DISK_FULL', `too little space is free to rewrite a segment of shard ${log.id}`);
    if (!segments.every((segment) => disks.isDoneWith(segment))) await disks.flush();
    try {
      if (segments.every((segment) => compactor.canMerge(segment)))
        await compactor.merge(handle, { ...input, pacer: new BulkPacer(clock) });
    } catch (error) {
      if (remains()) throw error;
    }
    if (remains())
      throw new StorageError(
        'UNAVAILABLE',
        `a segment of shard ${log.id} is unreadable, or its replicas have changed; retry`,
      );
  }
}

const closedSegments = ({ segments }: ShardLog): Segment[] =>
  segments.filter(({ state, isEmpty }) => state === 'closed' && !isEmpty);
