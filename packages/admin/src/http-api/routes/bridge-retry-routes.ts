// POST /bridge/retry and POST /bridge/resend.

import { BridgeName, Done } from '../../api-schemas/index.js';
import { OperationError } from '../../operations/operation-error.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../../peer-queries/peer-query-schemas.js';
import { plural } from '../../peer-queries/status-descriptions.js';
import { type ApiRoute, route } from './legacy-route.js';

export function bridgeRetryRoutes(cluster: ClusterQueries): ApiRoute[] {
  return [
    route({
      method: 'POST',
      path: '/bridge/retry',
      role: 'operate',
      about: 'Retries a waiting bridge immediately',
      input: BridgeName,
      output: Done,
      changes: ({ name }) => `retried the bridge ${name}`,
      answer: async ({ name }) => {
        await queryOwner(cluster, { name, resend: false });
        return { say: `${name} retries now; \`bridges list\` shows the result.` };
      },
    }),
    route({
      method: 'POST',
      path: '/bridge/resend',
      role: 'operate',
      about: 'Resends the dead letters of a bridge',
      input: BridgeName,
      output: Done,
      changes: ({ name }) => `resent the dead letters of the bridge ${name}`,
      answer: async ({ name }) => {
        const { letters = 0, unrouted = 0, hasMore } = await queryOwner(cluster, { name, resend: true });
        const count = `${hasMore ? 'more than ' : ''}${plural(letters, 'dead letter', 'dead letters')}`;
        const done =
          letters === 0 && !hasMore
            ? `${name} has no dead letters to resend.`
            : `${name} resends ${count}; \`bridges list\` shows the progress.`;
        return {
          say: unrouted === 0 ? done : `${done} Not sent, because out has no route for their topics: ${unrouted}.`,
        };
      },
    }),
  ];
}

async function queryOwner(
  cluster: ClusterQueries,
  request: Input<'retry bridge'>,
): Promise<QueryResult<'retry bridge'>> {
  const { answers, missing } = await cluster.query('retry bridge', request);
  const response = answers.find(({ running }) => running.includes(request.name));
  if (response !== undefined) return response;
  const name = JSON.stringify(request.name);
  if (missing.length > 0) {
    const silent = missing.map(({ node }) => `node ${node}`).join(', ');
    throw new OperationError(
      'UNAVAILABLE',
      `Bridge ${name} is not running on any reachable node; no response from ${silent}.`,
      {
        hint: 'Retry when all nodes respond and run this version.',
      },
    );
  }
  const running = answers.flatMap((one) => one.running).sort();
  throw new OperationError(
    'INVALID_REQUEST',
    `Bridge ${name} is not running; running: ${running.join(', ') || 'none'}.`,
    {
      hint: 'For a renamed bridge, `bridges deliver` sends the queue and the dead letters.',
    },
  );
}
