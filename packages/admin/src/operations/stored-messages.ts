// Streams, and the messages in streams and in the queues of sessions. Reading consumes nothing.

import { KiB } from '@robustmq/stdx/byte-size';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import * as z from 'zod';
import {
  clientId,
  PAGE,
  timeInput,
  topicFilter,
  toTimestamp,
  toUnreachableNodes,
} from '../api-schemas/common-fields.js';
import { QueuedMessageList, type StoredMessage, Stream, StreamList, StreamMessageList } from '../api-schemas/index.js';
import type { PeerMessage } from '../peer-queries/inspection-query-schemas.js';
import { type PeerQueryFanOut, unsearchedNodes } from '../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { assertNoSession } from './clients.js';
import { defineOperation } from './operation.js';
import { invalidField, noBrokerAnswered, notFound, OperationError, unavailable } from './operation-error.js';
import { decodeCursor, encodeCursor, invalidCursor, pageOf } from './paging.js';
import { resentAmong } from './resent-dead-letters.js';
import { toMessage } from './topics.js';

/** Even when escaped, a page fits in a response between nodes. */
const maxPayloadBytes = z
  .number()
  .int()
  .min(0)
  .max(256 * KiB)
  .default(4 * KiB)
  .describe('Longer payloads are truncated.');

const streamName = z.string().max(255).describe('The name of a stream.');

const toStoredMessage = (message: PeerMessage): StoredMessage => ({
  ...toMessage(message, message.topic),
  expiresAt: toTimestamp(message.expiresAtMs),
});

/** Returns the numbers in a cursor that matches the pattern. Errors: INVALID_REQUEST. */
function numbersIn(cursor: string, pattern: RegExp): number[] {
  const numbers = pattern
    .exec(decodeCursor(cursor) ?? '')
    ?.slice(1)
    .map(Number);
  if (!numbers?.every(Number.isSafeInteger)) throw invalidCursor();
  return numbers;
}

const listQueuedMessages = defineOperation({
  summary: 'Lists the queued and in-flight messages of a session, without consuming them',
  method: 'GET',
  path: '/sessions/{clientId}/messages',
  role: 'read',
  needs: 'cluster',
  input: z.strictObject({ clientId, maxPayloadBytes, ...PAGE }),
  output: QueuedMessageList,
  run: async ({ clientId: id, maxPayloadBytes: payloadBytesMax, limit, cursor }, context) => {
    const [section = 0, position = 0] = cursor === undefined ? [] : numbersIn(cursor, /^(\d+)-(\d+)$/);
    const query = { clientId: id, from: [section, position] as const, limit, payloadBytesMax };
    const { answers, missing } = await context.cluster.query('queued messages', query);
    const { node, page } = answers.find((answer) => answer.page !== undefined) ?? {};
    if (node === undefined || page === undefined) {
      await assertNoSession(id, unsearchedNodes({ answers, missing }), context);
      throw new OperationError('CLIENT_NOT_FOUND', `${JSON.stringify(shortText(id))} has no session.`);
    }
    const inflight = plural(page.unlistedInflight, 'in-flight message is', 'in-flight messages are');
    return {
      items: page.messages.map((message) => ({ state: message.state, ...toStoredMessage(message) })),
      nextCursor: page.next && encodeCursor(page.next.join('-')),
      sessionNodeId: node,
      warnings: [
        page.unlistedInflight > 0 && `${inflight} not listed, because a clean session keeps no copy of them.`,
        page.hasSharedSubscription && 'The backlog of a shared subscription belongs to its group, and is not listed.',
      ].filter((warning) => warning !== false),
    };
  },
});

/** All brokers read the same streams, so the first one that serves is asked. Errors: UNAVAILABLE. */
async function askOneBroker<Name extends 'streams' | 'stream messages'>(
  cluster: PeerQueryFanOut,
  name: Name,
  input: Input<Name>,
) {
  const status = await cluster.query('stream status', {});
  const node = status.answers.find(({ isServing }) => isServing)?.node;
  if (node === undefined) throw noBrokerAnswered(status.missing);
  const { answers, missing } = await cluster.query(name, input, node);
  const answer: QueryResult<Name> | undefined = answers[0];
  if (answer === undefined) throw unavailable(`The streams could not be read.${describeMissing(missing)}`);
  return { answer, status };
}

const streamNotFound = (name: string) =>
  notFound(`There is no stream ${JSON.stringify(name)}.`, 'Streams are configured in [streams.NAME] tables.');

const listStreams = defineOperation({
  summary: 'Lists the streams with their size and retention, and the pending changes',
  method: 'GET',
  path: '/streams',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject(PAGE),
  output: StreamList,
  run: async (input, { cluster }) => {
    const { answer, status } = await askOneBroker(cluster, 'streams', {});
    return {
      ...pageOf(answer.streams, input, ({ name }) => name),
      pendingConfigChanges: status.answers.flatMap(({ node, pending }) =>
        pending ? { nodeId: node, ...pending } : [],
      ),
      unreachableNodes: toUnreachableNodes(status.missing),
    };
  },
});

const getStream = defineOperation({
  summary: 'Returns a stream',
  method: 'GET',
  path: '/streams/{name}',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ name: streamName }),
  output: Stream,
  run: async ({ name }, { cluster }) => {
    const stream = (await askOneBroker(cluster, 'streams', {})).answer.streams.find((one) => one.name === name);
    if (stream === undefined) throw streamNotFound(name);
    return stream;
  },
});

const listStreamMessages = defineOperation({
  summary: 'Lists the messages of a stream, from an offset or a time',
  method: 'GET',
  path: '/streams/{name}/messages',
  role: 'read',
  needs: 'cluster',
  input: z.strictObject({
    name: streamName,
    order: z
      .enum(['asc', 'desc'])
      .default('asc')
      .describe('`desc` reads backward, by default from the newest message.'),
    offset: z.number().int().min(0).optional().describe('Starts at this offset.'),
    time: timeInput.optional().describe('Starts at the messages that were stored at this time.'),
    topicFilter: topicFilter.optional(),
    maxPayloadBytes,
    ...PAGE,
  }),
  output: StreamMessageList,
  run: async ({ offset: given, time, cursor, maxPayloadBytes: payloadBytesMax, ...query }, context) => {
    const { cluster } = context;
    const { username } = context.caller;
    if (given !== undefined && time !== undefined) throw invalidField('time', 'cannot be combined with offset');
    const [offset] = cursor === undefined ? [given] : numbersIn(cursor, /^(\d+)$/);
    const byTime = time === undefined ? undefined : { timestampMs: Date.parse(time) };
    const from = offset === undefined ? byTime : { offset };
    const { page } = (await askOneBroker(cluster, 'stream messages', { ...query, from, payloadBytesMax, username }))
      .answer;
    if (page === undefined) throw streamNotFound(query.name);
    const isResent = await resentAmong(page.messages, context);
    return {
      items: page.messages.map((message) => ({
        offset: message.offset,
        ...toStoredMessage(message),
        ...(isResent(message) && { resent: true }),
      })),
      nextCursor: page.next === undefined ? undefined : encodeCursor(String(page.next)),
      warnings: [
        (offset ?? page.logStart) < page.logStart &&
          `Retention has deleted the messages below offset ${page.logStart}.`,
        page.hasUnreadable && 'Corrupt or lost messages were skipped.',
        page.hasWithheld === true &&
          `Dead letters are omitted if the user ${username} may not read their original topic.`,
      ].filter((warning) => warning !== false),
    };
  },
});

export const storedMessageOperations = { listQueuedMessages, listStreams, getStream, listStreamMessages };
