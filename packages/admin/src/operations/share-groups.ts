// Shared subscriptions. Each broker reports its own members, and the backlogs if it is the group coordinator.

import * as z from 'zod';
import { PAGE, searchIn, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { type ShareGroup, ShareGroupList } from '../api-schemas/index.js';
import { type PeerQueryFanOut, withoutStandbys } from '../peer-queries/peer-query-fan-out.js';
import type { Input } from '../peer-queries/peer-query-schemas.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { defineOperation } from './operation.js';
import { noBrokerAnswered, notFound, unavailable } from './operation-error.js';
import { decodeCursor, pageOf } from './paging.js';

const RESEND_MS_MAX = 30_000;

export const groupName = z.string().min(1).max(65_535).describe('The name in `$share/GROUP/FILTER`.');
export const queueName = groupName.describe('The name of the queue.');

const combine = (one: ShareGroup, other: ShareGroup): ShareGroup => ({
  ...other,
  ...one,
  jobs: one.jobs ?? other.jobs,
  memberCount: one.memberCount + other.memberCount,
  connectedMemberCount: one.connectedMemberCount + other.connectedMemberCount,
  members: [...one.members, ...other.members],
  backlogMessages: one.backlogMessages + other.backlogMessages,
  backlogIsEstimated: one.backlogIsEstimated || other.backlogIsEstimated,
  oldestMessageAgeMs: Math.max(one.oldestMessageAgeMs, other.oldestMessageAgeMs),
  resendingDeadLetters: one.resendingDeadLetters || other.resendingDeadLetters,
  acknowledgedPerSecond: (one.acknowledgedPerSecond ?? 0) + (other.acknowledgedPerSecond ?? 0),
  deadLetters: (one.deadLetters ?? 0) + (other.deadLetters ?? 0),
  deadLettersIncomplete: one.deadLettersIncomplete || other.deadLettersIncomplete,
  warnings: [...new Set([...(one.warnings ?? []), ...(other.warnings ?? [])])],
});

/** Also returns a node that serves clients. Errors: UNAVAILABLE. */
export async function findGroups(query: Input<'share group status'>, cluster: PeerQueryFanOut) {
  const { answers, missing } = await cluster.query('share group status', query);
  const [first] = answers;
  if (first === undefined) throw noBrokerAnswered(missing);
  const groups = new Map<string, ShareGroup>();
  for (const part of answers.flatMap((answer) => answer.groups)) {
    const known = groups.get(part.subscription);
    groups.set(part.subscription, known ? combine(known, part) : part);
  }
  for (const { members } of groups.values()) members.sort((one, other) => (one.clientId < other.clientId ? -1 : 1));
  const silent = withoutStandbys(missing);
  const found = Array.from(groups.values(), (group) => (silent.length > 0 ? markedIfUnreported(group) : group));
  return { groups: found, node: first.node, missing: silent };
}

/** Every broker but the coordinator reports an empty backlog, so that of a silent coordinator would pass for empty. */
function markedIfUnreported(group: ShareGroup): ShareGroup {
  if (group.jobs !== undefined || group.backlogMessages > 0) return group;
  const warning = `The backlog of ${group.subscription} may be on a node that did not respond.`;
  return { ...group, backlogIsEstimated: true, warnings: [...(group.warnings ?? []), warning] };
}

/** Returns the node that dispatches the queues. There is none during a failover. */
export async function findCoordinator(cluster: PeerQueryFanOut) {
  return (await askForCoordinator(cluster)).coordinator;
}

/** Like findCoordinator(). `mayBeOn` has the nodes that did not respond, if one of them may be the coordinator. */
export async function askForCoordinator(cluster: PeerQueryFanOut) {
  const { answers, missing } = await cluster.query('dead letter counts', {});
  const answer = answers.find(({ counts }) => counts !== undefined);
  const coordinator = answer && { node: answer.node, deadLetters: new Map(answer.counts) };
  return { coordinator, mayBeOn: answer ? [] : withoutStandbys(missing) };
}

export const listShareGroups = defineOperation({
  summary: 'Lists the shared subscriptions, with their members and backlog',
  method: 'GET',
  path: '/share-groups',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({
    group: groupName.optional(),
    search: searchIn('the name of the group'),
    includeQueues: z.boolean().default(true).describe('False omits the declared queues.'),
    ...PAGE,
  }),
  output: ShareGroupList,
  run: async ({ group, search, includeQueues, cursor, limit }, { cluster }) => {
    const query = { group, search, withoutQueues: !includeQueues, after: decodeCursor(cursor), limit: limit + 1 };
    const { groups, missing } = await findGroups(query, cluster);
    const page = pageOf(groups, { limit }, (one) => one.subscription);
    return { ...page, unreachableNodes: toUnreachableNodes(missing) };
  },
});

export const resendGroupDeadLetters = defineOperation({
  summary: 'Resends the dead letters of a share group to that group',
  method: 'POST',
  path: '/share-groups/{group}/resend',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ group: groupName }),
  run: async ({ group }, { cluster }) => {
    const { groups: all, node, missing } = await findGroups({ group }, cluster);
    const groups = all.filter(
      ({ declared, memberCount, backlogMessages }) => declared || memberCount + backlogMessages > 0,
    );
    if (groups.length === 0 && missing.length > 0)
      throw unavailable(`No responding node has a member of the group ${group}.${describeMissing(missing)}`);
    if (groups.length === 0)
      throw notFound(
        `The share group ${JSON.stringify(group)} has no members.`,
        'Start a worker first. For $share/workers/jobs/#, the group is workers.',
      );
    if (groups.every(({ maxDeliveries }) => maxDeliveries === undefined))
      throw notFound(
        `The share group ${JSON.stringify(group)} has no delivery limit, and so no dead letter queue.`,
        'Set max_deliveries in its [queues.NAME] table.',
      );
    const coordinator = await findCoordinator(cluster);
    const total = { deadLetters: 0, isComplete: true };
    for (const { subscription } of groups) {
      const response = await cluster.query(
        'resend to group',
        { subscription },
        coordinator?.node ?? node,
        RESEND_MS_MAX,
      );
      const [count] = response.answers;
      if (count === undefined)
        throw unavailable(`The resend to ${subscription} is not confirmed.${describeMissing(response.missing)}`);
      total.deadLetters += count.deadLetters;
      total.isComplete &&= count.isComplete;
    }
    const warnings = all
      .filter((one) => !groups.includes(one) && (one.deadLetters ?? 0) > 0)
      .map(
        ({ subscription, deadLetters = 0 }) =>
          `${subscription} has ${plural(deadLetters, 'dead letter')}. To resend them, first subscribe a worker to it, or give the queue a filter that matches them.`,
      );
    if (total.deadLetters === 0 && total.isComplete)
      return { message: `${group} has no dead letters to resend.`, warnings };
    const count = `${total.isComplete ? '' : 'at least '}${plural(total.deadLetters, 'dead letter')}`;
    return { message: `Resending ${count} to ${group}.`, warnings };
  },
  audit: ({ group }) => `resent the dead letters of the share group ${group}`,
});

export const shareGroupOperations = { listShareGroups, resendGroupDeadLetters };
