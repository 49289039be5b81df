// The options of a queue as flags.

import { RuntimeError } from '@robustmq/node-runtime';
import { durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';
import type { Given } from '../cli-parser/command-table-parser.js';

export const QUEUE_FLAGS = {
  filter: { type: 'string', describe: 'the topic filter; required for a new queue' },
  strategy: { type: 'string', describe: 'how a worker is chosen, such as hash_topic' },
  'ack-timeout': { type: 'string', describe: 'how long a worker may take for a job, such as 30s' },
  'max-deliveries': { type: 'string', describe: 'the failed deliveries after which a job becomes a dead letter' },
  'max-inflight': { type: 'string', describe: 'the unacknowledged jobs per worker' },
  'retry-delay': { type: 'string', describe: 'the delay before the first retry, such as 5s' },
} as const;

const TIME = { expected: 'a time such as 30s', parse: (text: string) => parseDuration(text) };
const COUNT = { expected: 'an integer', parse: (text: string) => (/^\d{1,15}$/.test(text) ? Number(text) : undefined) };

/** A flag with the value `off` becomes null. Errors: USAGE. */
export function parseQueueFlags(given: Given<Record<never, never>, typeof QUEUE_FLAGS>) {
  const option = (flag: string, text: string | undefined, { expected, parse }: typeof TIME) => {
    if (text === undefined) return undefined;
    if (text === 'off') return null;
    const value = parse(text);
    if (value !== undefined) return Math.round(value);
    const problem = `--${flag} must be ${expected}, or "off"`;
    throw new RuntimeError('USAGE', [problem, durationAmbiguity(text) ?? []].flat().join(': '));
  };
  return {
    topicFilter: given.filter,
    strategy: given.strategy === 'off' ? null : given.strategy,
    ackTimeoutMs: option('ack-timeout', given.ackTimeout, TIME),
    maxDeliveries: option('max-deliveries', given.maxDeliveries, COUNT),
    maxInflight: option('max-inflight', given.maxInflight, COUNT),
    retryDelayMs: option('retry-delay', given.retryDelay, TIME),
  };
}
