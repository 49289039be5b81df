// The conventions of /api/v2: times, paging, results, previews and errors.

import * as z from 'zod';

/** Each role includes the permissions of the roles before it. */
export const Role = z.enum(['view', 'read', 'operate', 'admin']);
export type Role = z.infer<typeof Role>;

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

/** An RFC 3339 time in a response. */
export const timestamp = z.string().meta({ format: 'date-time' });

/** An RFC 3339 time in a request. */
export const timeInput = z.iso.datetime({
  offset: true,
  error: 'must be an RFC 3339 time, such as 2026-11-24T18:00:00Z',
});

export function toTimestamp(ms: number): string;
export function toTimestamp(ms: number | undefined): string | undefined;
export function toTimestamp(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

export const nodeId = z.number().int().min(0).describe('The id of a node.');

export const sessionNodeId = nodeId.describe('The node that has the session, and the connection if there is one.');

export const respondingNodeId = nodeId.describe('The node that handled the request.');

export const clientId = z.string().max(65_535).describe('The MQTT client id.');

export const isWellFormed = (text: string): boolean => !/\p{Cs}/u.test(text);
export const HALF_CHARACTER = 'contains half of a surrogate pair, which UTF-8 cannot encode';

export const topicName = z
  .string()
  // biome-ignore lint/suspicious/noControlCharactersInRegex: OpenAPI tools in other languages do not understand \0
  .regex(/^[^+#\x00]+$/, 'a topic name must not be empty or contain the wildcards + and #')
  .refine(isWellFormed, HALF_CHARACTER)
  .describe('A topic name, without + and #.');

export const UnreachableNode = z.object({ nodeId, reason: z.string() });
export type UnreachableNode = z.infer<typeof UnreachableNode>;

export const unreachableNodes = z
  .array(UnreachableNode)
  .describe('The nodes that did not respond. Their data is missing from this response.');

/** Lists each node once. */
export const toUnreachableNodes = (missing: readonly { node: number; reason: string }[]): UnreachableNode[] =>
  Array.from(new Map(missing.map(({ node, reason }) => [node, reason])), ([id, reason]) => ({ nodeId: id, reason }));

/** The parameters of every list. */
export const PAGE = {
  limit: z.number().int().min(1).max(1000).default(100).describe('The maximum number of items.'),
  cursor: z.string().optional().describe('The `nextCursor` of the previous page.'),
};

/** The limit that returns a whole list of WHOLE_PAGE. */
export const ALL_ITEMS = { limit: 1_000_000 };

/** The parameters of a list that one page can hold whole. */
export const WHOLE_PAGE = {
  limit: z.number().int().min(1).max(ALL_ITEMS.limit).default(100).describe('The maximum number of items.'),
  cursor: PAGE.cursor,
};

export const SEARCH_LENGTH_MAX = 1024;

/** The parameter of a list that can be searched. */
export const searchIn = (what: string) =>
  z.string().max(SEARCH_LENGTH_MAX).optional().describe(`A part of ${what}, in any case.`);

/** The response of every list. */
export const listOf = <Item extends z.ZodType>(item: Item) =>
  z.object({
    items: z.array(item),
    nextCursor: z.string().optional().describe('Pass it as `cursor` to get the next page. Absent on the last page.'),
  });

export const total = z.number().describe('The number of matches on all pages.');

export const Payload = z.object({
  data: z.string().describe('Plain text, never HTML.'),
  encoding: z.enum(['utf8', 'base64']).describe('`base64` if the payload is not valid UTF-8.'),
  sizeBytes: z.number().describe('The size of the complete payload.'),
  truncated: z.boolean(),
});
export type Payload = z.infer<typeof Payload>;

/** The response of a change. An operation may extend it. */
export const Result = z.object({
  message: z.string().describe('A description of the result.'),
  warnings: z.array(z.string()).optional(),
});
export type Result = z.infer<typeof Result>;

/** The response to `?dryRun=true`. An operation may extend it. */
export const Preview = z.object({
  dryRun: z.literal(true),
  message: z.string().describe('A description of what the operation would do.'),
  wouldDelete: z
    .record(z.string(), z.number())
    .describe('What would be lost, by kind, such as `{"queuedMessages": 1000}`. Empty if nothing would be lost.'),
  incomplete: z
    .boolean()
    .optional()
    .describe('True if more may be lost than `wouldDelete` counts. `warnings` says why.'),
  newlyReadableMessages: z
    .number()
    .optional()
    .describe('For a change of claims: the queued messages that existing sessions can get only with the new ones.'),
  confirmWith: z
    .record(z.string(), z.union([z.string(), z.number()]))
    .optional()
    .describe('Add these fields to the request, so that it deletes no more than this preview has counted.'),
  warnings: z.array(z.string()).optional(),
});
export type Preview = z.infer<typeof Preview>;

export const ERRORS = {
  INVALID_REQUEST: { status: 400, title: 'The request is invalid' },
  INVALID_CONFIG: { status: 400, title: 'The configuration cannot be read' },
  UNAUTHENTICATED: { status: 401, title: 'Login required' },
  INVALID_CREDENTIALS: { status: 401, title: 'Invalid credentials' },
  ROLE_REQUIRED: { status: 403, title: 'The user has no dashboard role' },
  PERMISSION_DENIED: { status: 403, title: 'Permission denied' },
  ENCRYPTION_REQUIRED: { status: 403, title: 'Login requires an encrypted connection' },
  CROSS_ORIGIN_REQUEST: { status: 403, title: 'Cross-origin request rejected' },
  HOST_NOT_ALLOWED: { status: 403, title: 'The host name is not allowed' },
  ROUTE_NOT_FOUND: { status: 404, title: 'Route not found' },
  CLIENT_NOT_FOUND: { status: 404, title: 'Client not found' },
  NOT_FOUND: { status: 404, title: 'Resource not found' },
  METHOD_NOT_ALLOWED: { status: 405, title: 'Method not allowed' },
  CONFLICT: { status: 409, title: 'The request conflicts with the current state' },
  NOT_REWINDABLE: { status: 409, title: 'The client cannot be rewound' },
  NODE_STILL_REGISTERED: { status: 409, title: 'The registration of the node has not expired yet' },
  PRECONDITION_FAILED: { status: 412, title: 'The item does not have the expected revision' },
  REQUEST_TOO_LARGE: { status: 413, title: 'The request is too large' },
  UNSUPPORTED_MEDIA_TYPE: { status: 415, title: 'The content type must be JSON' },
  TOO_MANY_REQUESTS: { status: 429, title: 'Too many requests' },
  INTERNAL_ERROR: { status: 500, title: 'Internal server error' },
  UNAVAILABLE: { status: 503, title: 'The server is not ready' },
  NODE_UNAVAILABLE: { status: 503, title: 'The node that has the session is unavailable' },
} as const;
export type ErrorCode = keyof typeof ERRORS;

/** The body of every response with status 400 or above (RFC 9457). */
export const ProblemDetails = z.object({
  type: z.string().describe('The kind of error as a URI, such as `urn:robustmq:error:CLIENT_NOT_FOUND`.'),
  title: z.string().describe('A summary, which is the same for all errors of this type.'),
  status: z.number().describe('The HTTP status code.'),
  detail: z.string().describe('An explanation of this occurrence.'),
  code: z.enum(Object.keys(ERRORS) as [ErrorCode]), // the keys of a literal
  hint: z.string().optional().describe('The recommended action.'),
  unsafe: z
    .enum(['temporary', 'permanent'])
    .optional()
    .describe('Present if the cluster depends on the node that was to leave. If `permanent`, waiting does not help.'),
  errors: z
    .array(z.object({ field: z.string(), message: z.string() }))
    .optional()
    .describe('The invalid fields of the request.'),
});
export type ProblemDetails = z.infer<typeof ProblemDetails>;

export const historyCompleteSince = timestamp
  .optional()
  .describe('Earlier events may be missing, because a node started then or evicted older events.');

export const recentlyStartedNodes = z
  .array(z.object({ nodeId, startedAt: timestamp }))
  .describe('Nodes that started within the period of this response. Their earlier data is not available.');
