// POST /client/rewind.

import * as z from 'zod';

export const RewindRequest = z.strictObject({
  id: z.string().min(1).max(65_535).describe('The client id.'),
  from: z.string().describe('`14:00`, `2h`, `yesterday`, `2026-11-24T18:00:00Z`, `earliest` or `offset-4711`.'),
  timeZone: z.string().max(64).default('UTC').describe('The time zone of `from`, such as Europe/Berlin. Default: UTC.'),
  stream: z.string().max(1024).optional().describe('Rewinds only this stream.'),
  dryRun: z.boolean().default(false).describe('Counts the messages, and changes nothing.'),
});

/** Errors: 404 NO_CLIENT; 409 NOT_REWINDABLE; 503 NODE_UNAVAILABLE. */
export const Rewind = z.object({
  say: z.string().describe('A description of the result.'),
  outcome: z.enum(['rewound', 'dry-run', 'unchanged']),
  node: z.number().describe('The id of the node that owns the session.'),
  from: z.string().describe('The start in absolute form. Send it as `from` to confirm a dry run.'),
  messages: z.number().describe('The number of messages from the start on, including those still queued.'),
  isCountComplete: z.boolean().describe('If false, counting stopped at its limit, and all counts are lower bounds.'),
  warnings: z.array(z.string()).describe('Messages that are not delivered again, and why.'),
});
export type Rewind = z.infer<typeof Rewind>;
