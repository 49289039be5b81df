// GET /silent, POST /silent/forget, POST /silent/resume.

import { shortText } from '@robustmq/stdx/rate-limited-log';
import * as z from 'zod';
import { Done, ForgetTopics, SilentTopics } from '../../api-schemas/index.js';
import { OperationError } from '../../operations/operation-error.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import { LISTED_TOPICS_MAX, leadingReport } from '../../peer-queries/silent-topics.js';
import { plural } from '../../peer-queries/status-descriptions.js';
import { type ApiRoute, route } from './legacy-route.js';

const FORGOTTEN =
  'A topic with a configured limit is watched again from its next message, and any other once it is resumed.';

const describeMissing = (missing: Readonly<SilentTopics['missing']>): string =>
  missing.map(({ node, reason }) => ` Node ${node} did not respond: ${reason}.`).join('');

export const silentRoutes = (cluster: ClusterQueries): ApiRoute[] => [
  route({
    method: 'GET',
    path: '/silent',
    role: 'view',
    about: 'Lists silent topics, grouped by client',
    input: z.strictObject({}),
    output: SilentTopics,
    answer: async () => {
      const { answers, missing } = await cluster.query('silent topics', { limit: LISTED_TOPICS_MAX });
      const leading = leadingReport(answers);
      if (leading === undefined)
        throw new OperationError('UNAVAILABLE', 'No node is serving clients.', { retryAfterSeconds: 2 });
      const { node: _, notes, ...report } = leading;
      const off = answers.filter(({ state }) => state === 'off' && report.state !== 'off');
      const offline = (await cluster.offlineBrokers())
        .filter(({ node }) => ![...answers, ...missing].some((one) => one.node === node))
        .map(({ node, since }) => ({ node, reason: `it has been offline since ${since}` }));
      const offNotes = off.map(({ node }) => `Node ${node} has mqtt.topics.watch = [].`);
      return { ...report, notes: [...notes, ...offNotes], missing: [...missing, ...offline] };
    },
  }),
  route({
    method: 'POST',
    path: '/silent/forget',
    role: 'operate',
    about: 'Forgets topics, and clears their alarms',
    input: ForgetTopics,
    output: Done,
    changes: ({ filter }) => `forgot the watched topics of ${filter}`,
    answer: async ({ filter }) => {
      const { answers, missing } = await cluster.query('forget topics', { filter });
      const count = answers.reduce((sum, { forgotten }) => sum + forgotten, 0);
      const nodes = describeMissing(missing);
      if (count > 0) return { say: `Forgot ${plural(count, 'topic')}. ${FORGOTTEN}${nodes}` };
      if (nodes !== '') throw new OperationError('UNAVAILABLE', `No topic was forgotten.${nodes}`);
      throw new OperationError('INVALID_REQUEST', `No watched topic matches ${JSON.stringify(shortText(filter))}.`);
    },
  }),
  route({
    method: 'POST',
    path: '/silent/resume',
    role: 'operate',
    about: 'Watches forgotten topics again',
    input: ForgetTopics,
    output: Done,
    changes: ({ filter }) => `resumed watching the topics of ${filter}`,
    answer: async ({ filter }) => {
      const { answers, missing } = await cluster.query('resume topics', { filter });
      const count = answers.reduce((sum, { resumed }) => sum + resumed, 0);
      const nodes = describeMissing(missing);
      if (count > 0)
        return { say: `Resumed ${plural(count, 'topic')}. Learning starts with the next message.${nodes}` };
      if (nodes !== '') throw new OperationError('UNAVAILABLE', `No topic was resumed.${nodes}`);
      throw new OperationError('INVALID_REQUEST', `No forgotten topic matches ${JSON.stringify(shortText(filter))}.`);
    },
  }),
];
