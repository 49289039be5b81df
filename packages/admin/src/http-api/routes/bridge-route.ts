import { clusterOrphans } from '@robustmq/roles';
import * as z from 'zod';
import { Bridges } from '../../api-schemas/index.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import { type ApiRoute, route } from './legacy-route.js';

export function bridgeRoute(cluster: ClusterQueries): ApiRoute {
  return route({
    method: 'GET',
    path: '/bridges',
    role: 'view',
    about: 'Lists the bridges to other systems',
    input: z.strictObject({}),
    output: Bridges,
    answer: async () => {
      const { answers, missing } = await cluster.query('bridges', {});
      const items = answers.flatMap(({ node, bridges }) =>
        bridges.map(({ acknowledgedMs: _, ...bridge }) => ({ ...bridge, node })),
      );
      items.sort((a, b) => (a.name < b.name ? -1 : 1));
      const orphaned = clusterOrphans(answers);
      return { items, ...(orphaned.length > 0 && { orphaned }), missing: [...missing] };
    },
  });
}
