// Selects the disk on which each shard continues after a restart. Startup opens a new segment for every shard anyway,
// so moving is free: older segments stay where they are.

import { assert } from '@robustmq/stdx/assert';
import { type DiskRoom, roomFor, roomiest } from '../model/placement.js';

/**
 * A shard moves only if another disk offers more than this multiple of the space, so that a restart does not shuffle
 * shards needlessly.
 */
const WORTH_MOVING = 2;

export interface NextDisk {
  readonly guard: { readonly freeBytes: number };
  readonly state: { readonly status: { readonly kind: string } };
  readonly copies: readonly { readonly isClosed: boolean }[];
}

/**
 * Returns the next disk for each shard. `homes` lists the disk of each shard's newest segment, or undefined if that
 * disk is gone.
 */
export function nextDisks<Disk extends NextDisk>(disks: readonly Disk[], homes: readonly (Disk | undefined)[]): Disk[] {
  const open = new Map(disks.map((disk) => [disk, disk.copies.filter(({ isClosed }) => !isClosed).length]));
  const grow = (disk: Disk, by: 1 | -1) => open.set(disk, (open.get(disk) ?? 0) + by);
  for (const home of homes) if (home) grow(home, 1);
  return homes.map((home) => {
    if (home) grow(home, -1);
    const rooms = disks.map((disk): DiskRoom & { disk: Disk } => {
      const takes = disk.state.status.kind === 'writable';
      return { disk, freeBytes: takes ? disk.guard.freeBytes : 0, open: open.get(disk) ?? 0 };
    });
    const best = roomiest(rooms);
    const own = rooms.find(({ disk }) => disk === home);
    const next = own && (!best || roomFor(best) <= WORTH_MOVING * roomFor(own)) ? own : best;
    assert(next, 'a node that starts has a disk');
    const { disk } = next;
    grow(disk, 1);
    return disk;
  });
}
