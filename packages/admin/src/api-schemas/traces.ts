import * as z from 'zod';
import { listOf, nodeId, Payload, timestamp, unreachableNodes } from './common-fields.js';

export const Trace = z.object({
  id: z.string(),
  type: z.enum(['client', 'user', 'address', 'topic']),
  value: z.string().describe('The client id, user name, address or topic filter.'),
  includePayloads: z.boolean(),
  durationSeconds: z.number().optional(),
  expiresAt: timestamp,
  warnings: z.array(z.string()).optional().describe('Only in the response to its start.'),
});
export type Trace = z.infer<typeof Trace>;

export const TraceList = listOf(Trace).extend({ unreachableNodes });
export type TraceList = z.infer<typeof TraceList>;

export const TraceEntry = z.object({
  id: z.string().describe('Unique in the cluster.'),
  time: timestamp,
  nodeId,
  direction: z.enum(['inbound', 'outbound', 'internal']).describe('`internal` is a decision of the broker.'),
  clientId: z.string().describe('Empty before CONNECT is received.'),
  message: z.string().describe('The packet or the decision: "PUBLISH garden/valve, QoS 1, 4 bytes".'),
  topic: z.string().optional(),
  payload: Payload.optional(),
});
export type TraceEntry = z.infer<typeof TraceEntry>;

export const TraceEntryList = z.object({
  items: z.array(TraceEntry).describe('Oldest first. Each node keeps 10,000 entries across all traces.'),
  nextCursor: z.string().describe('Pass it as `cursor` to get the entries that follow.'),
  unreachableNodes,
});
