// Marks the settings record of a node that has restarted without its broker role. The mark is stored because the node's
// roles may be unknown once it stops. A broker of any release removes the mark when it records its settings again.

import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { keyOf } from './node-keys.js';
import type { NodeRow } from './node-rows.js';

/** Marks the records that are not marked yet, which is rarely any. Every node runs this. Errors: MetaError. */
export async function markFormerBrokers(meta: MetaClient, rows: readonly NodeRow[]): Promise<void> {
  for (const { id, state, formerSettings, entries } of rows) {
    if (state !== 'active' || formerSettings === undefined || formerSettings.isFormer) continue;
    const key = keyOf('settings', id);
    await meta.transact({
      when: [unchanged(key, entries.settings), unchanged(keyOf('registration', id), entries.registration)],
      then: [{ put: { key, value: Buffer.from(JSON.stringify({ ...formerSettings, isFormer: true })) } }],
    });
  }
}
