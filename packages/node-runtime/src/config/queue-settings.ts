// The `queues.NAME` settings. The broker validates the names and the filters.

import * as z from 'zod';
import { BROKER_OPTIONS } from './broker-options.js';
import { DAY_MS, HOUR_MS, setting, topicFilter } from './setting-declaration.js';

const rangeOrOff = (low: number, high: number) =>
  z
    .union([z.int().min(low).max(high), z.literal('off')], {
      error: `must be a whole number from ${low} to ${high}, or "off"`,
    })
    .optional();

const queue = z.strictObject({
  filter: setting(
    topicFilter.optional(),
    'The topics of the queue, such as jobs/#. Workers subscribe to $share/NAME/ and this filter. Without a filter, the table declares no queue, and only sets the options of the share group NAME. See docs/work-queues.md.',
  ),
  strategy: setting(z.enum(BROKER_OPTIONS['mqtt.topics'].share_strategy.choices).optional(), {
    description: 'How a worker is chosen. hash_topic and hash_client keep each topic or publisher in order.',
    defaultText: '`mqtt.topics.share_strategy`',
  }),
  max_deliveries: setting(rangeOrOff(1, 1000), {
    description: 'The number of failed deliveries after which a job becomes a dead letter.',
    defaultText: '`10` for a new queue; an existing queue keeps its value',
  }),
  retry_delay_ms: setting(rangeOrOff(10, HOUR_MS), {
    description: 'The wait before a failed job is retried. It doubles each time, up to 32 times this value.',
    defaultText: '`"1s"` for a new queue; an existing queue keeps its value',
  }),
  ack_timeout_ms: setting(
    rangeOrOff(100, DAY_MS),
    'How long a worker may take for its oldest job before it is disconnected.',
  ),
  consumers: setting(z.array(z.string()).optional(), {
    description:
      'The users who may consume the queue, or "*" for every reader. They also need permission to read its topics. Required for a new queue if there are access rules.',
    defaultText: 'every client that may read the topics; an existing queue keeps its value',
  }),
  job_properties: setting(z.boolean().optional(), {
    description: 'Whether MQTT 5 workers get the user properties job-id and attempt with each job.',
    defaultText: '`false` for a new queue; an existing queue keeps its value',
  }),
  parallel_dispatch: setting(z.boolean().optional(), {
    description: 'Whether several brokers dispatch the queue, given several message shards. Each applies max_inflight.',
    defaultText: '`false` for a new queue; an existing queue keeps its value',
  }),
  max_inflight: setting(z.int().min(1).max(65_535).optional(), {
    description: 'The maximum number of unacknowledged jobs per worker.',
    defaultText: '`16` for a queue',
  }),
});

export const queues = z
  .record(
    z.string(),
    queue.refine(
      (table) => Object.values(table).some((value) => value !== undefined),
      'is empty: set its filter, such as "jobs/#"',
    ),
  )
  .prefault({});
