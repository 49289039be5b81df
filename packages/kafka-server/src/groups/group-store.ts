// Stores consumer groups in the metadata, as JSON:
//
//   mqtt/<tenant>/kafka/groups/members/<group>    StoredMembers
//   mqtt/<tenant>/kafka/groups/offsets/<group>    a list of TopicOffsets
//
// Every write compares the revision of the members key. A coordinator rewrites that key when it loads the group, which
// fences its predecessor.

import { type Compare, type MetaClient, type Operation, unchanged } from '@robustmq/meta-raft/client';
import type { TopicOffsets } from './committed-offsets.js';
import type { Generation } from './membership.js';

export interface StoredMembers extends Generation {
  /** The shard and the partition epoch under which the members read each topic. */
  readonly layouts: readonly (readonly [topic: string, layout: string])[];
  /** When the group last had members or committed. Not updated more often than hourly while nothing else changes. */
  readonly usedMs: number;
}

export interface StoredGroup {
  readonly id: string;
  readonly members: StoredMembers;
  readonly offsets: readonly TopicOffsets[];
}

/** The JSON of the keys to write. `null` deletes the group. */
export type GroupChange = { readonly members: string | undefined; readonly offsets: string | undefined } | null;

/** With the largest groups, a page is 4 MiB. */
const PAGE_KEYS = 16;

export class GroupStore {
  readonly #meta: MetaClient;
  readonly #members: string;
  readonly #offsets: string;

  /** `prefix` is `mqtt/<tenant>/kafka/`. All methods reject with a MetaError. */
  constructor(meta: MetaClient, prefix: string) {
    this.#meta = meta;
    this.#members = `${prefix}groups/members/`;
    this.#offsets = `${prefix}groups/offsets/`;
  }

  /** Reads a group and fences earlier coordinators. The revision is 0 if the group does not exist. */
  async claim(
    id: string,
  ): Promise<{ readonly group: StoredGroup | undefined; readonly revision: number } | 'conflict'> {
    const key = this.#members + id;
    const found = await this.#meta.get(key);
    if (found === undefined) return { group: undefined, revision: 0 };
    const { succeeded, revision, results } = await this.#meta.transact({
      when: [unchanged(key, found)],
      then: [{ get: { key: this.#offsets + id } }, { put: { key, value: found.value } }],
    });
    const [read] = results;
    if (!succeeded || read === undefined || !('get' in read)) return 'conflict';
    return { group: decode(id, found.value, read.get.kvs[0]?.value), revision };
  }

  /** Returns the new revision of the members key. An empty change only checks the conditions. */
  async write(
    { id, revision }: { readonly id: string; readonly revision: number },
    change: GroupChange,
    condition: Compare,
  ): Promise<number | 'conflict'> {
    const operation = (key: string, json: string | undefined): Operation[] => {
      if (change === null) return [{ delete: { key } }];
      return json === undefined ? [] : [{ put: { key, value: Buffer.from(json) } }];
    };
    const result = await this.#meta.transact({
      when: [unchanged(this.#members + id, { modRevision: revision }), condition],
      then: [...operation(this.#members + id, change?.members), ...operation(this.#offsets + id, change?.offsets)],
    });
    if (!result.succeeded) return 'conflict';
    if (change === null) return 0;
    return change.members === undefined ? revision : result.revision;
  }

  async count(): Promise<number> {
    return (await this.#meta.range({ prefix: this.#members }, { limit: 1 })).count;
  }

  /** Returns all groups, ordered by id. */
  async list(): Promise<StoredGroup[]> {
    const members = await this.#readAll(this.#members);
    const offsets = members.size === 0 ? members : await this.#readAll(this.#offsets);
    return Array.from(members, ([id, value]) => decode(id, value, offsets.get(id)));
  }

  async #readAll(prefix: string): Promise<ReadonlyMap<string, Buffer>> {
    const values = new Map<string, Buffer>();
    for (let page: { readonly after?: string } = {}; ; ) {
      const { kvs } = await this.#meta.range({ prefix }, { ...page, limit: PAGE_KEYS });
      for (const { key, value } of kvs) values.set(key.slice(prefix.length), value);
      const last = kvs[PAGE_KEYS - 1];
      if (last === undefined) return values;
      page = { after: last.key };
    }
  }
}

function decode(id: string, members: Buffer, offsets: Buffer | undefined): StoredGroup {
  return { id, members: JSON.parse(members.toString()), offsets: JSON.parse(offsets?.toString() ?? '[]') };
}
