// Plans moves that balance the number of shards written by each node. Pure.

import { assert } from '@robustmq/stdx/assert';
import { cutOffFrom } from '../model/broken-links.js';
import { isReplicated, type Replica, type ShardRecord } from '../model/meta-records.js';
import { partitionOf } from '../model/partition-name.js';
import { isPrivateShard } from '../model/private-shard.js';
import { isSameDisk, type NodeView } from '../model/replica-placement.js';
import type { LoadedRegistry } from '../registry/journal-metadata-store.js';
import { viewOf } from './writer-selection.js';

export interface WriterMove {
  readonly record: ShardRecord;
  readonly to: Replica;
}

/** Maximum moves at a time. Appends to a moving shard are delayed. */
const MOVES_MAX = 8;
/** Shards move only if the highest shard count exceeds `lowest count * IMBALANCE_MAX + 1`. */
const IMBALANCE_MAX = 1.25;

interface Load {
  readonly node: number;
  count: number;
  /** The shards that can still be moved, with the private ones last. */
  readonly shards: ShardRecord[];
}

/**
 * Returns the next moves. By default a shard moves only to a node that has a replica of its open segment. Little data
 * then has to be copied while writes are paused. Each set of partitions is balanced separately, exactly, and over all
 * nodes.
 */
export function planBalance(
  loaded: Pick<LoadedRegistry, 'shards' | 'segments'>,
  nodes: readonly NodeView[],
  { toAnyNode = false } = {},
): readonly WriterMove[] {
  const sets = new Map<string | undefined, LoadedRegistry['shards'][number][]>();
  for (const shard of loaded.shards) {
    const set = partitionOf(shard.record.name)?.set;
    if (!sets.has(set)) sets.set(set, []);
    sets.get(set)?.push(shard);
  }
  const { segments } = loaded;
  const moves = [...sets].flatMap(([set, shards]) =>
    set === undefined
      ? balance({ shards, segments }, nodes, { toAnyNode, imbalanceMax: IMBALANCE_MAX })
      : balance({ shards, segments }, nodes, { toAnyNode: true, imbalanceMax: 1 }),
  );
  return moves.slice(0, MOVES_MAX);
}

function balance(
  loaded: Pick<LoadedRegistry, 'shards' | 'segments'>,
  nodes: readonly NodeView[],
  { toAnyNode, imbalanceMax }: { readonly toAnyNode: boolean; readonly imbalanceMax: number },
): readonly WriterMove[] {
  const usable = nodes.filter(
    ({ standing, mode, full, isUnreached }) => standing === 'live' && mode === 'serves' && !full && !isUnreached,
  );
  const serving = usable.filter(({ replica }) => cutOffFrom(replica.node, nodes).size === 0);
  const loads = loadsOf(loaded, new Set(serving.map(({ replica }) => replica.node)));
  const replicaOn = ({ uid }: ShardRecord, node: number) =>
    (loaded.segments.get(uid)?.at(-1)?.replicas ?? []).find(
      (copy) => copy.node === node && serving.some(({ replica }) => isSameDisk(replica, copy)),
    );
  const moves: WriterMove[] = [];
  while (moves.length < MOVES_MAX) {
    loads.sort((a, b) => a.count - b.count);
    const move = nextMove();
    if (!move) break;
    moves.push(move);
  }
  return moves;

  /**
   * Finds a shard to move off the most loaded node. The target is the least loaded node that has a replica of that
   * shard.
   */
  function nextMove(): WriterMove | undefined {
    const most = loads.at(-1);
    for (const load of loads) {
      if (!most || most.count <= load.count * imbalanceMax + 1) return undefined;
      for (const [at, record] of most.shards.entries()) {
        const to = toAnyNode ? viewOf(serving, load.node)?.replica : replicaOn(record, load.node);
        if (!to) continue;
        most.shards.splice(at, 1);
        most.count--;
        load.count++;
        assert(load.count <= most.count, 'a move does not increase the imbalance');
        return { record, to };
      }
    }
    return undefined;
  }
}

function loadsOf({ shards }: Pick<LoadedRegistry, 'shards'>, nodes: ReadonlySet<number>): Load[] {
  const loads = new Map([...nodes].map((node): [number, Load] => [node, { node, count: 0, shards: [] }]));
  for (const { record } of shards) {
    const load = isReplicated(record) && record.writer ? loads.get(record.writer.node) : undefined;
    if (!load) continue;
    load.count++;
    load.shards.push(record);
  }
  for (const load of loads.values())
    load.shards.sort((a, b) => Number(isPrivateShard(a.name)) - Number(isPrivateShard(b.name)));
  return [...loads.values()];
}
