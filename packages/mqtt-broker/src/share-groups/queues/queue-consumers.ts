// Restricts a queue to the users that its `consumers` option names.

import { isDeepStrictEqual } from 'node:util';
import type { Acl } from '../../access/acl.js';
import type { QueueEntry, ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';

/** Keeps the consumers in the ACL up to date. `onChange` must authorize the existing subscriptions again. */
export function enforceConsumers(policies: ShareGroupPolicies, { consumers }: Acl, onChange: () => void): void {
  const update = (groups: Iterable<string>): boolean => {
    const changed = [...groups].filter(
      (group) => !isDeepStrictEqual(consumers.get(group), policies.get(group)?.consumers),
    );
    for (const group of changed) {
      const users = policies.get(group)?.consumers;
      if (users === undefined) consumers.delete(group);
      else consumers.set(group, users);
    }
    return changed.length > 0;
  };
  update(policies.all.map(({ group }) => group));
  policies.onChange((groups) => update(groups) && onChange());
}

/** Returns the warning for a server whose access rules do not restrict share groups. */
export function openQueueWarning({ group, filter, consumers }: QueueEntry): string[] {
  if (filter === undefined || consumers) return [];
  return [
    `Any client that may read ${filter} can consume the jobs of the queue ${group}. Name the users of its workers in queues.${group}.consumers, or with queues add ${group} --consumer USER.`,
  ];
}
