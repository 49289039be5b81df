// A retained QoS 2 packet that is sent again, and whose message is known to be stored: whether it was retained too is
// not.
//
//   - It is retained before it is answered (publish-path.ts).
//   - An older state is never put over a newer one: what another client retained on the topic meanwhile stays, and so
//     does its removal.

import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { StoredAt } from '../log/stored-at.js';
import { StoredMessage } from '../log/stored-message.js';
import type { Message } from '../protocol/message.js';
import type { RetainedStore } from './retained-store.js';

export interface RetainedAgainDeps {
  readonly retained: RetainedStore;
  readonly storage: ShardStorage;
}

/** Resolves when the packet may be answered. Errors: StorageError. */
export async function retainAgain(
  { retained, storage }: RetainedAgainDeps,
  repeated: Message,
  at: StoredAt & { readonly id: ShardId },
): Promise<void> {
  const stored = await readStored(storage, at);
  // Older versions noted no time: of one that went from storage then, whatever its topic has is taken for newer.
  await retained.keepOlder(stored ?? repeated, stored?.publishedAtMs ?? at.publishedAtMs ?? 0);
}

async function readStored(
  storage: ShardStorage,
  { id, offset }: { readonly id: ShardId; readonly offset: number },
): Promise<StoredMessage | undefined> {
  try {
    const from = offset as Offset; // places come from offsets
    const [record] = (await storage.read(id, { from, maxRecords: 1, maxBytes: 1 })).records;
    return record?.offset === offset ? new StoredMessage(record.payload) : undefined;
  } catch (error) {
    if (error instanceof StorageError && error.code === 'OFFSET_OUT_OF_RANGE') return undefined;
    throw error;
  }
}
