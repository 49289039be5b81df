// GET /clients, GET /client, DELETE /client.

import * as z from 'zod';
import { ApiEvent } from './events.js';
import { atMs, missing, next, PAGE, Payload, qos } from './fields.js';

/**
 * Client states:
 *   - `now`: connected.
 *   - `away`: offline, with a session.
 *   - `slow`: connected, with queued messages.
 *   - `losing`: connected, and its messages are being dropped.
 */
export const ClientState = z.enum(['now', 'away', 'slow', 'losing']);
export type ClientState = z.infer<typeof ClientState>;

export const ClientsQuery = z.strictObject({
  matching: z.string().max(1024).default('').describe('Only clients with this text in their id, user or address.'),
  state: ClientState.optional(),
  node: z.coerce.number().int().optional().describe('Only clients of this node.'),
  top: z.enum(['in', 'out', 'waiting']).optional().describe('Sort by this number, the highest first, and not by id.'),
  ...PAGE,
});
export type ClientsQuery = z.input<typeof ClientsQuery>;

export const ClientRow = z.object({
  id: z.string().describe('The client id. Text that the client chose: any characters, up to 65,535 bytes.'),
  node: z.number().describe('The id of the node that has its connection or its session.'),
  user: z.string().optional(),
  address: z.string().optional().describe('host:port. Not there for who is away.'),
  mqtt: z.string().optional().describe('3.1, 3.1.1 or 5.0.'),
  state: ClientState,
  say: z.string().optional().describe('The state in words where it is not `now`: "away, 812 wait".'),
  in: z.number().optional().describe('Messages that it publishes, a second. Counted while a page is open.'),
  out: z.number().optional().describe('Messages that it gets, a second. Counted while a page is open.'),
  waiting: z.number().optional().describe('Messages that wait for it.'),
  sinceMs: atMs.optional().describe('Connected, or away, since then.'),
});
export type ClientRow = z.infer<typeof ClientRow>;

export const Clients = z.object({
  items: z.array(ClientRow),
  total: z.number().describe('All that match, also those behind `limit`.'),
  next,
  missing,
});
export type Clients = z.infer<typeof Clients>;

export const ClientQuery = z.strictObject({ id: z.string().describe('The client id.') });
export type ClientQuery = z.input<typeof ClientQuery>;

/** The route returns 404 NO_CLIENT if the client is not connected and has no session. */
export const Client = ClientRow.extend({
  keepAliveS: z.number().optional().describe('What it promised at CONNECT, in seconds. 0: nothing.'),
  sessionEndsS: z
    .number()
    .nullable()
    .optional()
    .describe('So many seconds after it has left its session ends; `null`: never.'),
  subscriptions: z.array(
    z.object({
      filter: z.string(),
      qos,
      noLocal: z.boolean().optional().describe('It does not get what it publishes itself.'),
    }),
  ),
  will: z
    .object({ topic: z.string(), qos, retain: z.boolean(), payload: Payload.optional() })
    .optional()
    .describe('What the broker publishes when the connection breaks. Its payload is for the role read.'),
  oldestMs: atMs.optional().describe('When the oldest message that waits for it was published.'),
  events: z.array(ApiEvent).describe('What happened to it, the newest first, 20 at most.'),
  missing,
});
export type Client = z.infer<typeof Client>;

/** `DELETE /client`: disconnects a client. */
export const EndClientQuery = z.strictObject({
  id: z.string().describe('The client id.'),
  session: z.stringbool().default(false).describe('Ends its session too: what waits for it is gone.'),
});
export type EndClientQuery = z.input<typeof EndClientQuery>;

export const EndedClient = z.object({ say: z.string().describe('What was done, in a sentence.') });
export type EndedClient = z.infer<typeof EndedClient>;
