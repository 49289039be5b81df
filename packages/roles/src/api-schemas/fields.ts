// Fields shared by several routes under /api/v1. This directory only describes the API: the server validates requests
// with these schemas, and apps/dashboard imports the types.

import * as z from 'zod';

/** Each role includes the permissions of the roles before it. */
export const Role = z.enum(['view', 'read', 'operate', 'admin']);
export type Role = z.infer<typeof Role>;

export const MissingNode = z.object({
  node: z.number().describe('The id of a node that did not answer.'),
  reason: z.string().describe('Why, in words.'),
});
export type MissingNode = z.infer<typeof MissingNode>;

export const missing = z
  .array(MissingNode)
  .describe('Nodes whose part is not in this answer. Empty when all nodes have answered.');

/** Milliseconds since 1970, by the clock of the recording node. */
export const atMs = z.number();

export const Payload = z.object({
  bytes: z.number().describe('How long the whole payload is.'),
  text: z.string().optional().describe('The payload, where its bytes are UTF-8. Text, never HTML.'),
  hex: z.string().optional().describe('The payload in hexadecimal, where its bytes are not UTF-8.'),
  isCut: z.boolean().describe('Only the beginning of the payload is in `text` or `hex`.'),
});
export type Payload = z.infer<typeof Payload>;

export const ToDo = z.object({
  say: z.string().describe('One sentence that says what to do.'),
  command: z.string().optional().describe('The command for it, as one types it where the server runs.'),
});
export type ToDo = z.infer<typeof ToDo>;

/** A topic or topic filter. `#` must be the last level, and `+` must be an entire level. */
export const topicFilter = z
  .string()
  .min(1)
  .max(65_535)
  .regex(/^(?:(?:\+|[^+#/]*)\/)*(?:\+|#|[^+#/]*)$/, 'in a filter + is a whole level, and # is the last one');

export const qos = z.union([z.literal(0), z.literal(1), z.literal(2)]);

/** Cursor-based pagination: the page size, and the name after which the list continues. */
export const PAGE = {
  limit: z.coerce.number().int().min(1).max(1000).default(100).describe('How many items to answer with at most.'),
  after: z.string().optional().describe('`next` of the answer before: the list goes on behind this item.'),
};

export const next = z.string().optional().describe('There are more items: ask again with `after` set to this.');

/** The body of every response with status 400 or above, sent as `application/problem+json`. */
export const ApiError = z.object({
  status: z.number().describe('The HTTP status once more.'),
  title: z.string().describe('The kind of error, in a few words. Equal for all errors with this `code`.'),
  code: z.string().describe('The kind of error for programs, such as LOGIN_NEEDED or WRONG_INPUT.'),
  detail: z.string().describe('What is wrong here, in a sentence that a page can show.'),
  todo: z.string().optional().describe('What to do, in a sentence that a page can show behind `detail`.'),
  fields: z
    .array(z.object({ field: z.string(), say: z.string() }))
    .optional()
    .describe('With WRONG_INPUT: each field that is wrong, and what is wrong with it.'),
});
export type ApiError = z.infer<typeof ApiError>;
