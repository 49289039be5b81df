// Prevents two brokers in one process from using the same storage. Otherwise a message acknowledged by one broker would
// never reach the other broker's sessions. Across processes, the storage itself or a claim prevents this.

import { processWide } from '@robustmq/stdx/module-copies';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';

/** The tenants that are served from each storage. */
const held = processWide('storageTenants', () => new WeakMap<ShardStorage, Set<string>>());

/**
 * Locks the storages for a tenant. Does nothing if `succeeds` is set, because successive broker instances use claims
 * and overlap briefly. Errors: STORAGE_IN_USE.
 */
export function lockStorages(
  storages: readonly ShardStorage[],
  { tenant, succeeds }: { readonly tenant: string; readonly succeeds: boolean },
): { release(): void } {
  if (succeeds) return { release: () => {} };
  const all = [...new Set(storages)];
  if (all.some((storage) => held.get(storage)?.has(tenant)))
    throw new MqttError(
      'STORAGE_IN_USE',
      'another broker of this process uses this storage, and neither would see the other’s messages. Close that one ' +
        'first, or give this broker its own storage or a different engine.tenant',
    );
  for (const storage of all) held.set(storage, (held.get(storage) ?? new Set()).add(tenant));
  return {
    release: () => {
      for (const storage of all) held.get(storage)?.delete(tenant);
    },
  };
}
