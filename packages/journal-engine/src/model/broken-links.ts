// Which journal nodes can replicate to each other. A link is broken if either end reports it. Pure.

/** The fields of a NodeView that describe its links. */
interface LinkedDisk {
  readonly replica: { readonly node: number };
  readonly standing: 'live' | 'gone';
  readonly unreachable?: readonly number[] | undefined;
}

/** Returns the live nodes that have a broken link with this one. */
export function cutOffFrom(node: number, disks: readonly LinkedDisk[]): ReadonlySet<number> {
  const reported = disks.find(({ replica }) => replica.node === node)?.unreachable;
  const isCut = ({ replica, standing, unreachable }: LinkedDisk) =>
    standing === 'live' && (reported?.includes(replica.node) || unreachable?.includes(node));
  return new Set(disks.filter(isCut).map(({ replica }) => replica.node));
}

/** Returns the disks as a writer must treat them: one behind a broken link accepts no records, like a full one. */
export function asSeenFrom<Disk extends LinkedDisk>(writer: number, disks: readonly Disk[]): readonly Disk[] {
  const cut = cutOffFrom(writer, disks);
  return cut.size === 0 ? disks : disks.map((disk) => (cut.has(disk.replica.node) ? { ...disk, full: true } : disk));
}

/** Returns the candidates whose nodes have the fewest broken links. */
export function bestConnected<Disk extends LinkedDisk>(
  candidates: readonly Disk[],
  disks: readonly LinkedDisk[],
): readonly Disk[] {
  if (disks.every(({ unreachable }) => unreachable === undefined)) return candidates;
  const counts = candidates.map(({ replica }) => cutOffFrom(replica.node, disks).size);
  const fewest = Math.min(...counts);
  return candidates.filter((_, at) => counts[at] === fewest);
}
