import * as z from 'zod';

/** Makes the bridge retry immediately, and optionally resend its dead letters or reject its held messages. */
export const RETRY_BRIDGE = {
  input: z.object({
    name: z.string(),
    resend: z.boolean(),
    includeExpired: z.boolean().optional(),
    reject: z.boolean().optional(),
  }),
  answer: z.object({
    /** The names of the bridges that the node runs. */
    running: z.array(z.string()),
    letters: z.number().optional(),
    unrouted: z.number().optional(),
    expired: z.number().optional(),
    /** The answer to `reject`. */
    held: z.number().optional(),
    hasMore: z.boolean().optional(),
  }),
};
