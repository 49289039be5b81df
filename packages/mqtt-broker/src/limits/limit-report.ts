// Which limit was reached, how often and by whom: one count and one line for all of them.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { EventLog } from '../diagnostics/event-log.js';
import { CountedLines } from './counted-lines.js';

/**
 * Every limit a client can run into, and the setting it is raised with. docs/reference/limits.md has a row for each.
 */
export const LIMIT_SETTINGS = {
  connections: 'mqtt.limits.max_connections',
  listener_connections: 'mqtt.listeners.<name>.max_connections',
  connect_rate: 'mqtt.limits.connects_per_second',
  address_connect_rate: 'mqtt.limits.connects_per_second_per_address',
  message_rate: 'mqtt.limits.messages_per_second',
  byte_rate: 'mqtt.limits.bytes_per_second',
  packet_bytes: 'mqtt.limits.max_packet_bytes, mqtt.limits.max_connect_packet_bytes',
  node_packets: 'mqtt.limits.max_node_packet_bytes',
  topic: 'mqtt.limits.max_topic_levels, mqtt.limits.max_topic_bytes',
  sessions: 'mqtt.limits.max_sessions',
  subscriptions: 'mqtt.limits.max_subscriptions',
  node_subscriptions: 'mqtt.limits.max_node_subscriptions',
  queue: 'mqtt.limits.max_queued_messages, mqtt.limits.max_queued_bytes',
  burst: 'mqtt.limits.max_burst_bytes, mqtt.limits.max_burst_ms',
  node_queue: 'mqtt.limits.max_node_queued_bytes',
  unread: 'mqtt.limits.max_unread_bytes',
  retention: 'journal.retention_ms, journal.retention_total_bytes, journal.retention_bytes',
  delayed: 'mqtt.topics.max_delayed_messages, mqtt.topics.max_delayed_bytes',
  retained: 'mqtt.limits.max_retained_messages, mqtt.limits.max_retained_bytes',
  brokers: 'mqtt.cluster.max_unconfirmed_bytes',
} as const;

export type LimitName = keyof typeof LIMIT_SETTINGS;

export const LIMIT_NAMES = Object.keys(LIMIT_SETTINGS) as readonly LimitName[]; // its own keys

/** Counts each time a limit is reached, and writes at most one line in ten seconds for each limit. */
export class LimitReport {
  /** Events that people look up later: the limits that clients reach, and all others. */
  readonly events: EventLog;
  readonly #lines: CountedLines<LimitName>;

  constructor(clock: Clock, logger: Logger) {
    this.events = new EventLog(clock);
    this.#lines = new CountedLines(clock, (limit, fields) =>
      logger.warn({ limit, ...fields, setting: LIMIT_SETTINGS[limit] }, `a limit is reached: ${limit}`),
    );
  }

  /** `who` is what the line says besides the limit: client id, address, topic. A function is called for a line only. */
  reached(limit: LimitName, who: object | (() => object)): void {
    this.#lines.count(limit, who);
    if (limit === 'queue' || limit === 'node_queue' || typeof who === 'function') return; // the messages that are dropped for it are events
    const { clientId, username, address, topic } = who as Readonly<Record<string, unknown>>; // by name, as in the log
    const named = { client: textOf(clientId), user: textOf(username), address: textOf(address), topic: textOf(topic) };
    this.events.add('limit', { ...named, reason: limit });
  }

  countOf(limit: LimitName): number {
    return this.#lines.countOf(limit);
  }
}

const textOf = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);
