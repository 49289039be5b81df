// Converts the `queues` and `streams` settings to the broker's options. Filters are quoted so that the broker does not
// warn of suspicious ones again: the loader has already done so, with their source locations.

import { isDeepStrictEqual } from 'node:util';
import type { QueueOptions, StreamPolicy } from '@robustmq/mqtt-broker';
import type { Config } from '@robustmq/node-runtime';
import { quoteFilter } from '@robustmq/stdx/config-entry';
import { milliseconds } from '@robustmq/stdx/duration';

export const DEAD_LETTER_STREAM = {
  name: 'refused',
  topicFilter: '$refused/#',
  retentionMs: milliseconds('30d'),
} as const satisfies StreamPolicy;

const nullIfOff = (value: number | 'off' | undefined) => (value === 'off' ? null : value);

export function configuredQueues({ queues }: Config): Record<string, QueueOptions> {
  const optionsOf = (queue: Config['queues'][string]): QueueOptions => ({
    filter: queue.filter && quoteFilter(queue.filter),
    strategy: queue.strategy,
    deliveriesMax: nullIfOff(queue.max_deliveries),
    retryDelayMs: nullIfOff(queue.retry_delay_ms),
    ackTimeoutMs: nullIfOff(queue.ack_timeout_ms),
    inflightMax: queue.max_inflight,
    consumers: isDeepStrictEqual(queue.consumers, ['*']) ? null : queue.consumers,
    jobProperties: queue.job_properties === false ? null : queue.job_properties,
    parallelDispatch: queue.parallel_dispatch === false ? null : queue.parallel_dispatch,
  });
  return Object.fromEntries(Object.entries(queues).map(([name, queue]) => [name, optionsOf(queue)]));
}

/**
 * Whether any queue may have a limit on deliveries. A queue that sets none has the default limit, or its stored one.
 */
export const mayHaveDeliveryLimit = ({ queues }: Config): boolean =>
  Object.values(queues).some(({ filter, max_deliveries: limit }) =>
    limit === undefined ? filter !== undefined : limit !== 'off',
  );

/** Adds the dead-letter stream to the configured ones while a bridge, a bridge queue or a share group needs it. */
export function effectiveStreams(config: Config, hasQueues = false): readonly StreamPolicy[] {
  const streams = Object.entries(config.streams).map(([name, stream]) => ({
    name,
    topicFilter: quoteFilter(stream.filter),
    retentionMs: stream.retention_ms,
    retentionBytes: stream.max_bytes,
    store: stream.store,
  }));
  const filters = Object.values(config.streams).map(({ filter }) => filter);
  const hasLimit = Object.values(config.queues).some((queue) => typeof queue.max_deliveries === 'number');
  const needsDeadLetterStream =
    hasQueues || hasBridges(config)
      ? !filters.includes(DEAD_LETTER_STREAM.topicFilter)
      : hasLimit && !filters.some((one) => one.startsWith('$refused/')); // the broker checks that such a stream is enough
  return needsDeadLetterStream ? [...streams, DEAD_LETTER_STREAM] : streams;
}

export const hasBridges = ({ bridges }: Config): boolean => Object.keys(bridges).length > 0;
