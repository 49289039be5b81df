// Serves reads of this disk's replicas to other nodes, for recovery, repair and remote reads.
//
// Invariants:
//   - Only complete batches with valid checksums are returned.
//   - A read beyond the replica's durable end returns `not-yet`, never an empty result.

import { assert } from '@robustmq/stdx/assert';
import type { ReplicaReply, ReplicaRequest } from '../model/replica-transport.js';
import type { IndexCache } from '../segment/index-cache.js';
import type { Segment } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import { scanDurable } from '../segment/segment-scan.js';
import type { ReplicaStore } from './replica-store.js';

/** Maximum response size, unless a single batch is larger. */
export const ANSWER_BYTES_MAX = 8 * 1024 * 1024;

export interface ReplicaReaderDeps {
  readonly store: ReplicaStore;
  readonly files: SegmentFiles;
  readonly indexes: IndexCache;
  /** Writes all durable batches to the segment files. */
  readonly flush: () => Promise<void>;
  /** Called when a segment file is found to be corrupt. */
  readonly damaged: (segment: Segment) => void;
}

type ReadRequest = Extract<ReplicaRequest, { kind: 'read' }>;

export class ReplicaReader {
  readonly #deps: ReplicaReaderDeps;

  constructor(deps: ReplicaReaderDeps) {
    this.#deps = deps;
  }

  async read(request: ReadRequest): Promise<ReplicaReply> {
    const replica = this.#deps.store.find(request);
    if (!replica) return { kind: 'unknown' };
    const { segment } = replica;
    const { bytes } = segment;
    if (segment.writtenBytes < bytes) await this.#deps.flush();
    const batches: Buffer[] = [];
    let size = 0;
    let at = -1;
    const from = await this.#startOf(segment, request);
    if (from >= bytes) return { kind: 'not-yet', bytes };
    for await (const step of scanDurable(this.#deps.files, segment, { from })) {
      if (step.kind === 'damage') {
        this.#deps.damaged(segment);
        return batches.length > 0 ? answerOf(batches, at, bytes) : { kind: 'corrupt' };
      }
      if (at < 0 && isBefore(step.header, request)) continue;
      if (at >= 0 && size + step.batch.length > Math.min(request.maxBytes, ANSWER_BYTES_MAX)) break;
      if (at < 0) at = step.position;
      batches.push(step.batch);
      size += step.batch.length;
    }
    return at < 0 ? { kind: 'not-yet', bytes } : answerOf(batches, at, bytes);
  }

  async #startOf(segment: Segment, { from }: ReadRequest): Promise<number> {
    if ('position' in from) return from.position;
    const index = await this.#deps.indexes.of(segment);
    if ('offset' in from) return index.positionOf(from.offset);
    const offset = index.offsetBefore(from.timestampMs);
    return offset === undefined ? 0 : index.positionOf(offset);
  }
}

function isBefore(
  header: { readonly baseOffset: number; readonly offsetSpan: number; readonly timestampMs: number },
  { from }: ReadRequest,
): boolean {
  if ('position' in from) return false;
  if ('offset' in from) return header.baseOffset + header.offsetSpan <= from.offset;
  return header.offsetSpan === 0 || header.timestampMs < from.timestampMs;
}

function answerOf(list: readonly Buffer[], position: number, bytes: number): ReplicaReply {
  assert(position >= 0 && list.length > 0, 'a response contains at least one batch');
  const [only] = list;
  const batches = list.length === 1 && only ? only : Buffer.concat(list);
  return { kind: 'batches', batches, position, bytes };
}
