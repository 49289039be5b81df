// Decides who sees the texts that can quote a payload: the errors of workers and plug-ins, and idempotency keys. A query
// that names no reader gets none of them.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { PayloadReader } from './inspection-query-schemas.js';

export const WITHHELD = 'not shown, because it may quote a payload that you may not read';

/** A reader without a user name has no access rules. */
export const whyUnreadable = (
  broker: RunningBroker,
  { username }: PayloadReader,
  topicName: string,
): string | undefined => (username === undefined ? undefined : broker.access.whyUnreadable(username, topicName));

/** If the topic is unknown, a user must be allowed to read all topics. */
export const mayReadPayload = (broker: RunningBroker, reader: PayloadReader | undefined, topicName = '#'): boolean =>
  reader !== undefined && whyUnreadable(broker, reader, topicName) === undefined;
