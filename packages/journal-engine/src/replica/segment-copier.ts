// Copies closed segments to this disk and verifies local replicas.
//
// Invariants:
//   - Only closed segments are copied, because they are immutable.
//   - A copy is valid once it is synced and its size, end offset and digest match the record.
//   - Once this disk has confirmed a replica, another node may list that replica in the metadata. The replica is not
//     deleted while that is still possible.
//   - Copied data bypasses the WAL, because nothing depends on it until it is valid.
//   - The new file replaces an existing file only once it is complete, because even a corrupt replica may hold data
//     that the other replicas lack. A failed attempt leaves no file.
//   - A disk that rejects appends also rejects copies, because its reserve is for acknowledged data. Compacted segments
//     are exempt, because they replace larger files.
//   - The intact ranges of corrupt replicas, including the local one, can be combined into a complete file. The digest
//     verifies the result.
//   - A chunk takes a few round trips: enough to use a distant link, and too little to delay others on a narrow one.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { SendWindow } from '@robustmq/stdx/internal/send-window';
import { readHeader } from '../batch/batch-format.js';
import type { StoredProducers } from '../batch/producer-table.js';
import { splitBatches } from '../batch/split-batches.js';
import type { DiskState } from '../model/disk-state.js';
import { JournalError } from '../model/errors.js';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import { isSameDisk } from '../model/replica-placement.js';
import type { ReplicaReply, ReplicaRequest, ReplicaTransport } from '../model/replica-transport.js';
import { timeoutFor } from '../model/size-scaled-timeout.js';
import type { IndexCache } from '../segment/index-cache.js';
import { type Segment, type SegmentName, segmentFileName, tempFileName } from '../segment/segment.js';
import type { DirectoryFiles } from '../segment/segment-file-handles.js';
import type { SegmentBytes } from '../segment/segment-scan.js';
import { verifySegment } from '../segment/verify-segment.js';
import { LocalReplica, type LocalReplicaOptions } from './local-replica.js';
import { closeReplica, type ReplicaStore } from './replica-store.js';
import { ANSWER_BYTES_MAX, type ReplicaReader } from './serve-replica-reads.js';

export interface SegmentCopierDeps extends LocalReplicaOptions {
  readonly clock: Clock;
  /** This disk. */
  readonly replica: Replica;
  readonly state: DiskState;
  readonly reader: ReplicaReader;
  readonly store: ReplicaStore;
  readonly files: DirectoryFiles;
  readonly indexes: IndexCache;
  readonly transport: ReplicaTransport;
  readonly flush: () => Promise<void>;
  readonly requestTimeoutMs: number;
}

interface Fetch {
  readonly shardUid: number;
  readonly record: SegmentRecord;
  /** The disks that have the segment, in the order to try them. */
  readonly sources: readonly Replica[];
}

export class SegmentCopier {
  readonly #deps: SegmentCopierDeps;
  readonly #running = new Map<string, Promise<ReplicaReply>>();
  /**
   * The files that this node has confirmed as complete. The requesting node may still list them in the metadata. Each
   * confirmation has its own symbol.
   */
  readonly #confirmed = new Map<string, symbol>();
  readonly #removing = new Set<string>();
  /** By source node. */
  readonly #windows = new Map<number, SendWindow>();
  copiedBytes = 0;

  constructor(deps: SegmentCopierDeps) {
    this.#deps = deps;
  }

  /** The segment files currently being copied. */
  get underWay(): readonly string[] {
    return [...this.#running.keys()];
  }

  /** Copies a segment to this disk, or joins the copy in progress. */
  fetch(request: Fetch): Promise<ReplicaReply> {
    const { shardUid, record } = request;
    const name = segmentFileName({ ...record, shardUid });
    if (this.#removing.has(name)) return Promise.resolve({ kind: 'failed', reason: 'the replica is being deleted' });
    const running = this.#running.get(name) ?? this.#fetch(request).finally(() => this.#running.delete(name));
    this.#running.set(name, running);
    return running;
  }

  /** Revokes the confirmation of a replica that no node can list in the metadata any more. */
  takeBack(name: SegmentName): void {
    this.#confirmed.delete(segmentFileName(name));
  }

  /**
   * Calls `revoke`, which invalidates the confirmations in the metadata, and then drops the confirmations of these
   * replicas. Confirmations made while `revoke` runs stay valid.
   */
  async takeBackAll(names: readonly SegmentName[], revoke: () => Promise<void>): Promise<void> {
    const files = new Set(names.map(segmentFileName));
    const confirmations = [...this.#confirmed].filter(([file]) => files.has(file));
    if (confirmations.length === 0) return;
    await revoke();
    for (const [file, confirmation] of confirmations)
      if (this.#confirmed.get(file) === confirmation) this.#confirmed.delete(file);
  }

  /** Returns whether a replica is being copied or has a valid confirmation. */
  keeps(name: SegmentName): boolean {
    const key = segmentFileName(name);
    return this.#running.has(key) || this.#confirmed.has(key);
  }

  /**
   * Runs `removal` and returns true. Skips the removal if the replica is being copied or is confirmed, because the
   * metadata may soon list it.
   */
  async remove(name: SegmentName, removal: () => Promise<void>): Promise<boolean> {
    const key = segmentFileName(name);
    if (this.keeps(name) || this.#removing.has(key)) return false;
    this.#removing.add(key);
    try {
      await removal();
      return true;
    } finally {
      this.#removing.delete(key);
    }
  }

  /** Verifies a local replica by reading all of it. */
  async verify({ shardUid, record }: Omit<Fetch, 'sources'>): Promise<ReplicaReply> {
    const replica = this.#deps.store.find({ ...record, shardUid });
    if (!replica) return { kind: 'unknown' };
    const { segment } = replica;
    if (segment.bytes < (record.bytes ?? 0)) return { kind: 'not-yet', bytes: segment.bytes };
    if (segment.writtenBytes < (record.bytes ?? 0)) await this.#deps.flush();
    return (await verifySegment(this.#deps.files, segment, record)) ? { kind: 'done' } : { kind: 'corrupt' };
  }

  async #fetch({ shardUid, record, sources }: Fetch): Promise<ReplicaReply> {
    const { store, files, flush } = this.#deps;
    const known = store.find({ ...record, shardUid });
    await flush();
    const isHeld = known?.isClosed && !known.isCorrupt && (await verifySegment(files, known.segment, record));
    if (!isHeld) {
      const copy = LocalReplica.empty({ ...record, shardUid }, record.base, this.#deps);
      try {
        await this.#copy(copy, record, sources);
      } catch (error) {
        // If this removal fails, the next startup deletes the temporary file.
        await files.remove([tempFileName(copy.segment.fileName)]).catch(() => {});
        if (error instanceof JournalError && error.code === 'CORRUPT') return { kind: 'corrupt' };
        return { kind: 'failed', reason: errorMessage(error) };
      }
      assert(copy.segment.bytes === record.bytes, 'a complete copy has the size of its segment');
      this.#replace(known, copy, record);
    }
    this.#confirmed.set(segmentFileName({ ...record, shardUid }), Symbol('word'));
    return { kind: 'done' };
  }

  /**
   * Copies the segment to a temporary file and renames it when complete. Throws JournalError CORRUPT if the data is
   * corrupt.
   */
  async #copy({ segment, producers }: LocalReplica, record: SegmentRecord, sources: readonly Replica[]): Promise<void> {
    const { files, state } = this.#deps;
    const draft = tempFileName(segment.fileName);
    await files.truncate(draft, 0);
    const asked = [...sources];
    while (segment.bytes < (record.bytes ?? 0)) {
      const refusal = segment.generation === 0 ? state.refusal() : undefined;
      if (refusal) throw refusal;
      const run = await this.#read(segment, asked, (record.bytes ?? 0) - segment.bytes);
      const batches = splitBatches(run)?.filter((batch) => (readHeader(batch)?.position ?? 0) < (record.bytes ?? 0));
      if (!batches?.length)
        throw new JournalError('UNAVAILABLE', `a chunk of ${segment.fileName} was corrupted in transit`);
      await files.write(draft, batches, segment.bytes);
      for (const batch of batches) extend(segment, producers, batch);
      this.copiedBytes += run.length;
    }
    const drafted: SegmentBytes = { read: (_name, into, position) => files.read(draft, into, position) };
    await files.syncAll();
    if (!(await verifySegment(drafted, segment, record)))
      throw new JournalError('CORRUPT', `the copy of ${segment.fileName} is corrupt`);
    await files.move(draft, segment.fileName);
    await files.syncAll();
  }

  #replace(known: LocalReplica | undefined, copy: LocalReplica, record: SegmentRecord): void {
    if (known) this.#deps.indexes.forget(known.segment);
    if (known?.isClosed) {
      known.segment.clearCorruptRanges(); // existing readers keep using the repaired segment
      return;
    }
    known?.segment.discard();
    const { segment, producers } = copy;
    segment.noteWritten(segment.bytes);
    const replica = new LocalReplica(segment, producers, known?.fencedEpoch);
    closeReplica(replica, record);
    this.#deps.store.add(replica);
  }

  /** Reads the next chunk. Moves the source that had it to the front of `sources`. */
  async #read(
    { shardUid, epoch, generation, bytes, fileName }: Segment,
    sources: Replica[],
    missingBytes: number,
  ): Promise<Buffer> {
    const from = { position: bytes };
    const request = { kind: 'read', shardUid, epoch, generation, from } as const;
    const refusals: string[] = [];
    let isDamaged = true;
    for (const source of sources) {
      const answer = await this.#ask(source, request, missingBytes).catch(errorMessage);
      if (typeof answer === 'object' && answer.kind === 'batches' && answer.position === bytes) {
        sources.sort((a, b) => Number(b === source) - Number(a === source));
        return answer.batches;
      }
      isDamaged &&= typeof answer === 'object' && answer.kind === 'corrupt';
      refusals.push(`node ${source.node}: ${typeof answer === 'object' ? answer.kind : answer}`);
    }
    const code = isDamaged ? 'CORRUPT' : 'UNAVAILABLE'; // a source that did not respond may have it
    throw new JournalError(code, `no replica has ${fileName} from byte ${bytes} (${refusals.join(', ')})`);
  }

  async #ask(
    source: Replica,
    wanted: Omit<Extract<ReplicaRequest, { kind: 'read' }>, 'maxBytes'>,
    missingBytes: number,
  ): Promise<ReplicaReply> {
    const { clock, replica, reader, transport, requestTimeoutMs } = this.#deps;
    const window = this.#windows.get(source.node) ?? new SendWindow();
    this.#windows.set(source.node, window);
    const request = { ...wanted, maxBytes: Math.min(window.bulkBytes, ANSWER_BYTES_MAX) };
    if (isSameDisk(source, replica)) return await reader.read(request);
    // Size the timeout for all missing bytes, because they may be a single large batch.
    const timeoutMs = timeoutFor(requestTimeoutMs, missingBytes);
    const askedMs = clock.now();
    const answer = await transport.call(source, request, { timeoutMs });
    if (answer.kind === 'batches') window.onConfirmed(answer.batches.length, clock.now() - askedMs);
    return answer;
  }
}

function extend(segment: Segment, producers: StoredProducers, batch: Buffer): void {
  const header = readHeader(batch);
  const isNext = header?.position === segment.bytes && header.baseOffset >= segment.endOffset;
  if (!isNext || header.shardUid !== segment.shardUid || header.epoch !== segment.epoch)
    throw new JournalError('CORRUPT', `a batch of ${segment.fileName} is out of sequence`);
  producers.take(header, batch);
  segment.extend(header, batch);
}
