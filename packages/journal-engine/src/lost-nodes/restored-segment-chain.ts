// Orders the segments found in old directories into a shard's segment chain. Pure.
//
// Invariants:
//   - Offsets increase along the chain and never overlap. A segment ends where the next one starts, even if a replica
//     has more data.
//   - A compacted segment supersedes all segments up to its epoch, even if their files still exist.
//   - A compacted segment without a sidecar may be an incomplete file from an earlier version. Such a segment is
//     skipped if the segments that it was merged from still exist. They are deleted in order, so it is enough to check
//     the first and the last.

import { assert } from '@robustmq/stdx/assert';
import type { OldSegment } from './offline-journal-reader.js';

export interface ChainSegment {
  readonly segment: OldSegment;
  /** The segment's replicas, longest first. One may be intact where another is corrupt. */
  readonly copies: readonly OldSegment[];
  /** The base offset of the next segment. Batches from this offset on are ignored. */
  readonly limit: number;
}

export function restoredChain(found: readonly OldSegment[]): readonly ChainSegment[] {
  const copies = new Map<string, OldSegment[]>();
  for (const segment of found) copies.set(keyOf(segment), [...(copies.get(keyOf(segment)) ?? []), segment]);
  for (const same of copies.values()) same.sort((a, b) => b.bytes - a.bytes);
  const sorted = [...copies.values()]
    .flatMap((same) => (same[0] ? { ...same[0], base: Math.min(...same.map(({ base }) => base)) } : []))
    .filter(isCompleteAmong(found))
    .sort((a, b) => a.base - b.base || b.name.generation - a.name.generation || a.name.epoch - b.name.epoch);
  const chain: OldSegment[] = [];
  // A compacted segment supersedes all segments up to its epoch.
  for (const segment of sorted) if (segment.name.epoch > (chain.at(-1)?.name.epoch ?? 0)) chain.push(segment);
  assert(
    chain.every(({ base }, at) => base <= (chain[at + 1]?.base ?? base)),
    'offsets increase along the chain',
  );
  return chain.map((segment, at) => ({
    segment,
    copies: copies.get(keyOf(segment)) ?? [],
    limit: chain[at + 1]?.base ?? Number.MAX_SAFE_INTEGER,
  }));
}

const keyOf = ({ name: { epoch, generation } }: OldSegment) => `${epoch}/${generation}`;

function isCompleteAmong(found: readonly OldSegment[]) {
  return ({ name: { epoch, generation }, base }: OldSegment): boolean => {
    if (generation === 0) return true;
    const copies = found.filter(({ name }) => name.epoch === epoch && name.generation === generation);
    if (copies.some(({ hasSidecar }) => hasSidecar)) return true;
    const before = found.filter(({ name }) => name.epoch <= epoch && name.generation < generation);
    return !(before.some((first) => first.base === base) && before.some(({ name }) => name.epoch === epoch));
  };
}
