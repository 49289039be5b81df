// Reads stored messages for operators. It bypasses CachedPageReader, which would evict the pages of lagging consumers
// and report a deleted range as a consumer's loss.

import { at } from '@robustmq/stdx/at';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import {
  type Offset,
  type ShardId,
  type ShardStorage,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import { isErased, type Message } from '../../protocol/message.js';
import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { StoredAt } from './message-position.js';
import { StoredMessage } from './stored-message.js';

export const READ_RECORDS_MAX = 256;
const READ_BYTES_MAX = 256 * KiB;
/** A page ends with the message that reaches this size. */
const PAGE_BYTES = 256 * KiB;
/** A page ends after this much work, even if it is empty. That is within the timeout of a query between nodes. */
const SCAN = { ms: 400, reads: 256 } as const;

export interface LogInspectionDeps {
  readonly clock: Clock;
  readonly storage: ShardStorage;
  readonly ids: readonly ShardId[];
}

export interface PageLimits {
  /** The maximum number of messages. */
  readonly limit: number;
  /** Longer payloads are truncated. */
  readonly payloadBytesMax: number;
}

export interface InspectedMessage extends Message {
  /** The size of the complete payload. */
  readonly payloadBytes: number;
}

interface InspectedRecord {
  readonly offset: number;
  /** The size of the record, with topic and properties. */
  readonly bytes: number;
  /** Undefined if the record is corrupt. */
  readonly message: OutgoingMessage | undefined;
}

export interface RecordPage {
  readonly records: readonly InspectedRecord[];
  readonly next: number;
  /** Set if no replica has the records before `next`. */
  readonly isLost?: true;
  /** Set if the log starts at `next`. */
  readonly isDeleted?: true;
}

/** Skips records that retention has deleted, and decodes only the wanted ones. Errors: StorageError. */
export async function inspectRecords(
  { storage, ids }: LogInspectionDeps,
  { shard, offset }: StoredAt,
  count: number,
  isWanted: (offset: number) => boolean = () => true,
): Promise<RecordPage> {
  const id = at(ids, shard);
  const limits = { maxRecords: Math.min(count, READ_RECORDS_MAX), maxBytes: READ_BYTES_MAX };
  try {
    const { records, next } = await storage.read(id, { from: offset as Offset, ...limits }); // storage validates it
    return { records: records.filter((record) => isWanted(record.offset)).map(decodeRecord), next };
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    if (error.resumeOffset !== undefined && error.resumeOffset > offset)
      return { records: [], next: error.resumeOffset, isLost: true };
    if (error.code !== 'OFFSET_OUT_OF_RANGE') throw error;
    const { logStart } = await storage.describeShard(id);
    if (logStart <= offset) throw error;
    return { records: [], next: logStart, isDeleted: true };
  }
}

/** @internal */
export function decodeRecord({
  offset,
  payload,
}: Pick<StoredRecord, 'payload'> & { readonly offset: number }): InspectedRecord {
  try {
    return { offset, bytes: payload.length, message: new OutgoingMessage(new StoredMessage(payload), 0, 'chunk') };
  } catch (error) {
    if (error instanceof MqttError) return { offset, bytes: payload.length, message: undefined };
    throw error;
  }
}

/** Collects one page of messages, and bounds its size and the work spent on it. */
export class PageBuilder<Extra extends object> {
  readonly messages: (InspectedMessage & Extra)[] = [];
  readonly #deps: LogInspectionDeps;
  readonly #limits: PageLimits;
  readonly #untilMs: number;
  #bytes = 0;
  #reads = 0;

  constructor(deps: LogInspectionDeps, limits: PageLimits) {
    this.#deps = deps;
    this.#limits = limits;
    this.#untilMs = deps.clock.now() + SCAN.ms;
  }

  get isFull(): boolean {
    return this.messages.length >= this.#limits.limit || this.#bytes >= PAGE_BYTES;
  }

  /** The first read is always allowed, so that each page makes progress. */
  get mayRead(): boolean {
    if (this.isFull) return false;
    return this.#reads === 0 || (this.#reads < SCAN.reads && this.#deps.clock.now() < this.#untilMs);
  }

  /** Errors: StorageError. */
  async read(from: StoredAt, count: number): Promise<RecordPage> {
    if (this.#reads++ > 0) await nextTurn(this.#deps.clock); // a scan must not delay clients
    return await inspectRecords(this.#deps, from, count);
  }

  add(message: OutgoingMessage, extra: Extra): void {
    if (isErased(message)) return;
    const { topicName, qos, retain, properties, publisherId, publishedAtMs, expiresAtMs } = message;
    const payloadBytes = message.payload.length;
    const payload = Buffer.from(message.payload.subarray(0, this.#limits.payloadBytesMax));
    this.#bytes += message.heldBytes - payloadBytes + payload.length + publisherId.length;
    this.messages.push({
      topicName,
      payload,
      payloadBytes,
      qos,
      retain,
      properties,
      publisherId,
      publishedAtMs,
      expiresAtMs,
      ...extra,
    });
  }
}
