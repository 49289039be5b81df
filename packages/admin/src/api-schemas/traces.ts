// GET, POST and DELETE /traces, and GET /trace. They require the operate role.

import * as z from 'zod';
import { atMs, missing, next, Payload } from './common-fields.js';

export const TraceOf = z.enum(['client', 'user', 'address', 'topic']);

/** `POST /traces`: starts recording packets. A trace may start before its client connects. */
export const BeginTrace = z.strictObject({
  of: TraceOf,
  value: z.string().min(1).max(65_535).describe('A client id, a user name, an address, or a topic filter.'),
  minutes: z.number().min(1).max(60).default(60).describe('The duration of the trace in minutes.'),
  payloads: z.boolean().default(false).describe('Also records the first 1 KiB of each payload.'),
});

export const Trace = z.object({
  id: z.string(),
  of: TraceOf,
  value: z.string(),
  payloads: z.boolean(),
  forMs: z.number().optional().describe('The duration of the trace.'),
  untilMs: atMs.describe('The time at which the trace expires.'),
});
export type Trace = z.infer<typeof Trace>;

export const Traces = z.object({ items: z.array(Trace), missing });

export const EndTraceQuery = z.strictObject({ id: z.string() });

export const TraceQuery = z.strictObject({
  id: z.string(),
  after: z
    .string()
    .regex(/^(\d+:\d+(,\d+:\d+)*)?$/, 'must be the `next` value of a previous response')
    .default('')
    .describe('`next` from the previous response. Returns only newer entries.'),
});

export const TraceEntry = z.object({
  id: z.string().describe('Unique in the cluster.'),
  atMs,
  node: z.number().describe('The id of the node that recorded the entry.'),
  way: z
    .enum(['in', 'out', 'broker'])
    .describe('Whether the entry is an inbound packet, an outbound packet or a broker decision.'),
  client: z.string().describe('The client id; empty before CONNECT is received.'),
  say: z.string().describe('The packet or the decision: "PUBLISH garden/valve, QoS 1, 4 bytes".'),
  topic: z.string().optional(),
  payload: Payload.optional(),
});
export type TraceEntry = z.infer<typeof TraceEntry>;

/** `GET /trace`. Each node retains 10,000 entries across all traces, including recently ended traces. */
export const TraceEntries = z.object({ items: z.array(TraceEntry).describe('Oldest first.'), next, missing });
