// Lists the declared queues, from the status of their share groups, and returns the history of their backlogs.

import { containing } from '@robustmq/mqtt-broker/internal';
import type { MissingNode } from '@robustmq/roles';
import * as z from 'zod';
import { searchIn, toTimestamp, toUnreachableNodes, WHOLE_PAGE } from '../api-schemas/common-fields.js';
import { Queue, QueueHistory, QueueList, QueueProblems, type ShareGroup } from '../api-schemas/index.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { Input } from '../peer-queries/peer-query-schemas.js';
import { mergeSteps, SPANS, type TimeSeriesStep, wholeSteps } from '../peer-queries/time-series.js';
import { itemOperation } from './item-operation.js';
import { defineOperation } from './operation.js';
import { notFound, requireItem } from './operation-error.js';
import { historyRange, SPAN_OF_RANGE } from './overview.js';
import { decodeCursor, pageOf } from './paging.js';
import { discardWarning } from './queues.js';
import { askForCoordinator, findGroups, queueName } from './share-groups.js';

/** A broker can measure this many backlogs within the timeout of one query. Others would keep an outdated count. */
const QUEUES_PER_QUERY = 100;
const UNATTENDED_MAX = 20;

export const listQueues = defineOperation({
  summary: 'Lists the queues, with their jobs, workers and dead letters',
  method: 'GET',
  path: '/queues',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ search: searchIn('the name'), ...WHOLE_PAGE }),
  output: QueueList,
  run: async ({ search, limit, cursor: start }, { cluster }) => {
    const matches = containing(search);
    const items: Queue[] = [];
    const silent: MissingNode[] = [];
    let cursor = start;
    do {
      const count = Math.min(limit - items.length, QUEUES_PER_QUERY);
      const queuePage = { after: decodeCursor(cursor), limit: count + 1 };
      const { queues, missing } = await findQueues({ search, queuePage }, cluster);
      // A queue beyond those that were asked for seems deleted if it has dead letters, but it is also beyond the page.
      const page = pageOf(
        queues.filter(({ name }) => matches(name)),
        { limit: count, cursor },
        ({ name }) => name,
      );
      items.push(...page.items);
      silent.push(...missing);
      cursor = page.nextCursor;
    } while (cursor !== undefined && items.length < limit);
    return { items, nextCursor: cursor, unreachableNodes: toUnreachableNodes(silent) };
  },
});

const getQueueProblems = defineOperation({
  summary: 'Summarizes the queues that have jobs but no worker, and those that have dead letters',
  method: 'GET',
  path: '/queue-problems',
  role: 'view',
  needs: 'cluster',
  output: QueueProblems,
  run: async (_, { cluster }) => {
    const { queues, missing } = await findQueues(
      { queuePage: { limit: UNATTENDED_MAX + 1, onlyUnattended: true } },
      cluster,
    );
    queues.sort((one, other) => (one.name < other.name ? -1 : 1));
    const unattended = queues.flatMap(({ name, jobs, connectedWorkerCount }) => {
      if (jobs === undefined || connectedWorkerCount > 0) return [];
      const count = jobs.waiting + jobs.retrying + jobs.running;
      return count === 0 ? [] : { name, jobs: count, jobsAreEstimated: jobs.waitingIsEstimated };
    });
    const failed = queues.filter(({ deadLetters }) => deadLetters);
    return {
      withoutWorkers: { queues: unattended.slice(0, UNATTENDED_MAX), hasMore: unattended.length > UNATTENDED_MAX },
      withDeadLetters: {
        queueCount: failed.length,
        firstQueue: failed[0]?.name,
        deadLetters: failed.reduce((sum, { deadLetters = 0 }) => sum + deadLetters, 0),
      },
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

export const getQueue = itemOperation(listQueues, {
  noun: 'queue',
  input: z.strictObject({ name: queueName }),
  output: Queue,
  find: ({ name }, { cluster }) => findQueue(name, cluster),
});

/** Every broker knows the active queues, but only the coordinator knows the deleted ones. Errors: UNAVAILABLE. */
async function findQueue(name: string, cluster: PeerQueryFanOut): Promise<Queue | undefined> {
  const { queues, missing, isCoordinatorMissing } = await findQueues({ group: name }, cluster);
  const [queue] = queues;
  if (queue === undefined && !isCoordinatorMissing) return undefined;
  const unreachableNodes = toUnreachableNodes(missing);
  return { ...requireItem(queue, `queue ${name}`, unreachableNodes), ...(missing.length > 0 && { unreachableNodes }) };
}

export const getQueueHistory = defineOperation({
  summary: 'Returns the past backlog of a queue',
  method: 'GET',
  path: '/queues/{name}/history',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ name: queueName, range: historyRange }),
  output: QueueHistory,
  run: async ({ name, range }, { cluster, clock }) => {
    const span = SPAN_OF_RANGE[range];
    // Each broker has the periods in which it was the coordinator.
    const { answers, missing } = await cluster.query('queue history', { queue: name, span });
    const byTime = new Map<number, TimeSeriesStep>();
    for (const { nowMs, steps } of answers)
      for (const step of steps) {
        const atMs = step.atMs + wholeSteps(clock.wallTime() - nowMs, span); // corrects that node's clock skew
        byTime.set(atMs, mergeSteps(byTime.get(atMs), { ...step, atMs }));
      }
    if (byTime.size === 0 && (await findQueue(name, cluster)) === undefined)
      throw notFound(`There is no queue ${JSON.stringify(name)}.`);
    return {
      intervalSeconds: SPANS[span].everyMs / 1000,
      points: [...byTime.values()]
        .sort((one, other) => one.atMs - other.atMs)
        .map(({ atMs, value, least, most }) => ({ time: toTimestamp(atMs), mean: value, min: least, max: most })),
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

async function findQueues(query: Input<'share group status'>, cluster: PeerQueryFanOut) {
  const { groups, missing } = await findGroups({ ...query, onlyQueues: true }, cluster);
  const { coordinator, mayBeOn } = await askForCoordinator(cluster); // afterwards, as the first query updates the counts
  const counts = coordinator?.deadLetters;
  const queues = new Map<string, Queue>();
  for (const [queue, deadLetters] of counts ?? [])
    if ((query.group ?? queue) === queue) queues.set(queue, { name: queue, ...DELETED, deadLetters });
  for (const group of groups.filter(({ declared }) => declared)) {
    // During an upgrade, the dead letters may still be in their stream.
    const deadLetters = counts ? (counts.get(group.group) ?? 0) : group.deadLetters || undefined;
    queues.set(group.group, { ...toQueue(group), deadLetters });
  }
  for (const { group, warnings = [], declared, memberCount } of groups)
    if (!declared && memberCount > 0) {
      const queue = queues.get(group);
      if (queue !== undefined) queue.warnings = [...new Set([...queue.warnings, ...warnings])];
    }
  return { queues: [...queues.values()], missing: [...missing, ...mayBeOn], isCoordinatorMissing: mayBeOn.length > 0 };
}

const DELETED: Omit<Queue, 'name'> = {
  state: 'deleted',
  deadLettersIncomplete: false,
  oldestJobAgeMs: 0,
  acknowledgedPerSecond: 0,
  connectedWorkerCount: 0,
  workers: [],
  warnings: [],
};

/** The schema drops the fields that only a group has. */
const toQueue = (group: ShareGroup): Queue =>
  Queue.parse({
    ...group,
    name: group.group,
    state: 'active',
    deadLettersIncomplete: group.deadLettersIncomplete ?? true,
    oldestJobAgeMs: group.oldestMessageAgeMs,
    acknowledgedPerSecond: group.acknowledgedPerSecond ?? 0,
    connectedWorkerCount: group.connectedMemberCount,
    workers: group.members,
    warnings: [...(group.warnings ?? []), ...discardWarning(group.group, group)],
  } satisfies Queue);

export const queueStatusOperations = { listQueues, getQueueProblems, getQueue, getQueueHistory };
