// Fields shared by several routes under /api/v1.

import * as z from 'zod';

/** Each role includes the permissions of the roles before it. */
export const Role = z.enum(['view', 'read', 'operate', 'admin']);
export type Role = z.infer<typeof Role>;

export const MissingNode = z.object({
  node: z.number().describe('The id of a node that did not respond.'),
  reason: z.string().describe('The reason, as text.'),
});
export type MissingNode = z.infer<typeof MissingNode>;

export const missing = z
  .array(MissingNode)
  .describe('Nodes whose data is missing from this response. Empty if all nodes responded.');

/** Milliseconds since 1970, by the clock of the recording node. */
export const atMs = z.number();

export const Payload = z.object({
  bytes: z.number().describe('The size of the complete payload in bytes.'),
  text: z.string().optional().describe('The payload, if it is valid UTF-8. Plain text, never HTML.'),
  hex: z.string().optional().describe('The payload in hexadecimal, if it is not valid UTF-8.'),
  isCut: z.boolean().describe('`text` or `hex` is truncated.'),
});
export type Payload = z.infer<typeof Payload>;

export const ToDo = z.object({
  say: z.string().describe('The recommended action.'),
  command: z.string().optional().describe('The command for this action, to be run on the server host.'),
});
export type ToDo = z.infer<typeof ToDo>;

/** A topic or topic filter. `#` must be the last level, and `+` must be an entire level. */
export const topicFilter = z
  .string()
  .min(1)
  .max(65_535)
  .regex(
    /^(?:(?:\+|[^+#/]*)\/)*(?:\+|#|[^+#/]*)$/,
    'in a filter, + must occupy an entire level, and # must be the last level',
  );

export const qos = z.union([z.literal(0), z.literal(1), z.literal(2)]);

/** Cursor-based pagination: the page size, and the name after which the list continues. */
export const PAGE = {
  limit: z.coerce.number().int().min(1).max(1000).default(100).describe('The maximum number of items to return.'),
  after: z.string().optional().describe('`next` from the previous response. The list continues after this item.'),
};

export const next = z
  .string()
  .optional()
  .describe('Present if there are more items. Pass it as `after` to get the next page.');

/** The body of every response with status 400 or above, sent as `application/problem+json`. */
export const ApiError = z.object({
  status: z.number().describe('The HTTP status code.'),
  title: z.string().describe('A short summary, which is the same for all errors with this `code`.'),
  code: z.string().describe('A machine-readable error code, such as LOGIN_NEEDED or WRONG_INPUT.'),
  detail: z.string().describe('A human-readable explanation of this error.'),
  todo: z.string().optional().describe('The recommended action, for display after `detail`.'),
  fields: z
    .array(z.object({ field: z.string(), say: z.string() }))
    .optional()
    .describe('For WRONG_INPUT: the invalid fields, each with a reason.'),
});
export type ApiError = z.infer<typeof ApiError>;

export const completeSinceMs = atMs
  .optional()
  .describe('Events before this time may be missing, because a node started then or evicted older events.');
