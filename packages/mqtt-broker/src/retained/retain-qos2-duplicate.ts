// Handles a retransmitted QoS 2 packet with RETAIN whose message is stored, but may not have been retained.
//
//   - The message is retained before it is acknowledged (publish-path.ts).
//   - The message never overwrites newer state. If another client has since replaced or removed the topic's retained
//     message, that change remains.

import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { StoredAt } from '../log/message-position.js';
import { StoredMessage } from '../log/stored-message.js';
import type { Message } from '../protocol/message.js';
import type { RetainedStore } from './retained-store.js';

export interface RetainedDuplicateDeps {
  readonly retained: RetainedStore;
  readonly storage: ShardStorage;
}

/** Resolves when the packet may be acknowledged. Errors: StorageError. */
export async function retainDuplicate(
  { retained, storage }: RetainedDuplicateDeps,
  repeated: Message,
  at: StoredAt & { readonly id: ShardId },
): Promise<void> {
  const stored = await readStored(storage, at);
  // The publish time comes from the stored message or, if that was deleted, from `at`. Earlier versions did not record
  // it in `at`. The time is then 0, so that any state of the topic counts as newer.
  await retained.storeOlder(stored ?? repeated, stored?.publishedAtMs ?? at.publishedAtMs ?? 0);
}

async function readStored(
  storage: ShardStorage,
  { id, offset }: { readonly id: ShardId; readonly offset: number },
): Promise<StoredMessage | undefined> {
  try {
    const from = offset as Offset; // positions hold valid offsets
    const [record] = (await storage.read(id, { from, maxRecords: 1, maxBytes: 1 })).records;
    return record?.offset === offset ? new StoredMessage(record.payload) : undefined;
  } catch (error) {
    if (error instanceof StorageError && error.code === 'OFFSET_OUT_OF_RANGE') return undefined;
    throw error;
  }
}
