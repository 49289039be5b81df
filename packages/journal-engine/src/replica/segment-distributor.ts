// Replicates a closed segment that exists only on a local disk to other nodes, before it is listed in the metadata.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { JournalError } from '../model/errors.js';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import { ackQuorum } from '../model/quorum.js';
import { isSameDisk, placeSegment } from '../model/replica-placement.js';
import type { NodeListCache } from '../registry/node-list-cache.js';
import type { NodeInstance, ReplicaSets } from '../registry/replica-set-updates.js';
import type { ReplicaClient } from './replica-client.js';

/** A disk with a complete replica, as confirmed by the given instance of its node. */
export interface Holder {
  readonly replica: Replica;
  readonly life: NodeInstance;
}

interface ClosedSegment {
  readonly shardUid: number;
  readonly record: SegmentRecord;
}

export interface SegmentDistributorDeps {
  readonly clock: Clock;
  readonly access: ReplicaClient;
  readonly copies: ReplicaSets;
  readonly directory: NodeListCache;
}

/** Maximum requests for one copy. A copy can outlast a request, and the next request joins it. */
const REQUESTS_MAX = 200;
const PAUSE_MS = 100;

export class SegmentDistributor {
  readonly #deps: SegmentDistributorDeps;

  constructor(deps: SegmentDistributorDeps) {
    this.#deps = deps;
  }

  /**
   * Requests other disks to copy the segment from `source`. Returns the holders, `source` first. Throws JournalError
   * UNAVAILABLE if they are fewer than a quorum.
   */
  async spread(source: Replica, segment: ClosedSegment, replication: number): Promise<readonly Holder[]> {
    const { copies, directory } = this.#deps;
    assert(segment.record.state === 'closed', 'only closed segments are distributed');
    const own = { replica: source, life: await copies.instanceOf(source.node) };
    const count = directory.copiesFor(replication);
    assert(count > 0, 'a segment has at least one replica');
    if (count === 1) return [own];
    const placement = placeSegment(source, directory.known, count);
    const others = placement?.filter((replica) => !isSameDisk(replica, source)) ?? [];
    const made = await Promise.all(others.map((replica) => this.#copyTo(replica, { ...segment, source })));
    const holders = [own, ...made.flatMap((holder) => holder ?? [])];
    assert(holders.length <= count, 'a replica set does not exceed its target size');
    if (holders.length >= ackQuorum(count)) return holders;
    throw new JournalError(
      'UNAVAILABLE',
      `only ${holders.length} of ${count} disks stored a replica, which is not a quorum`,
    );
  }

  async #copyTo(replica: Replica, wanted: ClosedSegment & { readonly source: Replica }): Promise<Holder | undefined> {
    const { access, clock, copies } = this.#deps;
    const life = await copies.instanceOf(replica.node);
    for (let asked = 0; asked < REQUESTS_MAX && this.#isLive(replica); asked++) {
      const answer = await access.request(replica, { kind: 'fetch', ...wanted }, wanted.record.bytes);
      if (answer) return answer.kind === 'done' ? { replica, life } : undefined;
      await pause(clock, PAUSE_MS);
    }
    return undefined;
  }

  #isLive(replica: Replica): boolean {
    return this.#deps.directory.known.some((node) => node.standing === 'live' && isSameDisk(node.replica, replica));
  }
}
