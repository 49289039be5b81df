// Every broker has all retained messages, so these operations query no other node.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import * as z from 'zod';
import { PAGE, topicFilter, topicName, toTimestamp } from '../api-schemas/common-fields.js';
import { DeletedMessages, RetainedMessage, RetainedMessageList } from '../api-schemas/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { checkCount, expectedCount } from './expected-count.js';
import { type Context, defineOperation } from './operation.js';
import { notFound } from './operation-error.js';
import { decodeCursor, encodeCursor } from './paging.js';
import { toPayload } from './payloads.js';

const LISTED_BYTES_MAX = 1024;

type Stored = Awaited<ReturnType<RunningBroker['admin']['retained']['list']>>['messages'][number];

const toRetainedMessage = (message: Stored, bytesMax?: number): RetainedMessage => ({
  topic: message.topicName,
  payload: toPayload(message.payload, bytesMax),
  qos: message.qos,
  publisherClientId: message.publisherId || undefined,
  publishedAt: toTimestamp(message.publishedAtMs),
});

export const listRetainedMessages = defineOperation({
  summary: 'Lists retained messages',
  method: 'GET',
  path: '/retained-messages',
  role: 'read',
  needs: 'node',
  input: z.strictObject({ topicFilter: topicFilter.default('#'), ...PAGE }),
  output: RetainedMessageList,
  run: async ({ topicFilter: filter, limit, cursor }, { broker }) => {
    const after = decodeCursor(cursor);
    const { total, messages } = await broker().admin.retained.list({ filter, limit, after });
    const last = messages.length === limit ? messages.at(-1) : undefined;
    const items = messages.map((message) => toRetainedMessage(message, LISTED_BYTES_MAX));
    return { items, nextCursor: last && encodeCursor(last.topicName), total };
  },
});

const getRetainedMessage = defineOperation({
  summary: 'Returns the retained message of a topic',
  method: 'GET',
  path: '/retained-messages/{topic}',
  role: 'read',
  needs: 'node',
  input: z.strictObject({ topic: topicName }),
  output: RetainedMessage,
  run: async ({ topic }, context) => toRetainedMessage(await findRetained(topic, context)),
});

const deleteRetainedMessage = defineOperation({
  summary: 'Deletes the retained message of a topic',
  method: 'DELETE',
  path: '/retained-messages/{topic}',
  role: 'operate',
  needs: 'node',
  input: z.strictObject({ topic: topicName }),
  output: DeletedMessages,
  preview: async ({ topic }, context) => {
    await findRetained(topic, context);
    return { message: `The retained message of ${topic} would be deleted.`, wouldDelete: { retainedMessages: 1 } };
  },
  run: async ({ topic }, context) => {
    await findRetained(topic, context);
    const deletedCount = await context.broker().admin.retained.remove(topic, 1);
    return { message: `The retained message of ${topic} was deleted.`, deletedCount };
  },
  audit: ({ topic }) => `removed the retained message of ${topic}`,
});

const DeleteRequest = z.strictObject({ topicFilter, expectedCount });

export const deleteRetainedMessages = defineOperation({
  summary: 'Deletes the retained messages that match a topic filter',
  method: 'DELETE',
  path: '/retained-messages',
  role: 'operate',
  needs: 'node',
  input: DeleteRequest,
  output: DeletedMessages,
  preview: async (input, context) => {
    const count = await countMatches(input, context);
    const message = `${plural(count, 'retained message')} of ${input.topicFilter} would be deleted.`;
    return { message, wouldDelete: { retainedMessages: count }, confirmWith: { expectedCount: count } };
  },
  run: async (input, context) => {
    const count = await countMatches(input, context);
    const deletedCount = await context.broker().admin.retained.remove(input.topicFilter, count);
    return {
      message: `${plural(deletedCount, 'retained message is', 'retained messages are')} removed.`,
      deletedCount,
    };
  },
  audit: ({ topicFilter: filter }, { deletedCount }) =>
    `removed ${plural(deletedCount, 'retained message')} of ${filter}`,
});

/** Errors: NOT_FOUND. */
async function findRetained(topic: string, { broker }: Context<'node'>): Promise<Stored> {
  const [message] = (await broker().admin.retained.list({ filter: topic, limit: 1 })).messages;
  if (message === undefined) throw notFound(`${topic} has no retained message.`);
  return message;
}

/** Errors: CONFLICT. */
async function countMatches(
  { topicFilter: filter, expectedCount: expected }: z.output<typeof DeleteRequest>,
  { broker }: Context<'node'>,
): Promise<number> {
  const { total } = await broker().admin.retained.list({ filter, limit: 1 });
  const found = `${plural(total, 'retained message matches', 'retained messages match')} ${filter}`;
  checkCount(total, expected, found, 'messages');
  return total;
}

export const retainedMessageOperations = {
  listRetainedMessages,
  getRetainedMessage,
  deleteRetainedMessage,
  deleteRetainedMessages,
};
