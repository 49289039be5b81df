// The configuration that all machines share. The operator edits it, and a broker reads it at a start or a reload.

import type { BrokerHooks, BrokerOptions, StreamPolicy } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { DAY_MS, type Run } from './features.js';

/** The topics below this level may be in a stream. */
export const STREAM_ROOT = 's';
/** The topics of a stream that begins in memory. */
export const MEMORY_ROOT = 'm';
export const MEMORY_STREAM = 'volatile';
/** The topics of the stream that wrong clocks must leave whole. */
export const TIMED_STREAM_ROOT = 'c';
/** Every reader may join every queue. */
const SHARE_RULES = ['allow subscribe #'];

/** Each of these queues may have a stream to itself, so that a count of offsets is a count of its messages. */
export const PRIVATE_QUEUES = ['q0', 'q1', 'q2', 'q3'];
export const PRIVATE_ROOT = 'p';
export const SESSION_EXPIRY_MS_MAX = 7 * DAY_MS;
export const SIZE_LIMIT_BYTES = 128 * 1024;
export const LONG_KEEP_MS = 1000 * DAY_MS;
export const DELIVERY_LIMIT = { deliveriesMax: 3, retryDelayMs: 20 };
/** The user whose allowance grows during a run. */
export const BURST_USER = 'burst';
export const ALLOW_ALL = ['allow all #', 'allow all $refused/#'];

/** A rule that denied the topic of a fence would hide that one is sent. */
const allowedOf = (features: Run['features']): string[] =>
  features.has('erasure') ? [...ALLOW_ALL, 'allow subscribe $fence'] : ALLOW_ALL;

export class Settings {
  readonly retentionMs: number;
  readonly deniedFilters = new Set<string>();
  stream: { readonly name: string; readonly keepMs: number } | undefined;
  deadLetterStream: string | undefined;
  memoryStreamStore: 'memory' | 'strict' = 'memory';
  shards = 1;
  burstBytesPerDay = 1024;
  readonly #features: Run['features'];

  constructor({ features }: Run) {
    this.#features = features;
    this.retentionMs = features.has('short retention') ? 8_000 : 7 * DAY_MS;
    if (features.has('parallel dispatch')) this.shards = 3;
    if (features.has('streams')) this.stream = { name: 'first', keepMs: LONG_KEEP_MS };
  }

  get options(): Pick<BrokerOptions, 'engine' | 'auth' | 'quotas'> {
    const features = this.#features;
    return {
      // A client narrows its permissions by logging in under another name.
      auth: { sessionTakeover: 'any', acl: { rules: this.#rules, shareRules: SHARE_RULES } },
      quotas: this.#quotas,
      engine: {
        streams: this.#streams,
        publisherShards: this.shards,
        queues: features.has('dead letters') ? { limited: DELIVERY_LIMIT } : {},
        presence: features.has('presence'),
        messageRetentionMs: this.retentionMs,
        messageRetentionTotalBytes: features.has('size limit') ? SIZE_LIMIT_BYTES : 0,
      },
    };
  }

  /** The same settings in the file of a server. */
  get file(): Readonly<Record<string, string | number | boolean | readonly string[]>> {
    const features = this.#features;
    const { deliveriesMax, retryDelayMs } = DELIVERY_LIMIT;
    const streams = this.#streams.flatMap(({ name, topicFilter, retentionMs, store }) => [
      [`streams.${name}.filter`, topicFilter],
      ...(retentionMs ? [[`streams.${name}.retention`, `${retentionMs}ms`]] : []),
      ...(store ? [[`streams.${name}.store`, store]] : []),
    ]);
    return {
      ...Object.fromEntries(streams),
      // A broker that was down during a reload reads the lower retention at its start.
      confirm: this.#streams.map(({ name, retentionMs }) => `streams.${name}.retention=${retentionMs || 7 * DAY_MS}ms`),
      ...(features.has('dead letters') && {
        'queues.limited.max_deliveries': deliveriesMax,
        'queues.limited.retry_delay': `${retryDelayMs}ms`,
      }),
      'mqtt.auth.session_takeover': 'any',
      'mqtt.acl.rules': this.#rules,
      'mqtt.acl.share_rules': SHARE_RULES,
      'mqtt.cluster.message_shards': this.shards,
      'mqtt.presence.enabled': features.has('presence'),
      'journal.retention': `${this.retentionMs}ms`,
      'journal.retention_total_size': `${features.has('size limit') ? SIZE_LIMIT_BYTES : 0}B`,
    };
  }

  async applyTo(broker: RunningBroker): Promise<void> {
    await broker.reconfigure({ rules: this.#rules, limits: {}, quotas: this.#quotas });
    await broker.streams.set(this.#streams);
    await broker.publisherShards.set(this.shards);
  }

  /** A client that is refused a connection would keep trying, so those limits only count. */
  get #quotas(): NonNullable<BrokerOptions['quotas']> {
    if (!this.#features.has('quotas')) return {};
    const storedBytesPerDay = this.#features.has('large payloads') ? 8192 : 1024;
    return {
      all: { per: 'all', messagesPerSecond: 20, connectionsMax: 10_000, sessionsMax: 10_000 },
      clients: { per: 'client', except: [BURST_USER], messagesPerSecond: 4, storedBytesPerDay },
      burst: { users: [BURST_USER], messagesPerSecond: 8, storedBytesPerDay: this.burstBytesPerDay },
    };
  }

  get #rules(): string[] {
    return [...Array.from(this.deniedFilters, (filter) => `deny subscribe ${filter}`), ...allowedOf(this.#features)];
  }

  get #streams(): StreamPolicy[] {
    const { stream, deadLetterStream, memoryStreamStore: store } = this;
    return [
      ...(stream ? [{ name: stream.name, retentionMs: stream.keepMs, topicFilter: `${STREAM_ROOT}/#` }] : []),
      ...(this.#features.has('memory stream') ? [{ name: MEMORY_STREAM, store, topicFilter: `${MEMORY_ROOT}/#` }] : []),
      ...(this.#features.has('private streams') ? PRIVATE_QUEUES : []).map((name) => ({
        name: `only-${name}`,
        retentionMs: LONG_KEEP_MS,
        topicFilter: `${PRIVATE_ROOT}/${name}/#`,
      })),
      ...(this.#features.has('clock faults')
        ? [{ name: 'timed', retentionMs: 7 * DAY_MS, topicFilter: `${TIMED_STREAM_ROOT}/#` }]
        : []),
      ...(deadLetterStream ? [{ name: deadLetterStream, retentionMs: 90 * DAY_MS, topicFilter: '$refused/#' }] : []),
    ];
  }
}

/** A user name is followed by the kind of its token: `short` expires at once, and `narrow` denies half of the topics. */
export const authenticatorsOf = (clock: Clock, { features }: Run): NonNullable<BrokerHooks['authenticators']> => [
  ({ username: name = 'owner' }) => {
    const [username, token] = name.split(' ');
    const rules = [...(token === 'narrow' ? ['deny subscribe +/+/b'] : []), ...allowedOf(features)];
    return {
      kind: 'accepted',
      username,
      expiresAtMs: token === 'short' ? clock.wallTime() + 300 : undefined,
      loginPermissions: JSON.stringify({ source: 'jwt', rules, claims: {} }),
    };
  },
];
