// Restricts a queue to the users that its `consumers` option names.

import { isDeepStrictEqual } from 'node:util';
import type { Acl } from '../../access/acl.js';
import type { QueueOptions, ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';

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

/** A reader that joins a queue takes its jobs, so the permission to read must not admit it by omission. */
export const whyConsumersNeeded = (group: string): string =>
  `the new queue ${group} must name its consumers, because any client that the access rules let read its topics could take its jobs. List the users of its workers in queues.${group}.consumers, or with queues add ${group} --consumer USER; ["*"] admits every reader`;

/** Whether an entry declares a queue, and leaves open who may consume it. */
export const omitsConsumers = ({ filter, consumers }: QueueOptions): boolean =>
  filter !== undefined && consumers === undefined;
