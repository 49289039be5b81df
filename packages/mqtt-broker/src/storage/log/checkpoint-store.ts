// Stores checkpoints of the offline index, and verifies that a checkpoint describes the current log.
//
//   mqtt/<tenant>/cache/offline-index           a standalone broker
//   mqtt/<tenant>/cache/offline-index/<epoch>   a broker instance of a cluster
//
// A checkpoint is a header record followed by the body in chunks. The first byte of a record is its type:
//
//   1   header, in JSON: the size and CRC-32 of the body, and a ShardEnd for each message shard
//   2   the next chunk of the body (index-checkpoint.ts)
//
// The last complete checkpoint applies. The shards are a cache, and may be deleted at any time.

import { crc32 } from '@robustmq/stdx/crc32';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';

export interface StoredCheckpoint {
  /** By message shard, the offset below which the checkpoint applies. */
  readonly ends: readonly number[];
  readonly body: Buffer;
}

interface ShardEnd {
  readonly id: ShardId;
  readonly end: number;
  /**
   * Identifies the record before `end`. If the log was rolled back and its offsets were reused, the value no longer
   * matches the log.
   */
  readonly last: string | undefined;
}

interface Header {
  readonly bytes: number;
  readonly crc: number;
  readonly shards: readonly ShardEnd[];
}

const HEADER = 1;
const CHUNK = 2;
const CHUNK_BYTES = 1024 * 1024;
/** Older checkpoints are trimmed after this many bytes, because a trim costs a metadata write. */
const TRIM_BYTES = 1024 * 1024;
const PAGE = { maxRecords: 4096, maxBytes: 4 * 1024 * 1024 } as const;

/** Epoch 0 is the standalone broker. All methods reject with StorageError. */
export class CheckpointStore {
  readonly #storage: ShardStorage;
  readonly #prefix: string;
  readonly #messageShards: readonly ShardId[];
  /** The shard of this broker, once a write has succeeded. */
  #own: ShardId | undefined;
  #untrimmedBytes = 0;
  /** Whether the last write may have left a partial checkpoint. */
  #hasFailed = false;

  constructor(storage: ShardStorage, tenant: string, messageShards: readonly ShardId[]) {
    this.#storage = storage;
    this.#prefix = `mqtt/${tenant}/cache/offline-index`;
    this.#messageShards = messageShards;
  }

  /** Returns the epochs of the broker instances that have a checkpoint shard. */
  async epochs(): Promise<number[]> {
    const ids = await this.#storage.listShards(this.#prefix);
    return ids.map((id) => Number(id.slice(this.#prefix.length + 1)));
  }

  async remove(epoch: number): Promise<void> {
    await this.#storage.deleteShard(this.#idOf(epoch), { keepOffsets: true }).catch((error: unknown) => {
      // A peer may have deleted it first.
      if (!(error instanceof StorageError) || error.code !== 'SHARD_NOT_FOUND') throw error;
    });
  }

  async write(epoch: number, { ends, body }: StoredCheckpoint): Promise<void> {
    const storage = this.#storage;
    const shards = await Promise.all(
      this.#messageShards.map(async (id, shard) => {
        const end = ends[shard] ?? 0;
        return { id, end, last: await this.#identify(id, end) };
      }),
    );
    const header: Header = { bytes: body.length, crc: crc32(body), shards };
    const known = this.#own;
    this.#own = undefined; // a failure may mean that the shard was deleted
    const id = known ?? (await storage.createShard(this.#idOf(epoch), { cleanup: 'keep' }));
    // Remove the partial checkpoint that a failed write may have left. A trim always starts at the beginning of the
    // shard, so the last complete checkpoint is removed too.
    if (this.#hasFailed) await storage.trim(id, (await storage.describeShard(id)).end);
    this.#hasFailed = true;
    const head = record(HEADER, Buffer.from(JSON.stringify(header)));
    const chunkAt = (at: number) => record(CHUNK, body.subarray(at, at + CHUNK_BYTES));
    const { firstOffset } = await storage.append(id, [head, chunkAt(0)]);
    for (let at = CHUNK_BYTES; at < body.length; at += CHUNK_BYTES) await storage.append(id, [chunkAt(at)]);
    this.#hasFailed = false;
    this.#untrimmedBytes += head.payload.length + body.length;
    if (known === undefined || this.#untrimmedBytes >= TRIM_BYTES) {
      await storage.trim(id, firstOffset);
      this.#untrimmedBytes = 0;
    }
    this.#own = id;
  }

  /**
   * Returns the last complete checkpoint. If a message shard no longer has the content that the checkpoint described,
   * the checkpoint's end offset for that shard is 0.
   */
  async read(epoch: number): Promise<StoredCheckpoint | undefined> {
    const found = await this.#readLast(this.#idOf(epoch));
    if (found === undefined || crc32(found.body) !== found.header.crc) return undefined;
    const ends = this.#messageShards.map(async (id, shard) => {
      const stored = found.header.shards[shard];
      if (stored?.id !== id || stored.last === undefined) return 0;
      return stored.last === (await this.#identify(id, stored.end)) ? stored.end : 0;
    });
    return { ends: await Promise.all(ends), body: found.body };
  }

  async #readLast(id: ShardId): Promise<{ readonly header: Header; readonly body: Buffer } | undefined> {
    const { logStart, end } = await this.#storage.describeShard(id);
    let last: { readonly header: Header; readonly chunks: Buffer[]; bytes: number } | undefined;
    let complete: typeof last;
    for (let from = logStart; from < end; ) {
      const { records, next } = await this.#storage.read(id, { from, ...PAGE });
      for (const { payload } of records) {
        if (payload[0] === HEADER) last = { header: JSON.parse(payload.toString('utf8', 1)), chunks: [], bytes: 0 };
        else if (payload[0] === CHUNK && last !== undefined) {
          last.chunks.push(payload.subarray(1));
          last.bytes += payload.length - 1;
          if (last.bytes === last.header.bytes) {
            complete = last;
            last = undefined;
          }
        }
      }
      from = next;
    }
    return complete && { header: complete.header, body: Buffer.concat(complete.chunks) };
  }

  /** Returns the append time and checksum of the record before `end`, or undefined if there is no such record. */
  async #identify(id: ShardId, end: number): Promise<string | undefined> {
    if (end === 0) return undefined;
    try {
      const from = (end - 1) as Offset; // below a log end offset
      const [last] = (await this.#storage.read(id, { from, maxRecords: 1, maxBytes: 1 })).records;
      return last?.offset === from ? `${last.timestampMs}/${crc32(last.payload)}` : undefined;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      if (error.code === 'OFFSET_OUT_OF_RANGE' || error.resumeOffset !== undefined) return undefined; // trimmed or lost
      throw error;
    }
  }

  #idOf(epoch: number): ShardId {
    return (epoch === 0 ? this.#prefix : `${this.#prefix}/${epoch}`) as ShardId; // the tenant is a valid name
  }
}

function record(type: number, bytes: Buffer): { readonly payload: Buffer } {
  return { payload: Buffer.concat([Buffer.of(type), bytes]) };
}
