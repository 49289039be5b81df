// Counts and logs in one place which limits are reached, how often and by which client.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { EventLog } from '../diagnostics/event-log.js';
import { isAdmitted, type MemoryPressure, type MemoryRequest, type RequestOrigin } from './memory-admission.js';
import { RateLimitedEventLog } from './rate-limited-event-log.js';

/** Maps each limit that a client can reach to the setting that raises it. docs/reference/limits.md lists them all. */
export const LIMIT_SETTINGS = {
  connections: 'mqtt.limits.max_connections',
  listener_connections: 'mqtt.listeners.<name>.max_connections',
  connect_rate: 'mqtt.limits.connects_per_second',
  address_connect_rate: 'mqtt.limits.connects_per_second_per_address',
  message_rate: 'mqtt.limits.messages_per_second',
  byte_rate: 'mqtt.limits.bytes_per_second',
  packet_bytes: 'mqtt.limits.max_packet_size, mqtt.limits.max_connect_packet_size',
  node_packets: 'mqtt.limits.max_node_packet_size',
  payload_wait: 'mqtt.limits.max_node_packet_size, mqtt.limits.max_node_queued_size',
  topic: 'mqtt.limits.max_topic_levels, mqtt.limits.max_topic_size',
  sessions: 'mqtt.limits.max_sessions',
  subscriptions: 'mqtt.limits.max_subscriptions',
  node_subscriptions: 'mqtt.limits.max_node_subscriptions',
  node_requests: 'none',
  unreleased: 'ROBUSTMQ_MEMORY_LIMIT_MIB',
  queue: 'mqtt.limits.max_queued_messages, mqtt.limits.max_queued_size',
  burst: 'mqtt.limits.max_burst_size, mqtt.limits.max_burst',
  node_queue: 'mqtt.limits.max_node_queued_size',
  unread: 'mqtt.limits.max_unread_size',
  retention: 'journal.retention, journal.retention_total_size, journal.retention_size',
  delayed: 'mqtt.topics.max_delayed_messages, mqtt.topics.max_delayed_size',
  retained: 'mqtt.limits.max_retained_messages, mqtt.limits.max_retained_size',
  memory: 'NODE_OPTIONS=--max-old-space-size',
  resident_memory: 'ROBUSTMQ_MEMORY_LIMIT_MIB',
  brokers: 'mqtt.cluster.max_unconfirmed_size',
  quota_message_rate: 'quotas.<name>.messages_per_second',
  quota_byte_rate: 'quotas.<name>.bytes_per_second',
  quota_storage: 'quotas.<name>.stored_per_day',
  quota_connections: 'quotas.<name>.max_connections',
  quota_sessions: 'quotas.<name>.max_sessions',
} as const;

export type LimitName = keyof typeof LIMIT_SETTINGS;

export const LIMIT_NAMES = Object.keys(LIMIT_SETTINGS) as readonly LimitName[]; // the object's own keys

/** Counts each time a limit is reached, and logs at most one line per limit every ten seconds. */
export class LimitViolationReporter {
  /** The broker's event log, which records reached limits as well as all other client events. */
  readonly events: EventLog;
  readonly #lines: RateLimitedEventLog<LimitName>;
  readonly #memoryPressure: () => MemoryPressure;

  constructor(
    clock: Clock,
    logger: Logger,
    events = new EventLog(clock),
    memoryPressure = (): MemoryPressure => 'normal',
  ) {
    this.#memoryPressure = memoryPressure;
    this.events = events;
    this.#lines = new RateLimitedEventLog(clock, (limit, fields) =>
      logger.warn({ limit, setting: LIMIT_SETTINGS[limit], ...fields }, `a limit is reached: ${limit}`),
    );
  }

  /**
   * `who` supplies log fields such as the client id, address and topic. A function is called only if a line is logged.
   */
  report(limit: LimitName, who: object | (() => object)): void {
    this.#lines.count(limit, who);
    // dropped messages have their own events
    if (limit === 'queue' || limit === 'node_queue' || typeof who === 'function') return;
    // same names as the log fields
    const { clientId, username, address, topic, quota } = who as Readonly<Record<string, unknown>>;
    const named = { client: textOf(clientId), user: textOf(username), address: textOf(address), topic: textOf(topic) };
    this.events.add('limit', { ...named, quota: textOf(quota), reason: limit });
  }

  /** Like lacksMemory(), but reports nothing. */
  wouldRefuse(request: MemoryRequest, origin: RequestOrigin): boolean {
    return !isAdmitted(request, origin, this.#memoryPressure());
  }

  /** Returns whether a memory alarm refuses the request, and if so reports the limit. */
  lacksMemory(request: MemoryRequest, origin: RequestOrigin, who: object | (() => object)): boolean {
    if (!this.wouldRefuse(request, origin)) return false;
    this.report('memory', who);
    return true;
  }

  countOf(limit: LimitName): number {
    return this.#lines.countOf(limit);
  }
}

const textOf = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);
