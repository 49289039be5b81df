/** A Raft group id from 1 to 255. Ids are stored on disk and sent between nodes, so their meaning never changes. */
export type GroupId = number;

/** The possible groups. Each has its own log, state, revisions and snapshots. The `metadata` group always exists. */
export const GROUP_IDS = { metadata: 1, mqtt: 2, offset: 3 } as const satisfies Record<string, GroupId>;

export type GroupName = keyof typeof GROUP_IDS;

export function isGroupName(name: string): name is GroupName {
  return Object.hasOwn(GROUP_IDS, name);
}

export function groupNameOf(group: GroupId): GroupName | undefined {
  const found = Object.entries(GROUP_IDS).find(([, id]) => id === group)?.[0];
  return found !== undefined && isGroupName(found) ? found : undefined;
}
