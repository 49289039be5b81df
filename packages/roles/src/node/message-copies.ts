// Counts the nodes that have the messages of a cluster, by its metadata: settings hold for new shards only, and a
// cluster that lost nodes has fewer copies until others took their place.

import { countGoingOnAlone, JOURNAL_KEYS, mostCopiesOfShards, plannedCopies } from '@robustmq/journal-engine/client';
import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { type LoadedConfig, limitedSignal } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** `unknown`: the metadata does not answer. */
export type MessageCopies = CountedCopies | 'unknown';

export interface CountedCopies {
  /** How many copies the shard with the fewest has, on these nodes. */
  readonly least: number;
  /** How many that shard is to have: the number it was created with, or one for each broker that keeps messages. */
  readonly planned: number;
  /** How many brokers keep messages, where no other node does. */
  readonly brokers?: number;
  /** Live nodes that take copies: a node that drains takes none, nor does a node whose disks are all full. */
  readonly nodes: readonly number[];
}

/** The shards of the broker; a look at so many tells how all are kept. */
const SHARDS_MAX = 32;
/** The segment that is written is among the newest epochs of its shard. */
const EPOCHS = 4;

/** Milliseconds in which all requests for the status get one count. */
const FRESH_MS = 5_000;
/** A request for the status is answered without the number when the metadata takes longer. */
const ANSWER_MS_MAX = 800;

/**
 * How many copies new shards get: without a setting as many as the others of the cluster have, for a node that joined
 * names too few nodes in meta.peers to tell. JournalError UNAVAILABLE.
 */
export async function copiesOfNewShards({ config, given }: LoadedConfig, meta: MetaClient): Promise<number> {
  const { replication_factor: copies } = config.journal;
  return given.has('journal.replication_factor') ? copies : Math.max(copies, await mostCopiesOfShards(meta));
}

/** The part of a shard's record in the journal that is needed here (records.ts). */
interface StoredShard {
  readonly uid: number;
  readonly epoch: number;
  readonly replication?: number;
  readonly config?: { readonly durability?: { readonly kind: string } };
}

interface StoredNode {
  readonly mode?: 'serves' | 'drains';
  readonly leftAlone?: 'goes on';
}

interface StoredLife {
  readonly full?: boolean;
  readonly disks?: readonly { readonly full?: boolean }[];
}

/** Never rejects. Undefined when the journal has one node. */
export function copiesNow(meta: MetaClient, clock: Clock): () => Promise<MessageCopies | undefined> {
  let counted: Promise<MessageCopies | undefined> | undefined;
  let countedMs = Number.NEGATIVE_INFINITY;
  return () => {
    if (counted && clock.now() - countedMs < FRESH_MS) return counted;
    countedMs = clock.now();
    const limit = limitedSignal({ afterMs: ANSWER_MS_MAX, clock });
    counted = countCopies(meta, limit.signal)
      .catch(() => {
        countedMs = Number.NEGATIVE_INFINITY;
        return 'unknown' as const;
      })
      .finally(() => limit.end());
    return counted;
  };
}

type ShardOrder = (a: ShardCopies, b: ShardCopies) => number;
type ShardCopies = Pick<CountedCopies, 'least' | 'planned'>;

const fewestFirst: ShardOrder = (a, b) => a.least - b.least || a.planned - b.planned;
/** Replication factors may differ: the shard with the fewest copies may be complete while another is not. */
export const mostMissingFirst: ShardOrder = (a, b) => a.least - a.planned - (b.least - b.planned);

/**
 * Counts the copies of the shard that comes first in `order`. Undefined when the journal has one node, which does not
 * report that it lives.
 */
export async function countCopies(
  meta: MetaClient,
  signal: AbortSignal,
  order: ShardOrder = fewestFirst,
): Promise<CountedCopies | undefined> {
  const { kvs: live } = await meta.range({ prefix: JOURNAL_KEYS.live }, { signal });
  if (live.length === 0) return undefined;
  const { kvs: known } = await meta.range({ prefix: JOURNAL_KEYS.nodes }, { signal });
  const nodes = nodesWithCopies(live, known);
  const brokers = countGoingOnAlone(
    known.map(({ key, value }) => ({ ...read<StoredNode>(value), node: numberIn(key) })),
  );
  const shards = await meta.range({ prefix: `${JOURNAL_KEYS.shards}mqtt/` }, { signal, limit: SHARDS_MAX });
  const stored = shards.kvs.map(({ value }) => read<StoredShard>(value));
  const counts = await Promise.all(
    stored.filter(isToHaveCopies).map(async ({ uid, epoch, replication = 1 }) => {
      const after = JOURNAL_KEYS.segment(uid, Math.max(0, epoch - EPOCHS));
      const { kvs } = await meta.range({ prefix: JOURNAL_KEYS.segmentsOf(uid) }, { signal, after });
      const copies = kvs.map((segment) => liveReplicas(segment.value, nodes)).at(-1);
      return { least: copies ?? nodes.length, planned: plannedCopies(replication, brokers) };
    }),
  );
  const [first] = counts.sort(order);
  const found = first ?? { least: nodes.length, planned: nodes.length };
  return { ...found, nodes, ...(brokers === undefined ? {} : { brokers }) };
}

const numberIn = (key: string): number => Number(key.split('/').at(-1));

/** The live nodes that take copies; all live nodes when none of them does. */
function nodesWithCopies(live: readonly KeyValue[], known: readonly KeyValue[]): readonly number[] {
  const drained = known
    .filter(({ value }) => read<StoredNode>(value).mode === 'drains')
    .map(({ key }) => numberIn(key));
  const isFull = ({ value }: KeyValue) => {
    const own = read<StoredLife>(value);
    return (own.disks ?? [own]).every(({ full }) => full === true);
  };
  const taking = live.filter((node) => !drained.includes(numberIn(node.key)) && !isFull(node));
  return (taking.length > 0 ? taking : live).map(({ key }) => numberIn(key)).sort((a, b) => a - b);
}

/** The journal has written the value, in this form. */
const read = <Stored>(value: Buffer): Stored => JSON.parse(value.toString());

/** A relaxed stream of the time when the journal had one node stays there: its promise is of one disk. */
const isToHaveCopies = ({ replication, config }: StoredShard): boolean =>
  replication !== undefined || config?.durability?.kind !== 'relaxed';

function liveReplicas(segment: Buffer, nodes: readonly number[]): number {
  // records.ts of the journal
  const { replicas } = JSON.parse(segment.toString()) as { readonly replicas: readonly { readonly node: number }[] };
  return new Set(replicas.map(({ node }) => node).filter((node) => nodes.includes(node))).size;
}
