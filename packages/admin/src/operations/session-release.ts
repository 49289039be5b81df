// Releases sessions, so that other users can take them over. Each broker releases its own, for a bounded time per request.

import type { ClusterResponses } from '@robustmq/roles';
import { formatInteger } from '@robustmq/stdx/internal/wording';
import * as z from 'zod';
import { clientId, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { ReleasedSessions } from '../api-schemas/index.js';
import { unsearchedNodes } from '../peer-queries/peer-query-fan-out.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { describeQueued } from './message-deletion.js';
import { defineOperation } from './operation.js';
import { conflict, invalidField, notFound, unavailable } from './operation-error.js';

const REQUEST_MS_MAX = 4_000;
const QUERY_MS_MAX = 10_000;
const EXAMPLES_MAX = 5;

const pattern = z.string().min(1).max(1024).optional();
const Selector = z.strictObject({
  clientId: clientId.optional().describe('One session. Otherwise, give one pattern or both.'),
  clientIdPattern: pattern.describe('The whole client id, in which `*` stands for any text.'),
  usernamePattern: pattern.describe('The whole name of the owner, in which `*` stands for any text.'),
});
type Selector = z.output<typeof Selector>;

const NEXT_OWNER =
  'A released session keeps its owner until another user connects with its client id, who may read all its subscriptions and messages.';

export const releaseSessions = defineOperation({
  summary: 'Lets other users take over persistent sessions with their queues; repeat until none remain',
  method: 'POST',
  path: '/session-releases',
  role: 'operate',
  needs: 'cluster',
  input: Selector,
  output: ReleasedSessions,
  preview: async (selector, { cluster }) => {
    assertSelective(selector);
    const round = await cluster.query('preview release', { ...selector, limit: EXAMPLES_MAX }, 'brokers', QUERY_MS_MAX);
    const { results, sumOf, missing } = resultsOf(round);
    const sessions = sumOf('sessions');
    const alreadyReleased = sumOf('alreadyReleased');
    if (sessions + alreadyReleased === 0) assertNoneNamed(selector, missing);
    const examples = results
      .flatMap((result) => result.examples)
      .slice(0, EXAMPLES_MAX)
      .map((one) => `${JSON.stringify(one.clientId)} of the user ${JSON.stringify(one.owner)}`);
    const queued = describeQueued(
      sumOf('messages'),
      results.every(({ isExact }) => isExact),
    );
    const details = `, with ${queued}: ${examples.join(', ')}${sessions > examples.length ? ' and others' : ''}`;
    const gaps = [
      missing.length > 0 && `More sessions may match.${describeMissing(missing)}`,
      sumOf('unsearched') > 0 && 'More sessions may match, because those of a stopped broker are still being loaded.',
    ].filter((gap) => gap !== false);
    return {
      message: `${plural(sessions, 'session')} would be released${sessions > 0 ? details : ''}.${describeEarlier(alreadyReleased)} ${NEXT_OWNER}`,
      wouldDelete: {},
      ...(gaps.length > 0 && { warnings: gaps }),
    };
  },
  run: async (selector, { cluster, clock }) => {
    assertSelective(selector);
    const deadlineMs = clock.now() + REQUEST_MS_MAX;
    for (let releasedCount = 0; ; ) {
      const { sumOf, missing } = resultsOf(await cluster.query('release sessions', selector, 'brokers', QUERY_MS_MAX));
      const isDone = sumOf('released') === 0;
      releasedCount += sumOf('released');
      // A session that moves between two brokers can escape a round, so only a round that finds none is the last.
      if (!isDone && clock.now() < deadlineMs) continue;
      const remainingCount = sumOf('remaining');
      if (releasedCount + sumOf('alreadyReleased') + remainingCount === 0) assertNoneNamed(selector, missing);
      const alreadyReleasedCount = Math.max(0, sumOf('alreadyReleased') + sumOf('released') - releasedCount);
      const counts = { releasedCount, alreadyReleasedCount, remainingCount };
      return { ...counts, message: describeReleased(counts), unreachableNodes: toUnreachableNodes(missing) };
    }
  },
  audit: ({ clientId: id, clientIdPattern = id ?? '*', usernamePattern = '*' }, { releasedCount }) =>
    `released ${plural(releasedCount, 'session')} matching ${clientIdPattern}, of users matching ${usernamePattern}`,
});

type Counts = Pick<z.output<typeof ReleasedSessions>, 'releasedCount' | 'alreadyReleasedCount' | 'remainingCount'>;

export const describeReleased = ({ releasedCount, alreadyReleasedCount, remainingCount }: Counts): string =>
  `Released ${plural(releasedCount, 'session')}${remainingCount > 0 ? `; up to ${formatInteger(remainingCount)} left` : ''}.${describeEarlier(alreadyReleasedCount)}`;

const describeEarlier = (count: number): string =>
  count === 0 ? '' : ` ${plural(count, 'matching session is', 'matching sessions are')} released already.`;

/** Errors: CONFLICT during a rolling upgrade. */
function resultsOf<Result extends object>(round: ClusterResponses<{ readonly result?: Result | undefined }>) {
  const results = round.answers.flatMap(({ result }) => (result === undefined ? [] : [result]));
  if (
    results.length < round.answers.length ||
    (results.length === 0 && round.missing.some(({ failure }) => failure === 'unsupported'))
  )
    throw conflict(
      'A broker of an earlier release is running, and would forget that a session is released.',
      'Finish the upgrade first.',
    );
  const sumOf = (field: keyof Result): number => results.reduce((sum, result) => sum + Number(result[field]), 0);
  return { results, sumOf, missing: unsearchedNodes(round) };
}

/** For a request that has matched no session. Errors: UNAVAILABLE, NOT_FOUND. */
function assertNoneNamed({ clientId: id }: Selector, missing: Parameters<typeof describeMissing>[0]): void {
  if (id === undefined) return;
  if (missing.length > 0) throw unavailable(`The release of ${id} is not confirmed.${describeMissing(missing)}`);
  throw notFound(
    `${id} has no persistent session that belongs to a user.`,
    'An anonymous session needs no release, and a clean one ends with its connection.',
  );
}

/** A request whose client id is missing must not release all sessions. */
function assertSelective({ clientId: id, clientIdPattern, usernamePattern }: Selector): void {
  if ((id === undefined) === ((clientIdPattern ?? usernamePattern) === undefined))
    throw invalidField('clientId', 'give either this, or clientIdPattern, usernamePattern or both');
}
