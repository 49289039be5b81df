// POST /publish. Requires the operate role.

import * as z from 'zod';
import { missing, qos } from './common-fields.js';
import { HALF_CHARACTER, isWellFormed } from './v2/common-fields.js';

/** Accepts both alphabets, optional padding, and the line breaks that the `base64` command writes. */
export function isBase64(text: string): boolean {
  const [, digits] = /^([\w+/-]*)={0,2}$/.exec(text.replace(/[\r\n]/g, '')) ?? [];
  return digits !== undefined && digits.length % 4 !== 1;
}

export const PublishRequest = z.strictObject({
  topic: z
    .string()
    .regex(/^[^+#\0]+$/, 'a topic name must not contain the wildcards + and #')
    .refine(isWellFormed, HALF_CHARACTER)
    .describe('A topic name, without + and #.'),
  text: z.string().refine(isWellFormed, HALF_CHARACTER).default('').describe('The payload as text.'),
  base64: z
    .string()
    .refine(isBase64, 'is not Base64: send plain text as `text`')
    .optional()
    .describe('The payload in Base64, instead of `text`.'),
  qos: qos.default(1),
  retain: z.boolean().default(false).describe('The retain flag. An empty payload deletes the retained message.'),
});

/** `got`: sent to the client. `will`: queued for the client. `not`: not delivered. */
export const Outcome = z.enum(['got', 'will', 'not']);

export const Published = z.object({
  say: z.string().describe('A summary: "Delivered to 2 clients, queued for 1, dropped for 1."'),
  got: z.number(),
  will: z.number(),
  not: z.number(),
  receivers: z
    .array(
      z.object({
        client: z.string(),
        node: z.number().describe('The id of the node that owns the connection or session.'),
        outcome: Outcome,
        reason: z.string().optional().describe('The reason why the message is queued or dropped: "its queue is full".'),
      }),
    )
    .describe(
      'Up to 100 subscribers, starting with those that do not receive the message. `got`, `will` and `not` count all subscribers.',
    ),
  missing,
});
export type Published = z.infer<typeof Published>;
