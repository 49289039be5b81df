// Records the names of the share groups that have a stored cursor, because storage cannot list them. A new coordinator
// uses the names to delete the cursors of groups without members.
//
//   mqtt/<tenant>/groups/<group>/<filter>    the value is <group>/<filter>; a long name is hashed in the key
//
// A name is recorded before its cursor is stored, and is deleted after the cursor.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { filterInKey } from '../../cluster/exclusive-subscription-locks.js';
import { readPrefix } from '../../storage/metadata/read-prefix.js';
import type { GroupName } from '../jobs/share-groups.js';

export class StoredGroupNames {
  readonly #meta: MetaClient;
  readonly #prefix: string;
  readonly #recorded = new Set<string>();

  constructor(meta: MetaClient, tenant: string) {
    this.#meta = meta;
    this.#prefix = `mqtt/${tenant}/groups/`;
  }

  /** Reads the names of all recorded groups. Errors: MetaError. */
  async read(): Promise<readonly GroupName[]> {
    const { entries } = await readPrefix(this.#meta, this.#prefix);
    for (const name of entries.keys()) this.#recorded.add(this.#prefix + name);
    return Array.from(entries.values(), (name) => {
      const [group = '', ...levels] = name.toString('utf8').split('/'); // group names contain no slash
      return { group, filter: levels.join('/') };
    });
  }

  /** Errors: MetaError. */
  async add(name: GroupName): Promise<void> {
    const key = this.#keyOf(name);
    if (this.#recorded.has(key)) return;
    await this.#meta.put(key, Buffer.from(`${name.group}/${name.filter}`));
    this.#recorded.add(key);
  }

  /** Errors: MetaError. */
  async remove(name: GroupName): Promise<void> {
    const key = this.#keyOf(name);
    this.#recorded.delete(key);
    await this.#meta.delete({ key });
  }

  #keyOf({ group, filter }: GroupName): string {
    return this.#prefix + filterInKey(`${group}/${filter}`);
  }
}
