// A cached view of the journal nodes in the metadata: their registered disks and which of them are live.
// It includes the replication policy, the other input to placement.

import type { MetaClient, RangeOptions } from '@robustmq/meta-raft/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { JournalError } from '../model/errors.js';
import {
  decodeLive,
  decodeNode,
  decodePolicy,
  disksOf,
  JOURNAL_KEYS,
  type JournalNodeRecord,
  type LiveRecord,
  type Replica,
  type ReplicationPolicy,
} from '../model/meta-records.js';
import { type PlacedShard, seedOf } from '../model/open-segment-placement.js';
import { ackQuorum } from '../model/quorum.js';
import { newSegmentReplicas } from '../model/replica-count.js';
import {
  countNodes,
  countNodesWithContinuePolicy,
  isSameDisk,
  type NodeView,
  type PlacementSeed,
  placeSegment,
  targetReplicaCount,
} from '../model/replica-placement.js';

const NODES = 'journal/nodes/';

export class NodeListCache {
  readonly #meta: MetaClient;
  #known: readonly NodeView[] = [];
  /** The result of countNodesWithContinuePolicy(). */
  #goingOnAlone: number | undefined;
  /** Whether nodes were ever declared lost in this cluster. */
  #isRecovered = false;
  #policy: ReplicationPolicy = {};
  #policyRevision = 0;
  /**
   * The segments placed on each disk since its node last reported its open count. The reported count alone would be
   * stale, because a node creates all its shards at once.
   */
  readonly #begun = new Map<string, { readonly reported: number; readonly segments: number }>();

  constructor(meta: MetaClient) {
    this.#meta = meta;
  }

  /** The disks as of the last load(). */
  get known(): readonly NodeView[] {
    return this.#known;
  }

  get isRecovered(): boolean {
    return this.#isRecovered;
  }

  /** The newest policy that was loaded. A stale read never brings back an older one. */
  get policy(): ReplicationPolicy {
    return this.#policy;
  }

  get policyRevision(): number {
    return this.#policyRevision;
  }

  /** Returns the seed for placeSegment(). */
  seedFor(shard: PlacedShard): PlacementSeed | undefined {
    return seedOf(shard, this.#policy, this.#known);
  }

  /** Reloads the view and selects the disks for a new segment with placeSegment(). Throws like load(). */
  async place(writer: Replica, count: number, shard?: PlacedShard): Promise<readonly Replica[] | undefined> {
    const disks = (await this.load()).map((view) => ({ ...view, open: view.open + this.#begunOn(view) }));
    const placement = placeSegment(writer, disks, this.copiesFor(count), shard && this.seedFor(shard));
    for (const view of this.#known) {
      if (!placement?.some((replica) => isSameDisk(replica, view.replica))) continue;
      this.#begun.set(view.replica.incarnation, { reported: view.open, segments: this.#begunOn(view) + 1 });
    }
    return placement;
  }

  /** Returns newSegmentReplicas() as of the last load(). */
  copiesFor(wanted: number, without?: number): number {
    return newSegmentReplicas(wanted, { disks: this.#known, isRecovered: this.#isRecovered }, without);
  }

  /** Returns whether full disks leave too few live nodes for a quorum. A hung disk does not count as full. */
  lacksSpaceFor(replicationFactor: number): boolean {
    if (!this.#known.some(isFull)) return false;
    const withSpace = this.#known.filter((view) => view.standing === 'live' && !isFull(view));
    return countNodes(withSpace.map(({ replica }) => replica)) < ackQuorum(this.copiesFor(replicationFactor));
  }

  /** Returns the target replica count of a closed segment for replication factor `wanted`. */
  plannedFor(wanted: number): number {
    return targetReplicaCount(wanted, this.#goingOnAlone);
  }

  #begunOn({ replica, open }: NodeView): number {
    const begun = this.#begun.get(replica.incarnation);
    return begun?.reported === open ? begun.segments : 0;
  }

  /** Reloads the view. Throws JournalError UNAVAILABLE if the metadata service does not respond. */
  async load(options: Pick<RangeOptions, 'consistency'> = {}): Promise<readonly NodeView[]> {
    try {
      const [nodes, live, unreached, settings] = await Promise.all([
        this.#meta.range({ prefix: NODES }, options),
        this.#meta.range({ prefix: JOURNAL_KEYS.live }, options),
        this.#meta.range({ prefix: JOURNAL_KEYS.unreached }, options),
        this.#meta.range({ prefix: JOURNAL_KEYS.recoveredAndPolicy }, options),
      ]);
      this.#isRecovered ||= settings.kvs.some(({ key }) => key === JOURNAL_KEYS.recovered);
      const policy = settings.kvs.find(({ key }) => key === JOURNAL_KEYS.policy);
      if (policy && policy.modRevision > this.#policyRevision) {
        this.#policy = decodePolicy(policy.key, policy.value);
        this.#policyRevision = policy.modRevision;
      }
      const alive = new Map(live.kvs.map(({ key, value }) => [idOf(key, JOURNAL_KEYS.live), decodeLive(key, value)]));
      const cut = new Set(
        unreached.kvs.map(({ key }) => Number.parseInt(key.slice(JOURNAL_KEYS.unreached.length), 10)),
      );
      const missing = new Set(unreached.kvs.map(({ value }) => Number.parseInt(value.toString(), 10)));
      this.#known = nodes.kvs.flatMap(({ key, value }) => {
        const node = idOf(key, NODES);
        const links: Pick<NodeView, 'isUnreached' | 'missesOthers'> = {
          ...(cut.has(node) ? { isUnreached: true } : {}),
          ...(missing.has(node) ? { missesOthers: true } : {}),
        };
        return viewsOf(node, decodeNode(key, value), alive.get(node)).map((view) => ({ ...view, ...links }));
      });
      this.#goingOnAlone = countNodesWithContinuePolicy(
        this.#known.map((view) => ({ ...view, node: view.replica.node })),
      );
      return this.#known;
    } catch (error) {
      if (error instanceof JournalError) throw error;
      throw new JournalError('UNAVAILABLE', `cannot read the journal nodes from the metadata: ${errorMessage(error)}`, {
        cause: error,
      });
    }
  }
}

const isFull = ({ standing, full, hangs }: NodeView): boolean => standing === 'live' && full === true && !hangs;

function viewsOf(node: number, record: JournalNodeRecord, live: LiveRecord | undefined): NodeView[] {
  const { mode = 'serves', leftAlone, waitsForPeer, zone = live?.zone } = record;
  const alive = live?.disks ?? (live ? [live] : []);
  const leads = alive.reduce((sum, disk) => sum + disk.leads, 0);
  return disksOf(record).map(({ incarnation, directory }) => {
    const disk = alive.find((one) => one.incarnation === incarnation);
    const { freeBytes = 0, open = 0, full, hangs } = disk ?? {};
    const standing = disk ? 'live' : 'gone';
    const isAway = record.isAway && live === undefined ? record.isAway : undefined;
    const reported = {
      freeBytes,
      open,
      leads,
      full,
      hangs,
      ...(live?.unreachable && { unreachable: live.unreachable }),
    };
    return {
      replica: { node, incarnation },
      directory,
      standing,
      mode,
      zone,
      leftAlone,
      waitsForPeer,
      isAway,
      ...reported,
    };
  });
}

function idOf(key: string, prefix: string): number {
  return Number(key.slice(prefix.length));
}
