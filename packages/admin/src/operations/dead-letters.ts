// The failed jobs of queues. Requests go to the group coordinator, so that only one node holds their index.

import * as z from 'zod';
import { PAGE, Preview, topicFilter } from '../api-schemas/common-fields.js';
import { ChangedDeadLetters, DeadLetter, DeadLetterList, RetryingJobList } from '../api-schemas/index.js';
import { deadLetterEnds } from '../peer-queries/inspection-query-schemas.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { defineOperation, payloadReaderOf } from './operation.js';
import { invalidField, notFound, OperationError, unavailable } from './operation-error.js';
import { decodeCursor, encodeCursor, invalidCursor } from './paging.js';
import { askForCoordinator, queueName } from './share-groups.js';
import { toMessage } from './topics.js';

/** After a failover, the first request waits for the index. */
const TIMEOUT_MS = {
  'retrying jobs': 10_000,
  'dead letters': 10_000,
  'dead letter': 10_000,
  'change dead letters': 60_000,
  'count all dead letters': 60_000,
  'dismiss all dead letters': 60_000,
} as const;
const NAMED_IDS_MAX = 10;

const jobId = z.string().min(1).max(255);

const SELECTION = z.strictObject({
  name: queueName,
  ids: z.array(jobId).min(1).max(1000).optional().describe('Give exactly one of `ids`, `topicFilter` and `all`.'),
  topicFilter: topicFilter.optional(),
  all: z.boolean().optional(),
});
const DISMISSAL = SELECTION.extend({
  beforeOffset: z
    .number()
    .int()
    .min(0)
    .optional()
    .describe('From `confirmWith` of a dry run. Spares the jobs that have failed since.'),
});
type Selection = z.infer<typeof DISMISSAL>;

export const listRetryingJobs = defineOperation({
  summary: 'Lists the jobs of a queue that have failed and wait for their next attempt',
  method: 'GET',
  path: '/queues/{name}/retrying',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ name: queueName, topicFilter: topicFilter.optional(), ...PAGE }),
  output: RetryingJobList,
  run: async ({ cursor, ...input }, { cluster, caller }) => {
    const from = Number(decodeCursor(cursor) ?? 0);
    if (!Number.isSafeInteger(from)) throw invalidCursor();
    const page = await ask(cluster, 'retrying jobs', { ...input, from, reader: payloadReaderOf(caller) });
    return { ...page, nextCursor: page.nextCursor && encodeCursor(page.nextCursor) };
  },
});

export const listDeadLetters = defineOperation({
  summary: 'Lists the dead letters of a queue, without their payloads',
  method: 'GET',
  path: '/queues/{name}/dead-letters',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ name: queueName, topicFilter: topicFilter.optional(), ...PAGE }),
  output: DeadLetterList,
  run: async (input, { cluster, caller }) => {
    const reader = payloadReaderOf(caller);
    const page = await ask(cluster, 'dead letters', { ...input, cursor: decodeCursor(input.cursor), reader });
    return { ...page, nextCursor: page.nextCursor && encodeCursor(page.nextCursor) };
  },
});

export const getDeadLetter = defineOperation({
  summary: 'Returns a dead letter with up to 256 KiB of its payload; a user also needs an access rule for its topic',
  method: 'GET',
  path: '/queues/{name}/dead-letters/{id}',
  role: 'read',
  needs: 'cluster',
  input: z.strictObject({ name: queueName, id: jobId }),
  output: DeadLetter,
  run: async (input, { cluster, caller }) => {
    const { summary, message } = await ask(cluster, 'dead letter', { ...input, username: caller.username });
    const { payload, publisherClientId, properties, publishedAt } = toMessage(message, summary.topic);
    return { ...summary, payload, publisherClientId, properties, ...(message.atMs > 0 && { publishedAt }) };
  },
});

export const retryDeadLetters = defineOperation({
  summary: 'Returns dead letters to their queue',
  method: 'POST',
  path: '/queues/{name}/retry',
  role: 'operate',
  needs: 'cluster',
  input: SELECTION,
  output: ChangedDeadLetters,
  previewOutput: ChangedDeadLetters.extend(Preview.shape),
  preview: async (input, { cluster }) => {
    const { count, warnings } = await change('count', input, cluster);
    const message = `${plural(count, 'dead letter')} would return to the queue ${input.name}, and start with the first attempt.`;
    return { message, count, wouldDelete: {}, warnings };
  },
  run: async (input, { cluster }) => {
    const result = await change('retry', input, cluster);
    return { message: `Returned ${plural(result.count, 'dead letter')} to the queue ${input.name}.`, ...result };
  },
  audit: (input, { count }) => `retried ${plural(count, 'dead letter')} ${describeSelection(input)}`,
});

export const dismissDeadLetters = defineOperation({
  summary: 'Deletes dead letters of a queue',
  method: 'POST',
  path: '/queues/{name}/dismiss',
  role: 'operate',
  needs: 'cluster',
  input: DISMISSAL,
  output: ChangedDeadLetters,
  preview: async (input, { cluster }) => {
    const { count, warnings, confirmWith } = await change('count', input, cluster);
    const message = `${plural(count, 'dead letter')} of the queue ${input.name} would be deleted.`;
    return { message, wouldDelete: { deadLetters: count }, warnings, confirmWith };
  },
  run: async (input, { cluster, audit }) => {
    const result = await change('dismiss', input, cluster).catch(async (error: unknown) => {
      if (error instanceof OperationError && error.code === 'UNAVAILABLE')
        await audit(`tried to dismiss dead letters ${describeSelection(input)}, which no node confirmed`);
      throw error;
    });
    return { message: `Dismissed ${plural(result.count, 'dead letter')} of the queue ${input.name}.`, ...result };
  },
  audit: (input, { count }) => `dismissed ${plural(count, 'dead letter')} ${describeSelection(input)}`,
});

export const dismissAllDeadLetters = defineOperation({
  summary: 'Deletes the dead letters of all queues, share groups and bridges, and their copies under `$refused/`',
  method: 'POST',
  path: '/dead-letters/dismiss',
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({
    before: z.string().optional().describe('From `confirmWith` of a dry run. Spares the later dead letters.'),
  }),
  preview: async ({ before }, { cluster }) => {
    const totals = await ask(cluster, 'count all dead letters', { ends: decodeEnds(before) });
    const { ofQueues, ofOthers, streamMessages, ends } = totals;
    return {
      message: `This would delete ${describeTotals(totals)}.`,
      wouldDelete: { deadLetters: ofQueues + ofOthers, streamMessages },
      confirmWith: { before: encodeCursor(JSON.stringify(ends)) },
    };
  },
  run: async ({ before }, { cluster, audit }) => {
    const totals = await ask(cluster, 'count all dead letters', { ends: decodeEnds(before) });
    const { ends } = totals;
    await ask(cluster, 'dismiss all dead letters', { ends }).catch(async (error: unknown) => {
      if (error instanceof OperationError && error.code === 'UNAVAILABLE')
        await audit('tried to dismiss all dead letters, which no node confirmed');
      throw error;
    });
    // A broker that misses this finds the deletion by itself.
    await cluster.query('dismiss all dead letters', { ends });
    return { message: `Deleted ${describeTotals(totals)}.` };
  },
  audit: () => 'dismissed the dead letters of all queues, share groups and bridges',
});

const describeTotals = (totals: NonNullable<QueryResult<'count all dead letters'>['result']>): string =>
  `${plural(totals.ofQueues, 'dead letter')} of queues, and ${plural(totals.streamMessages, 'message')} under $refused/` +
  (totals.ofOthers > 0 ? `, of which up to ${totals.ofOthers} are dead letters that are stored only there` : '');

/** Errors: INVALID_REQUEST. */
function decodeEnds(before: string | undefined): z.infer<typeof deadLetterEnds> | undefined {
  try {
    return before === undefined ? undefined : deadLetterEnds.parse(JSON.parse(decodeCursor(before) ?? ''));
  } catch {
    throw invalidField('before', 'must come from the confirmWith of a dry run');
  }
}

const describeIds = (ids: readonly string[]): string =>
  ids.slice(0, NAMED_IDS_MAX).join(', ') +
  (ids.length > NAMED_IDS_MAX ? ` and ${ids.length - NAMED_IDS_MAX} more` : '');

const describeSelection = ({ name, ids, topicFilter }: Selection): string =>
  `of the queue ${name} (${ids ? describeIds(ids) : topicFilter ? `topics ${topicFilter}` : 'all'})`;

/** Errors: INVALID_REQUEST, NOT_FOUND, CONFLICT, UNAVAILABLE. */
async function change(action: Input<'change dead letters'>['action'], input: Selection, cluster: PeerQueryFanOut) {
  const { name, ids, topicFilter, all } = input;
  if ([ids !== undefined, topicFilter !== undefined, all].filter(Boolean).length !== 1)
    throw invalidField('ids', 'or topicFilter or all must be given, and only one of them');
  const selection = ids ?? (topicFilter === undefined ? 'all' : { topicFilter });
  const { count, skipped, unknownIds, beforeOffset } = await ask(cluster, 'change dead letters', {
    name,
    action,
    selection,
    beforeOffset: input.beforeOffset,
  });
  const unknown = `The queue ${name} has no dead letter ${describeIds(unknownIds)}.`;
  const stuck = `${plural(skipped, 'dead letter')} cannot be retried until the queue ${name} has a filter that matches ${skipped === 1 ? 'its topic' : 'their topics'}.`;
  if (count === 0 && skipped > 0) throw new OperationError('CONFLICT', stuck);
  if (count === 0 && unknownIds.length > 0) throw notFound(unknown, 'It may have been retried or dismissed already.');
  return {
    count,
    warnings: [...(unknownIds.length > 0 ? [unknown] : []), ...(skipped > 0 ? [stuck] : [])],
    ...(beforeOffset !== undefined && { confirmWith: { beforeOffset } }),
  };
}

/** Errors: UNAVAILABLE, and the broker's refusal. */
async function ask<Name extends keyof typeof TIMEOUT_MS>(
  cluster: PeerQueryFanOut,
  name: Name,
  input: Input<Name>,
): Promise<NonNullable<QueryResult<Name>['result']>> {
  const { coordinator, mayBeOn } = await askForCoordinator(cluster);
  if (mayBeOn.length > 0) throw unavailable(`The state of the queue's jobs is unknown.${describeMissing(mayBeOn)}`);
  if (coordinator === undefined)
    throw unavailable('No node serves dead letters.', 'Try again when the start, failover or upgrade is complete.');
  const { answers, missing } = await cluster.query(name, input, coordinator.node, TIMEOUT_MS[name]);
  const { result, refusal } = answers[0] ?? {};
  if (result !== undefined) return result;
  if (refusal === undefined) throw unavailable(`The request is not confirmed.${describeMissing(missing)}`);
  throw new OperationError(refusal.code, `${refusal.message.replace(/^./, (first) => first.toUpperCase())}.`);
}

export const deadLetterOperations = {
  listRetryingJobs,
  listDeadLetters,
  getDeadLetter,
  retryDeadLetters,
  dismissDeadLetters,
  dismissAllDeadLetters,
};
