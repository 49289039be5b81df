// Reads one part of a shard for an erasure. It bypasses the page cache, and keeps one page in memory.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { BulkPacer } from '@robustmq/stdx/internal/bulk-pacer';
import { nextTurn } from '@robustmq/stdx/pause';
import { parseOffset, type ShardStorage, StorageError, type StoredRecord } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import { isErased } from '../../protocol/message.js';
import { mayMatchRecord, StoredMessage } from '../../storage/log/stored-message.js';
import type { SelectedMessage } from './message-selector.js';
import type { Place } from './places.js';
import { Obstacle } from './preconditions.js';

export interface ScannedMessage {
  readonly record: StoredRecord;
  readonly message: SelectedMessage;
}

interface ScanRequest {
  readonly place: Place;
  readonly from: number;
  readonly to: number;
  /** Most other messages are left out. */
  readonly filters: readonly string[];
  /** A part ends at one of these if it can, so that no file is rewritten twice. Default: it ends anywhere. */
  readonly fileEnds?: readonly number[] | undefined;
  /** `full` ends the part. */
  readonly onPage: (messages: readonly ScannedMessage[]) => Promise<'full' | undefined> | undefined;
}

/** Small, because clients wait while a page is examined. */
export const PAGE = { maxRecords: 1024, maxBytes: 256 * KiB } as const;
const PART_BYTES = 32 * MiB;

/** Returns the offset at which the part ends. Errors: Obstacle, StorageError. */
export async function scanPart(
  { place, from: start, to, filters, fileEnds, onPage }: ScanRequest,
  { storage, clock }: { readonly storage: ShardStorage; readonly clock: Clock },
): Promise<number> {
  let from = start;
  let bytes = 0;
  const pacer = new BulkPacer(clock);
  for (let end = to; from < end; await nextTurn(clock)) {
    const { records, next } = await readPage(storage, place.shard, from);
    const messages: ScannedMessage[] = [];
    const bytesBefore = bytes;
    for (const record of records) {
      bytes += record.payload.length;
      const message = record.offset < end && mayMatchRecord(filters, record.payload) && decode(record, place);
      if (message) messages.push({ record, message });
    }
    from = Math.min(next, end);
    if ((await onPage(messages)) === 'full') break;
    await pacer.after(bytes - bytesBefore);
    if (bytes >= PART_BYTES)
      end = fileEnds === undefined ? from : Math.min(end, fileEnds.find((one) => one >= from) ?? end);
  }
  return from;
}

/** Returns undefined for a tombstone, a fence record, and whatever else no reader would take for a message. */
function decode(record: StoredRecord, { acceptedAtOf }: Place): SelectedMessage | undefined {
  if (record.payload.length <= 1) return undefined; // spares an exception for each tombstone and retry request
  try {
    const message = new StoredMessage(record.payload);
    const { topicName, properties, publishedAtMs } = message;
    if (isErased(message)) return undefined;
    return { topicName, properties, publishedAtMs: acceptedAtOf?.(record, publishedAtMs) ?? publishedAtMs };
  } catch (error) {
    if (error instanceof MqttError) return undefined;
    throw error;
  }
}

async function readPage(storage: ShardStorage, shard: string, from: number) {
  try {
    const page = await storage.read(shard, { from: parseOffset(from), ...PAGE });
    if (page.next <= from) throw new Obstacle(`the shard ${shard} ends before offset ${from + 1}: it has lost its end`);
    return page;
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    if (error.resumeOffset !== undefined)
      throw new Obstacle(
        `the offsets ${from} to ${error.resumeOffset - 1} of the shard ${shard} cannot be read, and a repair could restore them. Wait for the repair, or until retention has deleted them`,
      );
    const logStart = error.code === 'OFFSET_OUT_OF_RANGE' ? (await storage.describeShard(shard)).logStart : from;
    if (logStart <= from) throw error;
    return { records: [], next: logStart }; // storage drops the trimmed records from the files unasked
  }
}
