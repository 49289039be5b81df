// POST /why: explains why a client does not receive a message, cannot publish it, or cannot connect.

import * as z from 'zod';
import { completeSinceMs, missing, ToDo } from './common-fields.js';
import { ApiEvent } from './events.js';

export const WhyRequest = z.strictObject({
  client: z.string().optional().describe('The client id. If omitted, `get` checks all subscribers.'),
  user: z.string().optional().describe('The user name, if the client is not connected and its user name is unknown.'),
  does: z.enum(['get', 'publish', 'subscribe', 'connect']).describe('The action that fails.'),
  topic: z.string().optional().describe('The topic, or the filter for `subscribe`. Required except for `connect`.'),
});

export const WhyStep = z.object({
  outcome: z.enum(['yes', 'waits', 'no']).describe('Whether the message or client passes this check.'),
  what: z.string().describe('The name of the check: "Access rule 2 of 10-devices".'),
  say: z.string().describe('The result of the check.'),
});

export const Why = z.object({
  say: z.string().describe('The conclusion.'),
  happened: z.array(ApiEvent).describe('The events of the last hour, newest first.'),
  completeSinceMs,
  steps: z.array(WhyStep).describe('The checks that would apply now, in order. The last check is decisive.'),
  todo: z.array(ToDo),
  missing,
});
export type Why = z.infer<typeof Why>;
