// The queries between nodes about queues, streams and watched topics. The rules of peer-query-schemas.ts apply.

import * as z from 'zod';
import { TopicMessage } from '../api-schemas/index.js';
import { PendingStreamChange, Stream, WatchedTopic, WatchRule } from '../api-schemas/v2/index.js';

const message = TopicMessage.extend({ topic: z.string(), expiresAtMs: z.number().optional() });
const limits = { limit: z.number(), payloadBytesMax: z.number() };
const queuePosition = z.tuple([z.number(), z.number()]).readonly().optional();

export type PeerMessage = z.infer<typeof message>;

export const INSPECTION_QUERIES = {
  /** Only the owner of the session returns a page. */
  'queued messages': {
    input: z.object({ clientId: z.string(), from: queuePosition, ...limits }),
    answer: z.object({
      page: z
        .object({
          messages: z.array(message.extend({ state: z.enum(['inflight', 'queued']) })),
          next: queuePosition,
          unlistedInflight: z.number(),
          hasSharedSubscription: z.boolean(),
        })
        .optional(),
    }),
  },
  /** Reads no storage, so that it can select the node for the next two queries. */
  'stream status': {
    input: z.object({}),
    answer: z.object({ isServing: z.boolean(), pending: PendingStreamChange.omit({ nodeId: true }).optional() }),
  },
  streams: { input: z.object({}), answer: z.object({ streams: z.array(Stream) }) },
  'stream messages': {
    input: z.object({
      name: z.string(),
      order: z.enum(['asc', 'desc']),
      from: z.union([z.object({ offset: z.number() }), z.object({ timestampMs: z.number() })]).optional(),
      topicFilter: z.string().optional(),
      ...limits,
    }),
    answer: z.object({
      /** Undefined if there is no such stream. */
      page: z
        .object({
          messages: z.array(message.extend({ offset: z.number() })),
          next: z.number().optional(),
          logStart: z.number(),
          hasUnreadable: z.boolean(),
        })
        .optional(),
    }),
  },
  /** Only the watching broker returns a page. */
  'watched topics': {
    input: z.object({
      search: z.string().optional(),
      topicFilter: z.string().optional(),
      state: WatchedTopic.shape.state.optional(),
      after: z.string().optional(),
      limit: z.number(),
    }),
    answer: z.object({
      page: z.object({ items: z.array(WatchedTopic), total: z.number(), rules: z.array(WatchRule) }).optional(),
    }),
  },
} as const;
