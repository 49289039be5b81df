// Keeps a relaxed shard from assigning an offset twice. Readers see its records before they are durable, so after a
// crash they may be ahead of the recovered end.
//
// The shard record reserves a number of offsets beyond the durable end, before the first relaxed append. Recovery skips
// them, unless a graceful shutdown has released the reservation.

import { isRelaxed, type ShardRecord } from '../model/meta-records.js';
import type { ShardHandle } from './open-shard-handles.js';
import { UNSYNCED_OFFSETS_MAX } from './unsynced-batches.js';

/** Adds the reservation if the shard needs one. A shard that has become strict keeps it until the next startup. */
export function withReservation<Shard extends Omit<ShardRecord, 'uid'>>(record: Shard): Shard {
  return isRelaxed(record) ? { ...record, reservedOffsets: UNSYNCED_OFFSETS_MAX } : record;
}

export function withoutReservation({ reservedOffsets, ...record }: ShardRecord): ShardRecord {
  return record;
}

/** Syncs the shards that have a reservation, and rejects further appends to them. Returns those that are durable. */
export async function syncReserved(handles: Iterable<ShardHandle>): Promise<ShardHandle[]> {
  const reserved = [...handles].filter(
    ({ log, registration }) => !log.isReplicated && registration.current.record.reservedOffsets,
  );
  const synced = reserved.map(async (handle) => {
    handle.log.fence('the journal is closing');
    await handle.log.settled();
    return await handle.log.commits.settleUnsynced().then(
      () => [handle],
      () => [],
    );
  });
  return (await Promise.all(synced)).flat();
}

/** Never rejects: a reservation that remains causes only a gap. */
export async function releaseReservations(synced: readonly ShardHandle[]): Promise<void> {
  const release = (record: ShardRecord) => ({ to: withoutReservation(record), put: [], drop: [], tombstones: [] });
  await Promise.allSettled(synced.map(({ registration }) => registration.change(release)));
}
