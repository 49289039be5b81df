// GET /retained, DELETE /retained. Every broker has all retained messages, so no peer is queried.

import type { RunningBroker } from '@robustmq/mqtt-broker';
import { Done, RemoveRetainedQuery, RetainedList, RetainedQuery } from '../../api-schemas/index.js';
import { retainedRemoved } from '../../operations/audit-messages.js';
import { ApiFailure } from '../api-error.js';
import { type ApiRoute, route } from '../api-server.js';
import { payloadOf } from '../message-to-json.js';
import { plural } from '../status-descriptions.js';

const VALUE_BYTES_MAX = 1024;

/** `broker` may throw NOT_READY. */
export function retainedRoutes(broker: () => RunningBroker): ApiRoute[] {
  return [
    route({
      method: 'GET',
      path: '/retained',
      role: 'read',
      about: 'Lists retained messages',
      input: RetainedQuery,
      output: RetainedList,
      answer: async (query) => {
        const { total, messages } = await broker().insight.retained.list(query);
        const next = messages.length === query.limit ? messages.at(-1)?.topicName : undefined;
        const items = messages.map(({ topicName, publishedAtMs, qos, publisherId, payload }) => ({
          topic: topicName,
          atMs: publishedAtMs,
          qos,
          ...(publisherId ? { publisher: publisherId } : {}),
          payload: payloadOf(payload, payload.length, VALUE_BYTES_MAX),
        }));
        return { items, total, ...(next === undefined ? {} : { next }), missing: [] };
      },
    }),
    route({
      method: 'DELETE',
      path: '/retained',
      role: 'operate',
      about: 'Removes retained messages',
      input: RemoveRetainedQuery,
      output: Done,
      changes: retainedRemoved,
      answer: async ({ filter, confirm }) => {
        const { retained } = broker().insight;
        const { total } = await retained.list({ filter, limit: 1 });
        if (total !== confirm) {
          const say = `${plural(total, 'retained message matches', 'retained messages match')} ${filter}, not ${confirm}`;
          throw new ApiFailure('WRONG_INPUT', `${say}.`, {
            todo: 'List the messages again, and confirm the current count.',
            fields: [{ field: 'confirm', say }],
          });
        }
        const removed = await retained.remove(filter, total);
        return { say: `${plural(removed, 'retained message')} ${removed === 1 ? 'is' : 'are'} removed.` };
      },
    }),
  ];
}
