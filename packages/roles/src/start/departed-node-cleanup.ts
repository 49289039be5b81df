// Removes what joined nodes leave in the metadata: the rest of a node that was replaced, once its replicas have moved,
// and a broker that stores nothing, once it has been offline for a while and its sessions are adopted.

import { forgetJournalNode, JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import { CLOCK_STEP_KEYS, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { BROKER_KEYS, decodeInstance } from '@robustmq/mqtt-broker/cluster';
import { NODE_KEY_PREFIX } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { MEMORY_ALARMS } from '../health/memory-alarms.js';
import { listJoinedNodes, type StoredNode } from '../join/joined-nodes.js';
import { BRIDGE_NODES } from '../node/bridge-metadata-store.js';
import { DECOMMISSIONED_NODES, readDecommission } from '../node-table/decommission-record.js';
import { forgetNode } from '../node-table/node-table.js';
import { STORING_BROKERS } from './message-storage-location.js';

export interface CleanupDeps {
  readonly meta: MetaClient;
  /** The Raft group of the sessions; may be `meta`. */
  readonly sessions: MetaClient;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'info'>;
  readonly forgetAfterMs: number;
}

export class DepartedNodeCleanup {
  readonly #deps: CleanupDeps;
  /** When this process first saw each node offline. */
  #offlineSinceMs = new Map<number, number>();

  constructor(deps: CleanupDeps) {
    this.#deps = deps;
  }

  /** Returns the number of joined nodes. Several nodes may run this at once. Errors: MetaError, JournalError. */
  async run(online: ReadonlySet<number>): Promise<number> {
    const { meta, clock, forgetAfterMs } = this.#deps;
    const joined = await listJoinedNodes(meta);
    const offline = joined.filter(({ id }) => !online.has(id));
    this.#offlineSinceMs = new Map(offline.map(({ id }) => [id, this.#offlineSinceMs.get(id) ?? clock.now()]));
    for (const node of offline) {
      const { id, roles } = node;
      const isStateless =
        !roles.includes('meta') && roles.includes('broker') && !(await meta.get(JOURNAL_KEYS.node(id)));
      const isDue = clock.now() - (this.#offlineSinceMs.get(id) ?? 0) >= forgetAfterMs;
      // Forgetting a broker deletes its decommission record, which that operation needs to report that it is done.
      if (roles.join() === 'broker' && !isDue) continue;
      if ((await readDecommission(meta, id)) === 'removed') {
        const outcome = await forgetJournalNode(meta, id);
        if (outcome === 'forgotten' || outcome === 'unknown') await this.#forget(node);
      } else if (isStateless && isDue) await this.#forget(node);
    }
    return joined.length;
  }

  async #forget({ id, entry, roles }: StoredNode): Promise<void> {
    const { meta, sessions, log } = this.#deps;
    const { kvs: instances } = await meta.range({ prefix: BROKER_KEYS.epochs });
    if (instances.some(({ value }) => decodeInstance(0, value).node === id)) return; // it may still have sessions
    if (await meta.get(NODE_KEY_PREFIX + id)) return;
    await forgetNode(meta, id);
    // A write needs the exact epoch in the fence, so a missing fence admits none.
    const fence = BROKER_KEYS.fences + id;
    if (sessions !== meta) await sessions.delete({ key: fence });
    const prefixes = [CLOCK_STEP_KEYS, MEMORY_ALARMS, BRIDGE_NODES, STORING_BROKERS];
    // Any other node must stay out, because its directory has data.
    if (roles.join() === 'broker') prefixes.push(DECOMMISSIONED_NODES);
    const { succeeded } = await meta.transact({
      when: [unchanged(entry.key, entry), unchanged(NODE_KEY_PREFIX + id, undefined)],
      then: [entry.key, fence, ...prefixes.map((prefix) => prefix + id)].map((key) => ({ delete: { key } })),
    });
    if (succeeded) log.info({ departed: id }, `node ${id} has left the cluster`);
  }
}
