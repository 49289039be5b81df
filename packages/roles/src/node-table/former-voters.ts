// Records the nodes that were removed from the metadata membership but still run a journal. This is stored because the
// roles of a stopped node may be unknown or outdated. If the journal mistook such a node for one that has left the
// cluster, it could acknowledge writes with only one of three replicas.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { keyOf } from './node-keys.js';
import { departedMembers, type NodeRow } from './node-rows.js';

export class FormerVoters {
  readonly #meta: MetaClient;
  readonly #recorded = new Set<number>();
  readonly #read = new Set<number>();

  constructor(meta: MetaClient) {
    this.#meta = meta;
  }

  /** Reads and writes at most once for each removed member. Errors: MetaError. */
  async update(rows: readonly NodeRow[], removed: readonly number[]): Promise<void> {
    for (const { id, isInJournal, decommission, registration } of rows) {
      if (!removed.includes(id) || !isInJournal || decommission === 'removed' || this.#recorded.has(id)) continue;
      const key = keyOf('formerVoter', id);
      if (registration?.roles.includes('meta') === false) {
        await this.#meta.put(key, Buffer.from('{}'));
        this.#recorded.add(id);
      } else if (registration === undefined && !this.#read.has(id)) {
        if (await this.#meta.get(key)) this.#recorded.add(id);
        this.#read.add(id);
      }
    }
  }

  /** Those of the removed members that are not expected back. */
  departed(rows: readonly NodeRow[], removed: readonly number[]): number[] {
    const expected = rows.filter(({ id, decommission }) => this.#recorded.has(id) && decommission !== 'removed');
    return departedMembers(rows, removed).filter((member) => expected.every(({ id }) => id !== member));
  }
}
