// POST /why: explains why a client does not receive a message, cannot publish it, or cannot connect.

import * as z from 'zod';
import { ApiEvent, completeSinceMs } from './events.js';
import { missing, ToDo } from './fields.js';

export const WhyRequest = z.strictObject({
  client: z.string().optional().describe('The client id. Without it `get` looks at all who subscribed.'),
  user: z.string().optional().describe('The user name, where the client is not connected and none is known for it.'),
  does: z.enum(['get', 'publish', 'subscribe', 'connect']).describe('What it should do and does not.'),
  topic: z.string().optional().describe('The topic, or the filter for `subscribe`. Needed for all but `connect`.'),
});
export type WhyRequest = z.input<typeof WhyRequest>;

export const WhyStep = z.object({
  outcome: z.enum(['yes', 'waits', 'no']).describe('Whether the message, or the client, gets past this step.'),
  what: z.string().describe('The step in a few words: "Access rule 2 of 10-devices".'),
  say: z.string().describe('What was decided there, in a sentence.'),
});
export type WhyStep = z.infer<typeof WhyStep>;

export const Why = z.object({
  say: z.string().describe('The answer in one sentence.'),
  happened: z.array(ApiEvent).describe('What happened in the last hour, the newest first.'),
  completeSinceMs,
  steps: z.array(WhyStep).describe('What would happen now, step by step. The last one decides.'),
  todo: z.array(ToDo),
  missing,
});
export type Why = z.infer<typeof Why>;
