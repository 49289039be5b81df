// Records the nodes that were removed from the metadata membership but still run a journal. This is stored because the
// roles of a stopped node may be unknown or outdated. If the journal mistook such a node for one that has left the
// cluster, it could acknowledge writes with only one of three replicas.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { keyOf } from './node-keys.js';
import { departedMembers, type NodeRow } from './node-rows.js';

export class FormerVoters {
  readonly #meta: MetaClient;
  /** The nodes whose `formerVoter` key is known to exist. */
  readonly #formerVoters = new Set<number>();
  /** The unregistered nodes whose key has been looked up, whether or not it exists. */
  readonly #lookedUp = new Set<number>();

  constructor(meta: MetaClient) {
    this.#meta = meta;
  }

  /** Reads and writes at most once for each removed member. Errors: MetaError. */
  async update(rows: readonly NodeRow[], removed: readonly number[]): Promise<void> {
    for (const { id, isInJournal, decommission, registration } of rows) {
      if (!removed.includes(id) || !isInJournal || decommission === 'removed' || this.#formerVoters.has(id)) continue;
      const key = keyOf('formerVoter', id);
      if (registration?.roles.includes('meta') === false) {
        await this.#meta.put(key, Buffer.from('{}'));
        this.#formerVoters.add(id);
      } else if (registration === undefined && !this.#lookedUp.has(id)) {
        if (await this.#meta.get(key)) this.#formerVoters.add(id);
        this.#lookedUp.add(id);
      }
    }
  }

  /** Those of the removed members that are not expected back. */
  departed(rows: readonly NodeRow[], removed: readonly number[]): number[] {
    const expected = rows.filter(({ id, decommission }) => this.#formerVoters.has(id) && decommission !== 'removed');
    return departedMembers(rows, removed).filter((member) => expected.every(({ id }) => id !== member));
  }
}
