// Deletes offline sessions in bulk. Each broker deletes its own, for a bounded time per request.

import { formatInteger } from '@robustmq/stdx/internal/wording';
import * as z from 'zod';
import { timeInput, toTimestamp, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { DeletedSessions } from '../api-schemas/index.js';
import { unsearchedNodes } from '../peer-queries/peer-query-fan-out.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { describeQueued, previewDeletion, withCounts } from './message-deletion.js';
import { defineOperation } from './operation.js';
import { invalidField } from './operation-error.js';

const REQUEST_MS_MAX = 4_000;
/** Sessions are often deleted because a node is low on memory, and such a node is slow. */
const QUERY_MS_MAX = 10_000;
const EXAMPLES_MAX = 5;

const Selector = z.strictObject({
  offlineForSeconds: z
    .number()
    .min(0)
    .optional()
    .describe('Only sessions that have been offline for at least this long.'),
  clientIdPattern: z
    .string()
    .min(1)
    .max(1024)
    .optional()
    .describe('The whole client id, in which `*` stands for any text.'),
  asOf: timeInput.optional().describe('Only sessions that already matched at this time, such as that of a preview.'),
});
type Selector = z.output<typeof Selector>;

export const deleteSessions = defineOperation({
  summary: 'Deletes offline sessions by offline time or client id, except those of bridges; repeat until none remain',
  method: 'DELETE',
  path: '/sessions',
  role: 'operate',
  needs: 'cluster',
  input: Selector,
  output: DeletedSessions,
  preview: async (given, { cluster, clock }) => {
    assertSelective(given);
    const selector = relativeTo(clock.wallTime(), given);
    const confirmWith = { asOf: given.asOf ?? toTimestamp(clock.wallTime()) };
    const [found, deletion] = await Promise.all([
      cluster.query('offline sessions', { ...selector, limit: EXAMPLES_MAX }, 'brokers', QUERY_MS_MAX),
      previewDeletion({ change: 'offline sessions', ...selector }, cluster, 'brokers', QUERY_MS_MAX),
    ]);
    const sessions = found.answers.reduce((sum, { total }) => sum + total, 0);
    const examples = found.answers
      .flatMap(({ clientIds }) => clientIds)
      .slice(0, EXAMPLES_MAX)
      .map((id) => JSON.stringify(id));
    const { subscriptions, queuedMessages } = deletion.counts;
    const contents = `${plural(subscriptions, 'subscription')} and ${describeQueued(queuedMessages, deletion.isExact)}`;
    const message =
      sessions === 0
        ? 'No offline session matches.'
        : `${plural(sessions, 'offline session')} would be deleted, with ${contents}: ${examples.join(', ')}${sessions > examples.length ? ' and others' : ''}.`;
    const isComplete = deletion.isComplete && unsearchedNodes(found).length === 0;
    return withCounts({ message, wouldDelete: { sessions }, confirmWith }, { ...deletion, isComplete });
  },
  run: async (selector, { cluster, clock }) => {
    assertSelective(selector);
    const deadlineMs = clock.now() + REQUEST_MS_MAX;
    for (let deletedCount = 0; ; ) {
      const round = await cluster.query(
        'delete offline sessions',
        relativeTo(clock.wallTime(), selector),
        'brokers',
        QUERY_MS_MAX,
      );
      deletedCount += round.answers.reduce((sum, { deleted }) => sum + deleted, 0);
      const remainingCount = round.answers.reduce((sum, { remaining }) => sum + remaining, 0);
      if (remainingCount > 0 && clock.now() < deadlineMs) continue;
      const message = describeDeleted(deletedCount, remainingCount);
      return { message, deletedCount, remainingCount, unreachableNodes: toUnreachableNodes(unsearchedNodes(round)) };
    }
  },
  audit: ({ offlineForSeconds = 0, clientIdPattern = '*' }, { deletedCount }) =>
    `deleted ${plural(deletedCount, 'session')} matching ${clientIdPattern}, offline for at least ${offlineForSeconds} s`,
});

export const describeDeleted = (deleted: number, remaining: number): string =>
  `Deleted ${plural(deleted, 'session')}${remaining > 0 ? `; ${formatInteger(remaining)} left` : ''}.`;

/** Turns `asOf` into a longer offline time, which does not depend on the clocks of the brokers. */
function relativeTo(nowMs: number, { asOf, ...selector }: Selector): Omit<Selector, 'asOf'> {
  if (asOf === undefined) return selector;
  const elapsedSeconds = Math.max(0, nowMs - Date.parse(asOf)) / 1000;
  return { ...selector, offlineForSeconds: (selector.offlineForSeconds ?? 0) + elapsedSeconds };
}

/** A request for one session whose client id is missing from the path must not delete them all. */
function assertSelective({ offlineForSeconds, clientIdPattern }: Selector): void {
  if (offlineForSeconds === undefined && clientIdPattern === undefined)
    throw invalidField('clientIdPattern', 'is required without offlineForSeconds; `*` matches all offline sessions');
}
