import * as z from 'zod';
import { nodeId, timestamp } from './common-fields.js';
import { Recommendation } from './overview.js';

const component = z.enum(['metadata', 'messages', 'brokers']);

const toleratedNodeFailures = z.number().describe('Any nodes of this number may fail at once. 0 during an outage.');

export const FaultTolerance = z.object({
  toleratedNodeFailures,
  limitedBy: z.array(component).describe('The components that tolerate the fewest failures, or are unavailable.'),
  message: z.string(),
  components: z
    .array(z.object({ name: component, available: z.boolean(), toleratedNodeFailures, message: z.string() }))
    .describe('Omits what an external service provides, such as the metadata in etcd.'),
  zones: z
    .array(z.object({ zone: z.string(), nodeIds: z.array(nodeId), survivesLoss: z.boolean() }))
    .describe('Whether the cluster survives the loss of each zone. Empty if no node has a zone.'),
  recommendations: z.array(Recommendation),
  measuredAt: timestamp,
  stale: z
    .boolean()
    .describe('The metadata or a node did not respond in time, so the result is based on an earlier read.'),
});
export type FaultTolerance = z.infer<typeof FaultTolerance>;
