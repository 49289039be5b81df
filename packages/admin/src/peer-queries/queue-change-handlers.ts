// Checks and applies the change of a declared queue on this node's broker.

import type { QueueDeclaration, QueueOptions } from '@robustmq/mqtt-broker';
import type { QueueManager, RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Input, QueryResult } from './peer-query-schemas.js';

type Change = Input<'check queue change'>;
type Refusal = NonNullable<QueryResult<'change queue'>['refusal']>;

/** Within the timeout of a query between nodes. */
const WAIT_MS_MAX = 1000;
const NAMED_WORKERS_MAX = 10;
const REFUSALS: Readonly<Record<string, Refusal['code']>> = {
  INVALID_ARGUMENT: 'INVALID_REQUEST',
  QUEUE_NOT_FOUND: 'NOT_FOUND',
  INVALID_OPTION: 'INVALID_REQUEST',
  QUEUE_CONFLICT: 'CONFLICT',
  QUOTA_EXCEEDED: 'CONFLICT',
};

export async function checkQueueChange(
  change: Change,
  { admin, queues }: RunningBroker,
): Promise<QueryResult<'check queue change'>> {
  const stored = admin.shareGroups.declaration(change.group);
  const queue = changed(change, queues);
  try {
    if (queue === undefined) admin.shareGroups.checkDeletion(change.group);
    const warnings = queue && admin.shareGroups.checkDeclaration(queue);
    const isPurged = stored !== undefined && stored.filter !== queue?.filter;
    const deleted = isPurged ? await admin.deletionPreview.ofQueue(stored, queue?.filter) : undefined;
    const retries = queue && { maxDeliveries: queue.deliveriesMax, retryDelayMs: queue.retryDelayMs };
    const members = queue && change.fields?.consumers ? admin.shareGroups.excludedMembers(queue) : [];
    const excluded = { count: members.length, clientIds: members.slice(0, NAMED_WORKERS_MAX) };
    return { storedFilter: stored?.filter, deleted, warnings, retries, excluded };
  } catch (error) {
    return { refusal: toRefusal(error) };
  }
}

export async function changeQueue(
  change: Input<'change queue'>,
  { admin: { shareGroups }, queues }: RunningBroker,
  clock: Clock,
): Promise<QueryResult<'change queue'>> {
  const { group, storedFilter: replacesFilter } = change;
  const queue = changed(change, queues);
  try {
    const changing = queue ? shareGroups.declare(queue, { replacesFilter }) : shareGroups.delete(group);
    return { isPending: (await waitAtMost(clock, WAIT_MS_MAX, changing)) === 'late' };
  } catch (error) {
    return { refusal: toRefusal(error) };
  }
}

/** Returns undefined for a deletion. */
function changed({ group, fields, withDefaults = false }: Change, queues: QueueManager): QueueDeclaration | undefined {
  if (fields === undefined) return undefined;
  const { topicFilter: filter, maxDeliveries: deliveriesMax, maxInflight: inflightMax, ...others } = fields;
  const options = { ...others, filter, deliveriesMax, inflightMax } as QueueOptions; // the broker checks the strategy
  return queues.resolve(group, options, { withDefaults });
}

export function toRefusal(error: unknown): Refusal {
  if (!(error instanceof CodedError)) throw error;
  return { code: REFUSALS[error.code] ?? 'UNAVAILABLE', message: error.message };
}
