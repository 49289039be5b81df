// Earlier releases configured queues, streams and Kafka topics as lists of one-line entries. This file converts each
// entry to the named table that replaces it.

import { invalidEntry } from '@robustmq/stdx/config-entry';
import { parseShareGroupEntry, parseStreamEntry } from '@robustmq/stdx/config-entry-formats';
import type { Warn } from './setting-assignment.js';
import { publicName } from './units.js';

interface NamedTable {
  readonly name: string;
  /** The table's values, keyed by their names in the schema, such as `retention_ms`. */
  readonly values: Readonly<Record<string, unknown>>;
}

interface EarlierList {
  /** The dotted key of the tables that replace the list. */
  readonly tables: string;
  /** Returns the table for one entry or, as a string, the error message for a malformed entry. */
  readonly parse: (line: string, warn: Warn) => NamedTable | string;
}

/** By the dotted key of the list. */
export const EARLIER_LISTS: ReadonlyMap<string, EarlierList> = new Map([
  ['mqtt.topics.share_groups', { tables: 'queues', parse: queueTable }],
  ['mqtt.topics.streams', { tables: 'streams', parse: streamTable }],
  ['kafka.partitions', { tables: 'kafka.topics', parse: kafkaTable }],
]);

/** For a setting in a named table, such as `queues.jobs.filter`, returns the key of the earlier list. */
export const earlierListOf = (key: string): string | undefined =>
  [...EARLIER_LISTS].find(([, { tables }]) => `${key}.`.startsWith(`${tables}.`))?.[0];

function queueTable(line: string): NamedTable | string {
  const entry = parseShareGroupEntry(line);
  if (typeof entry === 'string') return invalidEntry('share group entry', line, entry);
  // Unlike a table, a list entry gives a queue no retries by default.
  const valueIfOmitted = entry.filter === undefined ? undefined : 'off';
  const values = {
    filter: entry.filter,
    strategy: entry.strategy,
    max_deliveries: entry.deliveriesMax ?? valueIfOmitted,
    retry_delay_ms: entry.retryDelayMs ?? valueIfOmitted,
    ack_timeout_ms: entry.ackTimeoutMs,
    max_inflight: entry.inflightMax,
  };
  const [malformed] = Object.entries(values).find(([, value]) => Number.isNaN(value)) ?? [];
  if (malformed === undefined) return { name: entry.group, values };
  const expected = malformed.endsWith('_ms') ? 'a duration such as 30s' : 'a whole number';
  return invalidEntry('share group entry', line, `${publicName(malformed)} must be ${expected}`);
}

function streamTable(line: string, warn: Warn): NamedTable | string {
  // This is enough to tell whether quotes can be part of the filter. The broker checks the rest.
  const whyInvalid = (filter: string) =>
    /[^/][+#]|\+[^/]|#./s.test(filter) ? 'a wildcard must fill a whole level, and # must be the last one' : undefined;
  const entry = parseStreamEntry(line, whyInvalid, warn);
  if (typeof entry === 'string') return entry;
  const { name, topicFilter, retentionMs, retentionBytes, store } = entry;
  return { name, values: { filter: topicFilter, retention_ms: retentionMs, max_bytes: retentionBytes, store } };
}

function kafkaTable(line: string): NamedTable | string {
  const [, name, count] = /^([\w-]+)=([1-9]\d*)$/.exec(line) ?? [];
  if (name === undefined) return invalidEntry('partition count', line, 'it must be STREAM=COUNT, such as sensors=4');
  return { name, values: { partitions: Number(count) } };
}
