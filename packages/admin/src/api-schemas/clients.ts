import * as z from 'zod';
import {
  clientId,
  listOf,
  Payload,
  Preview,
  qos,
  Result,
  sessionNodeId,
  timestamp,
  total,
  unreachableNodes,
} from './common-fields.js';
import { BrokerEvent } from './events.js';

export const ClientState = z
  .enum(['caughtUp', 'backlogged', 'droppingMessages', 'offline'])
  .describe(
    'How delivery to the client keeps up. `caughtUp`: no message is queued. `backlogged`: messages are queued. `droppingMessages`: messages for it were dropped in the last 10 seconds.',
  );
export type ClientState = z.infer<typeof ClientState>;

const measuredRate = z.number().optional().describe('Measured between two requests, so absent from the first.');

export const ClientSummary = z.object({
  clientId,
  username: z.string().optional(),
  sessionNodeId,
  connected: z.boolean(),
  deliveryState: ClientState,
  remoteAddress: z.string().optional().describe('host:port.'),
  protocolVersion: z.string().optional().describe('3.1, 3.1.1 or 5.0.'),
  connectedAt: timestamp.optional(),
  disconnectedAt: timestamp.optional(),
  queuedMessages: z
    .number()
    .describe('The messages that wait to be sent. Those in flight count only while the client is offline.'),
  queuedMessagesIsExact: z
    .boolean()
    .optional()
    .describe('Unless this is true, `queuedMessages` is an upper bound, which includes messages of other clients.'),
  publishedPerSecond: measuredRate,
  deliveredPerSecond: measuredRate,
  isThrottled: z.boolean().optional().describe('True while a quota or rate limit delays its messages.'),
});
export type ClientSummary = z.infer<typeof ClientSummary>;

export const ClientList = listOf(ClientSummary).extend({ total, unreachableNodes });
export type ClientList = z.infer<typeof ClientList>;

export const Subscription = z.object({ clientId, topicFilter: z.string(), qos, noLocal: z.boolean(), sessionNodeId });
export type Subscription = z.infer<typeof Subscription>;

export const SubscriptionList = listOf(Subscription).extend({ unreachableNodes });

export const Client = ClientSummary.extend({
  keepAliveSeconds: z.number().optional(),
  inflightMessages: z.number().optional().describe('The unacknowledged messages of a connected client, if it has any.'),
  sessionExpirySeconds: z.number().nullable().describe('`null` if the session never expires.'),
  oldestQueuedMessageAt: timestamp.optional().describe('The publish time of the oldest queued message.'),
  subscriptions: z.array(
    Subscription.omit({ clientId: true, sessionNodeId: true }).extend({
      groupQueuedMessages: z
        .number()
        .optional()
        .describe(
          'For a shared subscription, the messages that no member has acknowledged. An upper bound if there are very many.',
        ),
      groupQueuedMessagesIsExact: z.boolean().optional(),
    }),
  ),
  payloadWaits: z
    .array(z.object({ direction: z.enum(['upload', 'download']), bytes: z.number(), startedAt: timestamp }))
    .optional()
    .describe('The large messages from and to the client that wait for the payload budget of its node.'),
  willMessage: z
    .object({ topic: z.string(), qos, retain: z.boolean(), payload: Payload.optional() })
    .optional()
    .describe('Its payload requires the role read.'),
  recentEvents: z.array(BrokerEvent).describe('Up to 20, newest first.'),
  unreachableNodes,
});
export type Client = z.infer<typeof Client>;

const SessionSummary = ClientSummary.pick({
  clientId: true,
  username: true,
  sessionNodeId: true,
  connected: true,
  disconnectedAt: true,
  queuedMessages: true,
  queuedMessagesIsExact: true,
});

export const SessionList = listOf(SessionSummary).extend({ total, unreachableNodes });

export const Session = SessionSummary.extend(
  Client.pick({ sessionExpirySeconds: true, oldestQueuedMessageAt: true, subscriptions: true, unreachableNodes: true })
    .shape,
);

export const Rewind = Result.extend({
  rewound: z.boolean().describe('False for a dry run, and if there is no message to deliver.'),
  sessionNodeId,
  from: z.string().describe('The start in absolute form. Send it as `from` to confirm a dry run.'),
  messageCount: z.number().describe('The number of messages from the start on, including those still queued.'),
  messageCountIsExact: z.boolean().describe('If false, counting stopped at its limit, and there are more messages.'),
  warnings: z.array(z.string()).describe('Messages that are not delivered again, and why.'),
});
export type Rewind = z.infer<typeof Rewind>;

export const RewindPreview = Preview.extend(Rewind.shape);

export const ReleasedSessions = Result.extend({
  releasedCount: z.number(),
  alreadyReleasedCount: z.number().describe('The matching sessions that were released before this request.'),
  remainingCount: z
    .number()
    .describe('The sessions that may be left on the responding nodes. Repeat the request until it is 0.'),
  unreachableNodes,
});

export const DeletedSessions = Result.extend({
  deletedCount: z.number(),
  remainingCount: z
    .number()
    .describe('The matching sessions that are left on the responding nodes. Repeat the request until it is 0.'),
  unreachableNodes,
});
