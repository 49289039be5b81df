// GET /silent, POST /silent/forget.

import { shortText } from '@robustmq/stdx/rate-limited-log';
import { Done, ForgetTopics, type MissingNode, SilentQuery, SilentTopics } from '../../api-schemas/index.js';
import { ApiFailure } from '../api-error.js';
import { type ApiRoute, route } from '../api-server.js';
import type { ClusterQueries } from '../peer-query-fan-out.js';
import { silentTopicsOf } from '../silent-topics.js';
import { plural } from '../status-descriptions.js';

const explained = ({ node, reason }: MissingNode): MissingNode => ({
  node,
  reason: reason.includes('its version') ? 'it runs an earlier version, which does not watch topics' : reason,
});

export function silentRoutes(cluster: ClusterQueries): ApiRoute[] {
  return [
    route({
      ...{ method: 'GET', path: '/silent', role: 'view', about: 'Lists silent topics, grouped by client' },
      ...{ input: SilentQuery, output: SilentTopics },
      answer: async (query) => {
        const responses = await cluster.query('silent topics', query);
        const found = silentTopicsOf(responses);
        if (found === undefined) throw new ApiFailure('NOT_READY', 'No node is serving clients.', { retryAfterS: 2 });
        const offline = (await cluster.offlineBrokers())
          .filter(({ node }) => ![...responses.answers, ...responses.missing].some((one) => one.node === node))
          .map(({ node, since }) => ({ node, reason: `it has been offline since ${since}` }));
        return { ...found, missing: [...found.missing.map(explained), ...offline] };
      },
    }),
    route({
      ...{ method: 'POST', path: '/silent/forget', role: 'operate', about: 'Forgets topics, and clears their alarms' },
      ...{ input: ForgetTopics, output: Done },
      changes: ({ filter }) => `forgot the watched topics of ${filter}`,
      answer: async ({ filter }) => {
        const { answers, missing } = await cluster.query('forget topics', { filter });
        const count = answers.reduce((sum, { forgotten }) => sum + forgotten, 0);
        const nodes = missing
          .map(explained)
          .map(({ node, reason }) => ` Node ${node} did not respond: ${reason}.`)
          .join('');
        if (count === 0 && nodes !== '') throw new ApiFailure('NOT_READY', `No topic was forgotten.${nodes}`);
        if (count === 0)
          throw new ApiFailure('WRONG_INPUT', `No watched topic matches ${JSON.stringify(shortText(filter))}.`);
        return { say: `Forgot ${plural(count, 'topic')}. A topic is watched again from its next message.${nodes}` };
      },
    }),
  ];
}
