import { nodeHosts, withHosts } from '@robustmq/roles';
import { FaultTolerance } from '../api-schemas/index.js';
import { defineOperation } from './operation.js';
import { unavailable } from './operation-error.js';

export const getFaultTolerance = defineOperation({
  summary: 'Returns how many node failures the cluster tolerates, and what limits that number',
  method: 'GET',
  path: '/cluster/fault-tolerance',
  role: 'view',
  needs: 'node',
  output: FaultTolerance,
  run: async (_, { node }) => {
    const report = await node.facts.cluster?.faultTolerance.report();
    if (report === undefined) throw unavailable('This node has not read the state of the cluster yet.');
    const hosts = nodeHosts(node);
    const recommendations = report.recommendations.map((one) => ({ ...one, message: withHosts(one.message, hosts) }));
    return { ...report, recommendations };
  },
});
