// Shards named `<prefix>/<i>-of-<n>` are the partitions of one workload. They are assumed to be equally busy, so the
// journal spreads their writers and replicas evenly, regardless of the other shards.

export interface Partition {
  /** Identifies the set of partitions. */
  readonly set: string;
  /** From 0. */
  readonly index: number;
  readonly count: number;
}

/** Returns undefined for any other shard name. */
export function partitionOf(shard: string): Partition | undefined {
  const [, prefix, number, count] = /^(.+\/)([1-9]\d{0,3})-of-([1-9]\d{0,3})$/.exec(shard) ?? [];
  if (prefix === undefined || Number(number) > Number(count)) return undefined;
  return { set: `${prefix}*-of-${count}`, index: Number(number) - 1, count: Number(count) };
}
