import { Done, RemoveRetainedQuery, RetainedList, RetainedQuery, type RetainedRow } from '../../api-schemas/index.js';
import type { RetainedMessage } from '../../api-schemas/v2/index.js';
import { deleteRetainedMessages, listRetainedMessages } from '../../operations/retained-messages.js';
import { toCursor, toDone, toNext, toV1Payload, v1Route } from './adapter.js';

export const toV1Retained = ({
  topic,
  publishedAt,
  qos,
  publisherClientId,
  payload,
}: RetainedMessage): RetainedRow => ({
  topic,
  atMs: Date.parse(publishedAt),
  qos,
  publisher: publisherClientId,
  payload: toV1Payload(payload),
});

export const retainedRoutes = [
  v1Route('GET /retained', listRetainedMessages, {
    input: RetainedQuery,
    output: RetainedList,
    handle: async ({ filter, limit, after }, run) => {
      const page = await run({ topicFilter: filter, limit, cursor: toCursor(after) });
      return { items: page.items.map(toV1Retained), total: page.total, next: toNext(page.nextCursor), missing: [] };
    },
  }),
  v1Route('DELETE /retained', deleteRetainedMessages, {
    input: RemoveRetainedQuery,
    output: Done,
    fieldNames: { expectedCount: 'confirm' },
    handle: ({ filter, confirm }, run) => run({ topicFilter: filter, expectedCount: confirm }).then(toDone),
  }),
];
