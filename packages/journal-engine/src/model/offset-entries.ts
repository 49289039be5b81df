// Encodes a consumer group's offsets as entries below its metadata prefix:
//
//   <shard>               17        the offset in one shard
//   <prefix>/*-of-<n>     17,4,…    the offsets in all partitions (partition-name.ts); empty for a deleted one
//
// If both exist for a shard, the one that was written last applies.

import { partitionOf } from './partition-name.js';

/** Returns the name and the value of each entry. A set of partitions is packed only if it is complete. */
export function encodeOffsets(offsets: ReadonlyMap<string, number>): Map<string, string> {
  const entries = new Map<string, string>();
  const packed = new Set<string>();
  for (const [shard, offset] of offsets) {
    if (packed.has(shard)) continue;
    const set = offsets.size > 1 ? partitionOf(shard)?.set : undefined;
    const shards = set === undefined ? [] : shardsOfEntry(set);
    if (set !== undefined && shards.every((one) => offsets.has(one))) {
      entries.set(set, shards.map((one) => offsets.get(one)).join());
      for (const one of shards) packed.add(one);
    } else entries.set(shard, String(offset));
  }
  return entries;
}

/** @internal Returns the offsets that an entry holds. */
export function decodeOffsets(name: string, value: string): (readonly [shard: string, offset: number])[] {
  const values = value.split(',');
  return shardsOfEntry(name).flatMap((shard, n) => (values[n] ? [[shard, Number(values[n])] as const] : []));
}

/** Consecutive calls almost always name the same set. */
let lastSet: { readonly name: string; readonly shards: readonly string[] } | undefined;

export function shardsOfEntry(name: string): readonly string[] {
  if (lastSet?.name === name) return lastSet.shards;
  const [prefix, count] = name.split('*-of-');
  if (count === undefined) return [name];
  lastSet = { name, shards: Array.from({ length: Number(count) }, (_, n) => `${prefix}${n + 1}-of-${count}`) };
  return lastSet.shards;
}
