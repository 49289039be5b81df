// Verifies a backup without restoring it.

import { RuntimeError } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { type BackupStore, readFile, verifyFile } from './backup-store.js';
import { type SnapshotDecoder, takeInventory } from './inventory.js';
import type { Manifest } from './manifest.js';
import { readShard } from './record-file.js';
import { MessageCounter, type MessageCounts } from './shard-kinds.js';

export interface CheckDeps {
  readonly store: BackupStore;
  readonly keys: SnapshotDecoder;
  readonly clock: Clock;
}

/**
 * Reads every byte, verifies all checksums and offsets, and checks that no cursor is beyond the copied records.
 * Errors: BACKUP_DAMAGED, BACKUP_FAILED.
 */
export async function checkBackup(manifest: Manifest, { store, keys, clock }: CheckDeps): Promise<MessageCounts> {
  // Verify before decoding, so that the error names the file.
  for (const file of [manifest.settings, manifest.metadata]) await verifyFile(store, file);
  const { cursors } = await takeInventory(keys(readFile(store, manifest.metadata)));
  const counter = new MessageCounter(clock.wallTime());
  for (const shard of manifest.shards) {
    const cursor = cursors.get(shard.name);
    if (cursor && cursor.offset > shard.end)
      throw new RuntimeError(
        'BACKUP_DAMAGED',
        `${manifest.name} is inconsistent: the consumer group ${cursor.group} is at offset ${cursor.offset} of ${shard.name}, which ends at ${shard.end}`,
      );
    for await (const records of readShard(store, shard)) counter.add(shard.name, records);
  }
  return counter.counts;
}
