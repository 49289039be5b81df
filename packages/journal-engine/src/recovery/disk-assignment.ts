// Selects the disk on which each shard continues after a restart. Startup opens a new segment for every shard anyway,
// so moving is free: older segments stay where they are.

import { assert } from '@robustmq/stdx/assert';
import { type DiskCapacity, spacePerSegment, withMostSpace } from '../model/replica-placement.js';

/**
 * A shard moves only if another disk has over this many times as much free space per open segment as its current
 * disk. This keeps a restart from moving shards needlessly.
 */
const MOVE_FACTOR = 2;

export interface NextDisk {
  readonly guard: { readonly freeBytes: number };
  readonly state: { readonly status: { readonly kind: string } };
  readonly copies: readonly { readonly isClosed: boolean }[];
}

/**
 * Returns the next disk for each shard. `homes` lists the disk of each shard's newest segment, or undefined if that
 * disk is gone.
 */
export function assignDisks<Disk extends NextDisk>(
  disks: readonly Disk[],
  homes: readonly (Disk | undefined)[],
): Disk[] {
  const open = new Map(disks.map((disk) => [disk, disk.copies.filter(({ isClosed }) => !isClosed).length]));
  const grow = (disk: Disk, by: 1 | -1) => open.set(disk, (open.get(disk) ?? 0) + by);
  for (const home of homes) if (home) grow(home, 1);
  return homes.map((home) => {
    if (home) grow(home, -1);
    const capacities = disks.map((disk): DiskCapacity & { disk: Disk } => {
      const isWritable = disk.state.status.kind === 'writable';
      return { disk, freeBytes: isWritable ? disk.guard.freeBytes : 0, open: open.get(disk) ?? 0 };
    });
    const best = withMostSpace(capacities);
    const own = capacities.find(({ disk }) => disk === home);
    const next = own && (!best || spacePerSegment(best) <= MOVE_FACTOR * spacePerSegment(own)) ? own : best;
    assert(next, 'a starting node has a disk');
    const { disk } = next;
    grow(disk, 1);
    return disk;
  });
}
