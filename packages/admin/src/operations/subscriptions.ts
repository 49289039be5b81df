import * as z from 'zod';
import { clientId, PAGE, topicName, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { type Subscription, SubscriptionList } from '../api-schemas/index.js';
import { requireClient } from './clients.js';
import { defineOperation } from './operation.js';
import { decodeCursor, pageOf } from './paging.js';

/** MQTT strings cannot contain U+0000, so the key is unique and sorts by client id. */
const keyOf = (subscription: Subscription): string => `${subscription.clientId}\0${subscription.topicFilter}`;

const listSubscriptions = defineOperation({
  summary: 'Lists the subscriptions of all clients',
  method: 'GET',
  path: '/subscriptions',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({
    clientId: clientId.optional(),
    topicFilter: z.string().optional().describe('Only subscriptions with exactly this filter.'),
    matchTopic: topicName.optional().describe('Only subscriptions whose filter matches this topic.'),
    ...PAGE,
  }),
  output: SubscriptionList,
  run: async ({ limit, cursor, ...filters }, { cluster }) => {
    const query = { ...filters, after: decodeCursor(cursor), limit: limit + 1 };
    const { answers, missing } = await cluster.query('subscriptions', query);
    const all = answers.flatMap(({ node, subscriptions }) =>
      subscriptions.map((one) => ({ ...one, sessionNodeId: node })),
    );
    return { ...pageOf(all, { limit, cursor }, keyOf), unreachableNodes: toUnreachableNodes(missing) };
  },
});

const listClientSubscriptions = defineOperation({
  summary: 'Lists the subscriptions of a client',
  method: 'GET',
  path: '/clients/{clientId}/subscriptions',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ clientId, ...PAGE }),
  output: SubscriptionList,
  run: async (input, context) => {
    const { client, node, missing } = await requireClient(context, input.clientId);
    const all = client.subscriptions.map(({ filter, qos, noLocal }) => ({
      clientId: client.id,
      topicFilter: filter,
      qos,
      noLocal,
      sessionNodeId: node,
    }));
    return { ...pageOf(all, input, keyOf), unreachableNodes: toUnreachableNodes(missing) };
  },
});

export const subscriptionOperations = { listSubscriptions, listClientSubscriptions };
