// Reports in the metadata which journal nodes this client cannot reach, so that their shards move to reachable nodes.
//
// Invariants:
//   - A node is probed several times before it is reported, because a pause of this process also delays responses.
//     Probes do not wait for each other.
//   - A client reports only while it reaches a majority of the nodes. Otherwise the client itself is probably
//     partitioned.
//   - A report is withdrawn when the node responds. If this client exits, its reports expire with its lease.

import { LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { JOURNAL_KEYS } from '../model/meta-records.js';
import type { NodeAnswer } from './node-connection-pool.js';

export interface UnreachableNodesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meta: Pick<MetaClient, 'put' | 'grantLease' | 'keepLeaseAlive' | 'revokeLease'>;
  /** The unique id of this client. */
  readonly client: string;
  /**
   * The node on which this client runs, if any. It takes over the shards of an unreachable node only if no other node
   * can.
   */
  readonly nodeId: number | undefined;
  /** Checks whether a node responds within the timeout. Never rejects. */
  readonly ask: (node: number, timeoutMs: number) => Promise<NodeAnswer>;
  /** Returns the ids of all registered journal nodes. Rejects if the metadata service does not respond. */
  readonly ids: () => Promise<readonly number[]>;
}

const PROBE_TIMEOUT_MS = 2_000;
/** Interval between probes. */
const PROBE_INTERVAL_MS = 1_000;
const FAILED_PROBES_MIN = 3;
/** Longer than a node restart, and shorter than the ten seconds after which a paused process counts as dead. */
const SILENT_MS = 4_000;
const LEASE_MS = 15_000;

assert(FAILED_PROBES_MIN * PROBE_INTERVAL_MS > PROBE_TIMEOUT_MS, 'at least one probe starts after a process pause');

export class UnreachableNodeReporter {
  readonly #deps: UnreachableNodesDeps;
  /** The nodes being probed. */
  readonly #checked = new Set<number>();
  readonly #closed = new AbortController();

  constructor(deps: UnreachableNodesDeps) {
    this.#deps = deps;
  }

  /** Starts probing a node that did not respond to a call, and reports it while it stays unreachable. */
  check(node: number): void {
    if (this.#closed.signal.aborted || this.#checked.has(node)) return;
    this.#checked.add(node);
    void this.#watch(node).finally(() => this.#checked.delete(node));
  }

  close(): void {
    this.#closed.abort();
  }

  /** Probes the node until it responds. */
  async #watch(node: number): Promise<void> {
    const { clock, meta, ask, logger } = this.#deps;
    const sinceMs = clock.now();
    using answered = new LinkedAbortController(this.#closed.signal);
    const over = answered.signal;
    const lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: PROBE_INTERVAL_MS }, { meta, clock });
    let failedProbes = 0;
    while (!over.aborted) {
      void ask(node, PROBE_TIMEOUT_MS).then((answer) => {
        if (answer === 'is silent') failedProbes++;
        else answered.abort();
      });
      await pause(clock, PROBE_INTERVAL_MS, over);
      const isSilent = !over.aborted && failedProbes >= FAILED_PROBES_MIN && clock.now() - sinceMs >= SILENT_MS;
      if (isSilent && lease.id === undefined)
        await this.#report(node, lease).catch(() => void lease.revoke().catch(() => {})); // retried in the next round
    }
    const wasReported = lease.id !== undefined;
    await lease.revoke().catch(() => {}); // it expires by itself
    if (wasReported && !this.#closed.signal.aborted)
      logger.info({ otherNode: node }, 'a journal node is reachable again');
  }

  async #report(node: number, renewer: LeaseRenewer): Promise<void> {
    const { meta, client, nodeId, logger } = this.#deps;
    if (!(await this.#reachesMostWithout(node))) return;
    const lease = await renewer.acquire();
    await meta.put(JOURNAL_KEYS.unreachedBy(node, client), Buffer.from(`${nodeId ?? ''}`), { lease });
    logger.warn(
      { otherNode: node },
      'a journal node is unreachable from this node; its shards will move to other nodes',
    );
  }

  /** Returns whether this client reaches a majority of the nodes, without probing the silent one again. */
  async #reachesMostWithout(silent: number): Promise<boolean> {
    const { ask, ids } = this.#deps;
    const all = await ids();
    const answers = await Promise.all(all.filter((node) => node !== silent).map((node) => ask(node, PROBE_TIMEOUT_MS)));
    return answers.filter((answer) => answer === 'answers').length > all.length / 2;
  }
}
