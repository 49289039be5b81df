// The id that distinguishes a cluster's backups from those of other clusters, which may have the same name. It is
// stored in the metadata, so a cluster that starts empty gets a new one. A restore deletes it.

import { randomBytes } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { BACKUP_KEYS } from '@robustmq/roles';

/** Creates the id on first use. The caller holds the backup lock. Errors: MetaError. */
export async function ensureClusterId(meta: MetaClient): Promise<string> {
  const found = (await meta.get(BACKUP_KEYS.clusterId))?.value.toString();
  if (found !== undefined && /^[0-9a-f]{8}$/.test(found)) return found;
  const id = randomBytes(4).toString('hex');
  await meta.put(BACKUP_KEYS.clusterId, Buffer.from(id));
  return id;
}
