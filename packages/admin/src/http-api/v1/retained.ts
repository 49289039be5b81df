import { Done, RemoveRetainedQuery, RetainedList, RetainedQuery, type RetainedRow } from '../../api-schemas/index.js';
import type { RetainedMessage } from '../../api-schemas/v2/index.js';
import { deleteRetainedMessages, listRetainedMessages } from '../../operations/retained-messages.js';
import { toCursor, toDone, toV1Page, toV1Payload, v1Route } from './adapter.js';

export const toV1Retained = (message: RetainedMessage): RetainedRow => ({
  topic: message.topic,
  atMs: Date.parse(message.publishedAt),
  qos: message.qos,
  publisher: message.publisherClientId,
  payload: toV1Payload(message.payload),
});

export const retainedRoutes = [
  v1Route('GET /retained', listRetainedMessages, {
    input: RetainedQuery,
    output: RetainedList,
    handle: async ({ filter, limit, after }, run) => {
      const page = await run({ topicFilter: filter, limit, cursor: toCursor(after) });
      return { ...toV1Page(page, toV1Retained), total: page.total };
    },
  }),
  v1Route('DELETE /retained', deleteRetainedMessages, {
    input: RemoveRetainedQuery,
    output: Done,
    fieldNames: { expectedCount: 'confirm' },
    handle: ({ filter, confirm }, run) => run({ topicFilter: filter, expectedCount: confirm }).then(toDone),
  }),
];
