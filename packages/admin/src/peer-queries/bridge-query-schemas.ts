import * as z from 'zod';

/** Makes the bridge retry immediately, and optionally resend its dead letters. */
export const RETRY_BRIDGE = {
  input: z.object({ name: z.string(), resend: z.boolean() }),
  answer: z.object({
    /** The names of the bridges that the node runs. */
    running: z.array(z.string()),
    letters: z.number().optional(),
    unrouted: z.number().optional(),
    hasMore: z.boolean().optional(),
  }),
};
