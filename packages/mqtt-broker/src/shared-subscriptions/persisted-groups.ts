// The share groups that have a place in storage, which cannot list them: the next broker that hands out finds the
// groups without a member here, and deletes their places.
//
//   mqtt/<tenant>/groups/<group>/<filter>    the same <group>/<filter>, of which the key has a hash where it is long
//
// A name is noted before its place is stored, and goes after that.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { filterInKey } from '../cluster/exclusive-filters.js';
import { entriesBelow } from '../metadata/entries-below.js';
import type { GroupName } from './share-groups.js';

export class KeptGroups {
  readonly #meta: MetaClient;
  readonly #prefix: string;
  readonly #noted = new Set<string>();

  constructor(meta: MetaClient, tenant: string) {
    this.#meta = meta;
    this.#prefix = `mqtt/${tenant}/groups/`;
  }

  /** Reads the names of all groups whose places any broker has noted. Errors: MetaError. */
  async read(): Promise<readonly GroupName[]> {
    const { entries } = await entriesBelow(this.#meta, this.#prefix);
    for (const name of entries.keys()) this.#noted.add(this.#prefix + name);
    return Array.from(entries.values(), (name) => {
      const [group = '', ...levels] = name.toString('utf8').split('/'); // a group holds no slash
      return { group, filter: levels.join('/') };
    });
  }

  /** Errors: MetaError. */
  async add(name: GroupName): Promise<void> {
    const key = this.#keyOf(name);
    if (this.#noted.has(key)) return;
    await this.#meta.put(key, Buffer.from(`${name.group}/${name.filter}`));
    this.#noted.add(key);
  }

  /** Errors: MetaError. */
  async remove(name: GroupName): Promise<void> {
    const key = this.#keyOf(name);
    this.#noted.delete(key);
    await this.#meta.delete({ key });
  }

  #keyOf({ group, filter }: GroupName): string {
    return this.#prefix + filterInKey(`${group}/${filter}`);
  }
}
