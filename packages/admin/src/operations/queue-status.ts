// Lists the declared queues, from the status of their share groups, and returns the history of their backlogs.

import * as z from 'zod';
import { toTimestamp, toUnreachableNodes, WHOLE_PAGE } from '../api-schemas/common-fields.js';
import { Queue, QueueHistory, QueueList, type ShareGroup } from '../api-schemas/index.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { mergeSteps, SPANS, type TimeSeriesStep, wholeSteps } from '../peer-queries/time-series.js';
import { itemOperation } from './item-operation.js';
import { defineOperation } from './operation.js';
import { notFound, requireItem } from './operation-error.js';
import { historyRange, SPAN_OF_RANGE } from './overview.js';
import { pageOf } from './paging.js';
import { discardWarning } from './queues.js';
import { askForCoordinator, findGroups, queueName } from './share-groups.js';

export const listQueues = defineOperation({
  summary: 'Lists the queues, with their jobs, workers and dead letters',
  method: 'GET',
  path: '/queues',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject(WHOLE_PAGE),
  output: QueueList,
  run: async (page, { cluster }) => {
    const { queues, missing } = await findQueues(undefined, cluster);
    return { ...pageOf(queues, page, ({ name }) => name), unreachableNodes: toUnreachableNodes(missing) };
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
  const { queues, missing, isCoordinatorMissing } = await findQueues(name, cluster);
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

async function findQueues(name: string | undefined, cluster: PeerQueryFanOut) {
  const { groups, missing } = await findGroups({ group: name, onlyQueues: true }, cluster);
  const { coordinator, mayBeOn } = await askForCoordinator(cluster); // afterwards, as the first query updates the counts
  const counts = coordinator?.deadLetters;
  const queues = new Map<string, Queue>();
  for (const [queue, deadLetters] of counts ?? [])
    if ((name ?? queue) === queue) queues.set(queue, { name: queue, ...DELETED, deadLetters });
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

export const queueStatusOperations = { listQueues, getQueue, getQueueHistory };
