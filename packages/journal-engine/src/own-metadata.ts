// Starts a metadata service for a journal whose application supplies none.

import { join } from 'node:path';
import type { MetaDeps, MetaService, StartMetaOptions } from '@robustmq/meta-raft';
import { at } from '@robustmq/stdx/at';
import type { Disk } from '@robustmq/wal';
import { readIdentity } from './disk/directory-lock-and-identity.js';
import { JournalError } from './model/errors.js';
import type { ResolvedJournalOptions } from './model/options.js';

/** Its data is in `meta/` in the journal's first directory. */
export async function startOwnMetadata(
  options: ResolvedJournalOptions,
  member: Pick<StartMetaOptions, 'peers' | 'secret' | 'tls' | 'credentials' | 'bind'>,
  deps: MetaDeps & { readonly disk: Disk },
): Promise<MetaService> {
  const { directories, missingDirectories, nodeId, clusterName } = options;
  const { disk } = deps;
  const first = at(directories, 0);
  const directory = join(first, 'meta');
  if (missingDirectories === 'refused' && !(await disk.exists(first)))
    throw new JournalError('DISK_MISSING', `${first} does not exist: mount its disk, or create the directory`);
  for (const used of (await disk.exists(directory)) ? [] : directories) {
    if ((await readIdentity(disk, used, options)) === undefined) continue;
    const advice = 'pass the client of its metadata service as { meta } in the second argument';
    throw new JournalError(
      'INVALID_OPTION',
      `${used} holds a journal whose metadata is not in ${directory}: ${advice}`,
    );
  }
  const { startMeta } = await import('@robustmq/meta-raft'); // a journal that is given a client needs no Raft
  return await startMeta({ ...member, directory, nodeId, clusterName }, deps);
}
