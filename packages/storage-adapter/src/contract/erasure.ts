// Erasure of records in the middle of a shard. Unlike reclaiming, it is a promise: it succeeds only if the records can no
// longer be read, and their files are about to be deleted.

import { check } from './argument-validation.js';
import { parseBounds } from './reclaim.js';
import type { ShardId } from './record.js';
import type { ShardConfig } from './shard-config.js';

/** Keeps a request within one message of the journal. @internal */
export const ERASE_BOUNDS_MAX = 2 ** 18;

/** One part of an erasure. The parts of a shard are contiguous, and the first is from 0. @internal */
export interface EraseRequest {
  /** The ranges to erase, as ascending pairs: from, to, from, to, … Each `to` is exclusive. Empty for a compacted shard. */
  readonly bounds: readonly number[];
  /** The start of the part. */
  readonly from: number;
  /** The exclusive end of the part, at most the log end. */
  readonly to: number;
  /** The payload that replaces an erased record, which keeps its offset and timestamp, and loses its key and tags. */
  readonly standIn: Uint8Array;
}

/** A reason why an erasure could not keep its promise. @internal */
export type ErasureRefusal =
  | { readonly kind: 'backend'; readonly shard: ShardId }
  | { readonly kind: 'tiered-storage' }
  | { readonly kind: 'no-space'; readonly shard: ShardId; readonly neededBytes: number; readonly freeBytes: number }
  | { readonly kind: 'no-quorum'; readonly shard: ShardId }
  | { readonly kind: 'not-upgraded'; readonly node: number };

/** A node that keeps the files of erased records until its problem is solved. @internal */
export interface DelayedNode {
  readonly node: number;
  readonly reason: 'down' | 'disk-full' | 'disk-failed';
}

/** @internal */
export interface ErasableShard {
  readonly shard: ShardId;
  /** The most that an erasure rewrites, for each replica. */
  readonly bytes: number;
  /** The ascending offsets at which files end. A part that ends elsewhere may cause a file to be rewritten twice. */
  readonly fileEnds: readonly number[];
}

/** @internal */
export interface ErasureCheck {
  /** Nothing may be changed unless this is empty. */
  readonly refusals: readonly ErasureRefusal[];
  /** In no particular order. May be incomplete if there is a refusal. */
  readonly shards: readonly ErasableShard[];
  readonly delayedNodes: readonly DelayedNode[];
}

export function parseEraseRequest(request: EraseRequest): EraseRequest {
  const { bounds, from, to, standIn } = check.object('request', request);
  check.integer('from', from);
  check.integer('to', to, { low: Math.max(from, parseBounds(bounds, from)) });
  check.integer('bounds.length', bounds.length, { high: ERASE_BOUNDS_MAX });
  if (!(standIn instanceof Uint8Array) || standIn.length === 0) throw check.error('standIn', standIn, 'some bytes');
  return { bounds, from, to, standIn };
}

/** Throws INVALID_ARGUMENT unless the request fits the shard. @internal */
export function assertErasable({ bounds, to }: EraseRequest, cleanup: ShardConfig['cleanup'], end: number): void {
  check.integer('to', to, { high: end });
  if (cleanup === 'compact' && bounds.length > 0)
    throw check.error('bounds.length', bounds.length, '0 for a compacted shard, whose records are deleted by key');
}

/** Combines the checks of several storages or nodes, without duplicates. @internal */
export function combineErasureChecks(checks: readonly Partial<ErasureCheck>[]): ErasureCheck {
  const refusals = checks.flatMap((one) => one.refusals ?? []);
  const delayed = checks.flatMap((one) => one.delayedNodes ?? []);
  return {
    refusals: [...new Map(refusals.map((refusal) => [JSON.stringify(refusal), refusal])).values()],
    shards: checks.flatMap((one) => one.shards ?? []),
    delayedNodes: [...new Map(delayed.map((one) => [one.node, one])).values()].sort((a, b) => a.node - b.node),
  };
}
