// Repairs an assignment that a group's leader has computed from an outdated partition count. Some clients, such as
// kafka-ts, refresh their metadata only after a failed Fetch, and do not join again when it changes. So every node
// first disconnects the leader, and the coordinator then starts a rebalance.

import { LRUCache } from 'lru-cache';
import type { Coordinator } from './coordinator.js';
import type { GroupDeps } from './group.js';
import { ownersOf } from './group-report.js';
import type { StoredGroup } from './group-store.js';

/** Not the first sweep, because a cooperative rebalance leaves partitions unassigned for a moment. */
const DISCONNECT_SWEEP = 2;
/** By then, all nodes have disconnected the leader. */
const REBALANCE_SWEEP = 4;
/** A custom assignor may omit partitions on purpose. */
const ATTEMPTS_MAX = 3;
const GROUPS_MAX = 1_000;

export class AssignmentMonitor {
  readonly #coordinator: Coordinator;
  readonly #deps: GroupDeps;
  readonly #incomplete = new LRUCache<string, { generation: number; sweeps: number; attempts: number }>({
    max: GROUPS_MAX,
  });

  constructor(coordinator: Coordinator, deps: GroupDeps) {
    this.#coordinator = coordinator;
    this.#deps = deps;
  }

  /** To be called once per sweep, for the groups of all nodes. Errors: MetaError. */
  async check(group: StoredGroup): Promise<void> {
    const { topics, nodes, stats, logger } = this.#deps;
    const { id, generation, members } = group;
    const topic = topics.list().find((one) => {
      const assigned = one.partitions > 1 ? ownersOf(members, one).size : 0;
      return assigned > 0 && assigned < one.partitions;
    });
    if (topic === undefined) return void this.#incomplete.delete(id);
    const before = this.#incomplete.get(id);
    const sweeps = before?.generation === generation ? before.sweeps + 1 : 1;
    const attempts = (before?.attempts ?? 0) + (sweeps === DISCONNECT_SWEEP ? 1 : 0);
    this.#incomplete.set(id, { generation, sweeps, attempts });
    if (attempts > ATTEMPTS_MAX) return;
    const leader = members.find(({ memberId }) => memberId === group.leader);
    if (sweeps === DISCONNECT_SWEEP)
      // The reader of a client without an id has a random one.
      for (const client of stats.clients)
        if (client.peer.address === leader?.host && ['', client.clientId].includes(leader.clientId)) client.close();
    if (sweeps !== REBALANCE_SWEEP || !nodes.isCoordinator(id)) return;
    logger.warn(
      { group: id, stream: topic.name },
      'a consumer group has left partitions unassigned, and is rebalanced: if this repeats, restart its consumers',
    );
    await this.#coordinator.rebalance(group);
  }
}
