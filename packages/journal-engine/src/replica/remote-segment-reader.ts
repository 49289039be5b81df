// Reads closed segments from other disks when the local replica is missing or corrupt.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { StorageError } from '@robustmq/storage-adapter';
import { readHeader } from '../batch/batch-format.js';
import { splitBatches } from '../batch/split-batches.js';
import { JournalError } from '../model/errors.js';
import type { Replica } from '../model/meta-records.js';
import type { ReadStart, ReplicaReply } from '../model/replica-transport.js';
import type { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import type { Segment } from '../segment/segment.js';
import type { ReplicaClient } from './replica-client.js';

type Refusal = 'damaged' | 'absent';

/**
 * After this fraction of the timeout, the request is also sent to the next holder. The delay is long enough that most
 * batches are transferred only once.
 */
const HEDGE_FRACTION = 0.1;
/** Maximum response size, unless a single batch is larger. A larger one would often be requested twice. */
const READ_BYTES_MAX = 1024 * 1024;

export class RemoteSegmentReader {
  readonly #access: ReplicaClient;
  readonly #registry: JournalMetadataStore;
  readonly #clock: Clock;

  constructor(access: ReplicaClient, registry: JournalMetadataStore, clock: Clock) {
    this.#access = access;
    this.#registry = registry;
    this.#clock = clock;
  }

  /**
   * Returns at least one verified batch, or none at the end of the segment. Throws StorageError FAILED if the data is
   * corrupt on every holder. Throws UNAVAILABLE if an unreachable holder may still have the data.
   */
  async read(segment: Segment, from: ReadStart, maxBytes: number): Promise<readonly Buffer[]> {
    const batches = await this.#query(segment, from, maxBytes);
    if (typeof batches === 'object') return batches;
    await this.refresh(segment); // the replicas may have moved
    // Retry with a longer timeout, because the next batch may be as large as the segment.
    const again = await this.#query(segment, from, maxBytes, segment.bytes);
    if (typeof again === 'object') return again;
    throw again === 'damaged' ? lost(segment, from) : unavailable(segment);
  }

  /** Returns the replicas to query for a segment. Excludes this node if the segment is read from a local file. */
  holdersOf({ isLocal }: Segment, replicas: readonly Replica[]): readonly Replica[] {
    return isLocal ? replicas.filter(({ node }) => node !== this.#access.node) : replicas;
  }

  /** Reloads a segment's holders from the metadata. */
  async refresh(segment: Segment): Promise<void> {
    try {
      const found = (await this.#registry.segmentsOf(segment.shardUid)).find(
        ({ record }) => record.epoch === segment.epoch,
      );
      if (found) segment.noteHolders(this.holdersOf(segment, found.record.replicas));
    } catch {
      // The metadata service is unavailable, so keep the known holders.
    }
  }

  /**
   * Queries the holders in order, moving on after a rejection or a short delay. The first successful response wins,
   * even from a slow holder. `bytes` is the expected response size, which extends the timeout.
   */
  async #query(segment: Segment, from: ReadStart, maxBytes: number, bytes = 0): Promise<readonly Buffer[] | Refusal> {
    const { holders, shardUid, epoch, generation } = segment;
    const request = {
      kind: 'read',
      shardUid,
      epoch,
      generation,
      from,
      maxBytes: Math.min(maxBytes, READ_BYTES_MAX),
    } as const;
    const hedgeMs = this.#access.timeoutMs(bytes) * HEDGE_FRACTION;
    const refusals: Refusal[] = [];
    let asked = 0;
    let hedgeTimer: Timer | undefined;
    return await new Promise((resolve, reject) => {
      const stopHedging = () => {
        asked = holders.length;
        hedgeTimer?.cancel();
      };
      const end = (outcome: readonly Buffer[] | Refusal) => {
        stopHedging();
        resolve(outcome);
      };
      const next = () => {
        hedgeTimer?.cancel();
        const holder = holders[asked];
        if (!holder) return;
        asked++;
        hedgeTimer = this.#clock.setTimer(hedgeMs, next);
        this.#access
          .request(holder, request, bytes)
          .then((answer) => {
            const outcome = outcomeOf(answer, segment);
            if (typeof outcome === 'object') {
              segment.preferHolder(holder); // try this holder first next time
              return end(outcome);
            }
            refusals.push(outcome);
            assert(refusals.length <= holders.length, 'a holder is queried once');
            if (refusals.length < holders.length) next();
            else end(refusals.every((refusal) => refusal === 'damaged') ? 'damaged' : 'absent');
          })
          .catch((error: unknown) => {
            stopHedging();
            reject(error);
          });
      };
      if (holders.length === 0) end('absent');
      else next();
    });
  }
}

/** Extracts the segment's batches from a response. */
function outcomeOf(answer: ReplicaReply | undefined, { bytes }: Segment): readonly Buffer[] | Refusal {
  if (answer?.kind === 'batches') {
    const batches = splitBatches(answer.batches);
    // A holder that missed the close may have batches beyond the segment's end, which belong to no segment.
    if (batches) return batches.filter((batch) => (readHeader(batch)?.position ?? 0) < bytes);
  }
  if (answer?.kind === 'not-yet' && answer.bytes >= bytes) return [];
  return answer?.kind === 'corrupt' ? 'damaged' : 'absent';
}

function unavailable({ fileName }: Segment): StorageError {
  return new StorageError(
    'UNAVAILABLE',
    `no reachable disk has ${fileName} intact; retry when all its replicas are back`,
  );
}

function lost({ fileName }: Segment, from: ReadStart): StorageError {
  const place = 'offset' in from ? `offset ${from.offset} in ${fileName}` : fileName;
  const message = `${place} is corrupt on every replica; restore the file on one of them`;
  // Let the reader resume at the next offset, because later records may be intact on some replica.
  const resumeOffset = 'offset' in from ? from.offset + 1 : undefined;
  return new StorageError('FAILED', message, { cause: new JournalError('CORRUPT', message), resumeOffset });
}
