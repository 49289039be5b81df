// Stores consumer groups in the metadata, as JSON:
//
//   mqtt/<tenant>/kafka/groups/members/<group>    StoredMembers
//   mqtt/<tenant>/kafka/groups/offsets/<group>    a list of TopicOffsets
//
// Every write compares the revision of the members key. A coordinator rewrites that key when it loads the group, which
// fences its predecessor. All functions reject with a MetaError.

import { type Compare, type MetaClient, type Operation, unchanged } from '@robustmq/meta-raft/client';
import { METADATA_PREFIX } from '../api/runtime.js';
import type { TopicOffsets } from './committed-offsets.js';
import type { GroupReader } from './group-readers.js';
import { type Generation, NO_GENERATION } from './membership.js';

export interface StoredMembers extends Generation {
  /** The shard and the partition epoch under which the members read each topic. */
  readonly layouts: readonly (readonly [topic: string, layout: string])[];
  /** When the group last had members or committed. Not updated more often than hourly while nothing else changes. */
  readonly usedMs: number;
  /** Absent if no reader is known, as in a group that an earlier release has written. */
  readonly readers?: readonly GroupReader[] | undefined;
}

export interface StoredGroup extends StoredMembers {
  readonly id: string;
  /** The revision of the members key, or 0 if the group is not stored. */
  readonly revision: number;
  readonly offsets: readonly TopicOffsets[];
}

const MEMBERS = `${METADATA_PREFIX}groups/members/`;
const OFFSETS = `${METADATA_PREFIX}groups/offsets/`;
/** With the largest groups, a page is 4 MiB. */
const PAGE_KEYS = 16;

/** Reads a group and fences earlier coordinators. Returns undefined if another one has just written it. */
export async function claimGroup(meta: MetaClient, id: string): Promise<StoredGroup | undefined> {
  const key = MEMBERS + id;
  const found = await meta.get(key);
  if (found === undefined) return { ...NO_GENERATION, layouts: [], usedMs: 0, id, revision: 0, offsets: [] };
  const { succeeded, revision, results } = await meta.transact({
    when: [unchanged(key, found)],
    then: [{ get: { key: OFFSETS + id } }, { put: { key, value: found.value } }],
  });
  const [read] = results;
  return succeeded && read && 'get' in read ? decode(id, revision, found.value, read.get.kvs[0]?.value) : undefined;
}

/**
 * Writes the keys that differ, or only checks the conditions if none does. Without `after`, it deletes the group.
 * Returns the revision of the members key, or undefined after a conflict.
 */
export async function writeGroup(
  meta: MetaClient,
  { before, after }: { readonly before: StoredGroup; readonly after: StoredGroup | undefined },
  condition: Compare,
): Promise<number | undefined> {
  const operation = (prefix: string, encode: (group: StoredGroup) => string): Operation[] => {
    const key = prefix + before.id;
    const json = after && encode(after);
    if (json === undefined) return [{ delete: { key } }];
    return json === encode(before) ? [] : [{ put: { key, value: Buffer.from(json) } }];
  };
  const members = operation(MEMBERS, ({ generation, protocol, leader, members, layouts, usedMs, readers }) =>
    JSON.stringify({ generation, protocol, leader, members, layouts, usedMs, readers }),
  );
  const { succeeded, revision } = await meta.transact({
    when: [unchanged(MEMBERS + before.id, { modRevision: before.revision }), condition],
    then: [...members, ...operation(OFFSETS, ({ offsets }) => JSON.stringify(offsets))],
  });
  if (!succeeded) return undefined;
  return members.length === 0 ? before.revision : revision;
}

export const countGroups = async (meta: MetaClient): Promise<number> =>
  (await meta.range({ prefix: MEMBERS }, { limit: 1 })).count;

/** Yields the groups whose id follows `after`, in order. It holds only one page, because all may take 512 MiB. */
export async function* listGroups(meta: MetaClient, after = ''): AsyncGenerator<StoredGroup> {
  for (let last = after, count = PAGE_KEYS; count === PAGE_KEYS; ) {
    const { kvs, revision } = await meta.range({ prefix: MEMBERS }, { after: MEMBERS + last, limit: PAGE_KEYS });
    count = kvs.length;
    if (count === 0) return;
    // Only a group with a members key has offsets, so the same page of offsets covers these groups.
    const offsets = await meta.range({ prefix: OFFSETS }, { after: OFFSETS + last, limit: PAGE_KEYS, revision });
    for (const { key, value, modRevision } of kvs) {
      last = key.slice(MEMBERS.length);
      yield decode(last, modRevision, value, offsets.kvs.find((one) => one.key === OFFSETS + last)?.value);
    }
  }
}

function decode(id: string, revision: number, members: Buffer, offsets: Buffer | undefined): StoredGroup {
  return { ...JSON.parse(members.toString()), id, revision, offsets: JSON.parse(offsets?.toString() ?? '[]') };
}
