// Tells the cluster which journal nodes this client does not reach, so that nodes which it reaches write their shards.
//
// Invariants:
//   - A node that does not answer is asked several times first: after a standstill of this process it is the answers
//     that are late. The next question does not wait for the answer to the one before.
//   - Who reaches half of the nodes or fewer says nothing: it is cut off itself.
//   - What was reported is taken back when the node answers, and ends with its lease when this client is gone.

import { LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { JOURNAL_KEYS } from '../model/meta-records.js';
import type { NodeAnswer } from './node-connections.js';

export interface UnreachedNodesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meta: Pick<MetaClient, 'put' | 'grantLease' | 'keepLeaseAlive' | 'revokeLease'>;
  /** Names this client; no other one is called so. */
  readonly client: string;
  /** The node that this client runs on, where it runs on one: that node writes the shards only if no other can. */
  readonly nodeId: number | undefined;
  /** Whether a node says anything within this time. Never rejects. */
  readonly ask: (node: number, timeoutMs: number) => Promise<NodeAnswer>;
  /** The ids of all registered journal nodes. Rejects when the metadata does not answer. */
  readonly ids: () => Promise<readonly number[]>;
}

const ANSWER_MS = 2_000;
/** Pause between two questions. */
const PAUSE_MS = 1_000;
const QUESTIONS_MIN = 3;
/** The restart of a node takes less, and a pause of its process counts as a death after ten seconds. */
const SILENT_MS = 4_000;
const LEASE_MS = 15_000;

assert(QUESTIONS_MIN * PAUSE_MS > ANSWER_MS, 'after a standstill one of the questions is a new one');

export class UnreachedNodes {
  readonly #deps: UnreachedNodesDeps;
  /** Nodes that are being asked. */
  readonly #checked = new Set<number>();
  readonly #closed = new AbortController();

  constructor(deps: UnreachedNodesDeps) {
    this.#deps = deps;
  }

  /** The node did not answer a call: it is asked until it does, and reported meanwhile. */
  check(node: number): void {
    if (this.#closed.signal.aborted || this.#checked.has(node)) return;
    this.#checked.add(node);
    void this.#watch(node).finally(() => this.#checked.delete(node));
  }

  close(): void {
    this.#closed.abort();
  }

  /** Asks the node again and again until it answers. */
  async #watch(node: number): Promise<void> {
    const { clock, meta, ask, logger } = this.#deps;
    const sinceMs = clock.now();
    const answered = new AbortController();
    const over = AbortSignal.any([answered.signal, this.#closed.signal]);
    const lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: PAUSE_MS }, { meta, clock });
    let unanswered = 0;
    while (!over.aborted) {
      void ask(node, ANSWER_MS).then((answer) => {
        if (answer === 'is silent') unanswered++;
        else answered.abort();
      });
      await pause(clock, PAUSE_MS, over);
      const isSilent = !over.aborted && unanswered >= QUESTIONS_MIN && clock.now() - sinceMs >= SILENT_MS;
      if (isSilent && lease.id === undefined)
        await this.#report(node, lease).catch(() => void lease.revoke().catch(() => {})); // retried in the next round
    }
    const wasReported = lease.id !== undefined;
    await lease.revoke().catch(() => {}); // it expires by itself
    if (wasReported && !this.#closed.signal.aborted)
      logger.info({ otherNode: node }, 'this node reaches a journal node again');
  }

  async #report(node: number, renewer: LeaseRenewer): Promise<void> {
    const { meta, client, nodeId, logger } = this.#deps;
    if (!(await this.#reachesMostWithout(node))) return;
    const lease = await renewer.acquire();
    await meta.put(JOURNAL_KEYS.unreachedBy(node, client), Buffer.from(`${nodeId ?? ''}`), { lease });
    logger.warn({ otherNode: node }, 'this node does not reach a journal node: others are to write its shards');
  }

  /** The silent node is not asked once more. */
  async #reachesMostWithout(silent: number): Promise<boolean> {
    const { ask, ids } = this.#deps;
    const all = await ids();
    const answers = await Promise.all(all.filter((node) => node !== silent).map((node) => ask(node, ANSWER_MS)));
    return answers.filter((answer) => answer === 'answers').length > all.length / 2;
  }
}
