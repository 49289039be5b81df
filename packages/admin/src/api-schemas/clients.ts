// GET /clients, GET /client, DELETE /client.

import * as z from 'zod';
import { atMs, missing, next, PAGE, Payload, qos } from './common-fields.js';
import { ApiEvent } from './events.js';

/**
 * Client states:
 *   - `now`: connected.
 *   - `away`: offline, with a session.
 *   - `slow`: connected, with queued messages.
 *   - `losing`: connected, and its messages are being dropped.
 */
export const ClientState = z.enum(['now', 'away', 'slow', 'losing']);

export const ClientsQuery = z.strictObject({
  matching: z
    .string()
    .max(1024)
    .default('')
    .describe('Returns only clients whose id, user name or address contains this text.'),
  state: ClientState.optional(),
  node: z.coerce.number().int().optional().describe('Returns only clients of this node.'),
  top: z
    .enum(['in', 'out', 'waiting'])
    .optional()
    .describe('Sorts by this value in descending order, instead of by id.'),
  ...PAGE,
});

export const ClientRow = z.object({
  id: z
    .string()
    .describe('The client id. It is chosen by the client and may contain any characters, up to 65,535 bytes.'),
  node: z.number().describe('The id of the node that owns the connection or session.'),
  user: z.string().optional(),
  address: z.string().optional().describe('host:port. Absent for an offline client.'),
  mqtt: z.string().optional().describe('3.1, 3.1.1 or 5.0.'),
  state: ClientState,
  say: z.string().optional().describe('A description of the state, unless it is `now`: "offline, 812 queued".'),
  in: z.number().optional().describe('Messages published per second. Measured only while a dashboard is open.'),
  out: z.number().optional().describe('Messages received per second. Measured only while a dashboard is open.'),
  waiting: z.number().optional().describe('The number of queued messages.'),
  sinceMs: atMs.optional().describe('The time at which the client connected or went offline.'),
});
export type ClientRow = z.infer<typeof ClientRow>;

export const Clients = z.object({
  items: z.array(ClientRow),
  total: z.number().describe('The number of matches, including those beyond `limit`.'),
  next,
  missing,
});

export const ClientQuery = z.strictObject({ id: z.string().describe('The client id.') });

/** The route returns 404 NO_CLIENT if the client is not connected and has no session. */
export const Client = ClientRow.extend({
  keepAliveS: z.number().optional().describe('The keep alive from CONNECT, in seconds. 0 disables it.'),
  sessionEndsS: z
    .number()
    .nullable()
    .optional()
    .describe('The session expiry interval in seconds; `null` if the session never expires.'),
  subscriptions: z.array(
    z.object({
      filter: z.string(),
      qos,
      noLocal: z.boolean().optional().describe('The No Local option: the client does not receive its own messages.'),
    }),
  ),
  will: z
    .object({ topic: z.string(), qos, retain: z.boolean(), payload: Payload.optional() })
    .optional()
    .describe('The will message. Its payload requires the role read.'),
  oldestMs: atMs.optional().describe('The publish time of the oldest queued message.'),
  events: z.array(ApiEvent).describe('The events of the client, newest first, up to 20.'),
  missing,
});
export type Client = z.infer<typeof Client>;

/** `DELETE /client`: disconnects a client. */
export const EndClientQuery = z.strictObject({
  id: z.string().describe('The client id.'),
  session: z.stringbool().default(false).describe('Also deletes the session and its queued messages.'),
});

export const EndedClient = z.object({ say: z.string().describe('A description of the result.') });
