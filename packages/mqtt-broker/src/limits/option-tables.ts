// The broker's integer and enum options. These tables are the single source of each option's name, configuration
// setting, default, valid range and description. The option types, server settings and reference are derived from them.
//
// A comment explains the default. After a change, run `node scripts/reference.mjs` in the repository root.

import { assert } from '@robustmq/stdx/assert';
import { GiB, KiB, MiB } from '@robustmq/stdx/byte-size';
import { inRange, type OptionRange, type Range } from '@robustmq/stdx/option-ranges';
import { MqttError } from '../protocol/errors.js';
import type { OptionDocs } from './option-docs.js';

interface Choice {
  readonly choices: readonly (string | number)[];
  /** The default value. */
  readonly standard: string | number;
}

/** A numeric option without a default, for which undefined has its own meaning. */
interface OpenRange extends Range {
  readonly standard: undefined;
}

export type OptionFacts = (OptionRange | OpenRange | Choice) & {
  /** Appears in the reference, and in editors through option-docs.ts. */
  readonly description: string;
  /** The option's key in the configuration file. Options without a key are available only to embedding applications. */
  readonly setting?: string;
  /**
   * Whether a running broker applies a new value to clients that connect afterwards. This only describes the
   * option. What makes a setting reload is `onReload()` in node-runtime's setting-table.ts.
   */
  readonly appliesOnReload?: boolean;
};

export type OptionTable<Name extends string = string> = Readonly<Record<Name, OptionFacts>>;

type ValueOf<Facts> = Facts extends { readonly choices: readonly (infer Word)[] }
  ? Word
  : Facts extends OpenRange
    ? number | undefined
    : number;

/** @internal The options that a table describes. Mapping over both types keeps the doc comments of both. */
export type OptionsOf<Table extends OptionTable> = {
  readonly [Name in keyof (OptionDocs & Table) as Name extends keyof Table ? Name : never]?: ValueOf<
    Table[Name & keyof Table]
  >;
};

/**
 * Validates the given options and fills in the defaults. `place` prefixes option names in error messages. Errors:
 * INVALID_OPTION.
 */
export function resolveOptions<Table extends OptionTable>(
  table: Table,
  given: NoInfer<OptionsOf<Table>>,
  place: string,
): Required<OptionsOf<Table>> {
  const values: Readonly<Record<string, unknown>> = given;
  const resolved = Object.entries(table).map(([name, facts]) => [
    name,
    legalValue(`${place}${name}`, values[name] ?? facts.standard, facts),
  ]);
  return Object.fromEntries(resolved) as Required<OptionsOf<Table>>; // legalValue() has checked each value
}

function legalValue(option: string, value: unknown, facts: OptionFacts): unknown {
  const refuse = (problem: string) => new MqttError('INVALID_OPTION', problem);
  if (value === undefined) return undefined; // only an open range has no default
  if (!('choices' in facts)) return inRange(option, value, facts, refuse);
  if (facts.choices.some((choice) => choice === value)) return value;
  throw refuse(`${option} is ${String(value)}; one of ${facts.choices.join(', ')} is needed`);
}

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** The upper bound of an option that has no natural limit. */
const ANY = Number.MAX_SAFE_INTEGER;

/** Connection limits: the broker's `limits` option. */
export const CONNECTION_OPTIONS = {
  /** Default 64 MiB, which fits gateway device lists, images and firmware. */
  packetBytesMax: {
    description:
      'Maximum size of an MQTT packet, in bytes. A client that sends a larger one is disconnected. A message above ' +
      '64 MiB is rejected if it must be stored.',
    setting: 'mqtt.limits.max_packet_bytes',
    standard: 64 * MiB,
    low: KiB,
    high: 256 * MiB,
  },
  /** Default 128 MiB, which fits two maximum-size packets. */
  packetNodeBytesMax: {
    description:
      'Total bytes of inbound packets above 1 MiB that are buffered across all clients. Further large packets wait ' +
      'for free space. One packet is always admitted. Unless it is set, it is lower with less than 1,152 MiB of memory.',
    setting: 'mqtt.limits.max_node_packet_bytes',
    standard: 128 * MiB,
    low: 0,
    high: ANY,
  },
  /**
   * Default 64 KiB, which fits a large token and a will, and limits the memory that an unauthenticated client can use.
   */
  connectPacketBytesMax: {
    description:
      'Maximum size of a CONNECT in bytes, capped by max_packet_size. A client that sends a larger one is ' +
      'disconnected.',
    setting: 'mqtt.limits.max_connect_packet_bytes',
    standard: 64 * KiB,
    low: KiB,
    high: 256 * MiB,
  },
  /** Default 100,000, or fewer if durable storage would otherwise run out of file descriptors. */
  connectionsMax: {
    description:
      'Maximum concurrent connections. Further clients are refused with 0x97 (3 in MQTT 3). The server lowers the ' +
      'default to fit the open-file limit.',
    setting: 'mqtt.limits.max_connections',
    standard: 100_000,
    low: 1,
    high: 10_000_000,
  },
  /**
   * Default 0, because all clients reconnect at once after a restart, and only the operator knows how many there are.
   */
  connectsPerSecond: {
    description:
      'New connections per second on this node; 0 means no limit. Further clients are refused with 0x9F (3 in MQTT ' +
      '3).',
    setting: 'mqtt.limits.connects_per_second',
    appliesOnReload: true,
    standard: 0,
    low: 0,
    high: 1_000_000,
  },
  /** Default 0, because a whole site may share one address. */
  connectsPerSecondPerAddress: {
    description:
      'New connections per second from one address on this node; 0 means no limit. Clients behind one NAT share an ' +
      'address.',
    setting: 'mqtt.limits.connects_per_second_per_address',
    appliesOnReload: true,
    standard: 0,
    low: 0,
    high: 1_000_000,
  },
  /** Default 0, because no rate suits all clients, and storage and slow subscribers already apply backpressure. */
  messagesPerSecond: {
    description:
      "Messages that one client may publish per second, with a burst of one second's worth; 0 means no limit.",
    setting: 'mqtt.limits.messages_per_second',
    appliesOnReload: true,
    standard: 0,
    low: 0,
    high: 10_000_000,
  },
  /** Default 0. */
  bytesPerSecond: {
    description: 'Bytes that one client may send per second, at least 1024; 0 means no limit.',
    setting: 'mqtt.limits.bytes_per_second',
    appliesOnReload: true,
    standard: 0,
    low: 0,
    high: ANY,
  },
  /** Default slow: it loses no messages and throttles the client through TCP. */
  rateExceeded: {
    description:
      'Action when a client exceeds its rate limit. slow: pause reading from it. disconnect: close with 0x96.',
    setting: 'mqtt.limits.rate_exceeded',
    appliesOnReload: true,
    standard: 'slow',
    choices: ['slow', 'disconnect'],
  },
  /** Default 0, because a battery-powered device may need to stay silent for many hours. */
  keepAliveSecondsMax: {
    description:
      'Keep alive imposed on MQTT 5 clients that request a longer one or none, in seconds; 0 means no limit.',
    setting: 'mqtt.limits.max_keep_alive_seconds',
    appliesOnReload: true,
    standard: 0,
    low: 0,
    high: 65_535,
  },
  /** Default 3,600, which lets a radio sleep. The upper bound is the Linux limit for TCP_KEEPIDLE. */
  idleProbeSeconds: {
    description:
      'Idle time in seconds after which the server probes a client with keep alive 0, and disconnects it if its host does ' +
      'not respond; 0 disables probing. Clients with a keep alive are not probed.',
    setting: 'mqtt.limits.idle_probe_seconds',
    appliesOnReload: true,
    standard: 3600,
    low: 0,
    high: 32_767,
  },
  /** Default 32, because each alias keeps a topic name in memory. */
  topicAliasMaximum: {
    description:
      'Maximum number of topic aliases that an MQTT 5 client may bind; 0 disables them. A client without Clean ' +
      'Start may bind at least 32,768.',
    setting: 'mqtt.limits.max_inbound_topic_aliases',
    standard: 32,
    low: 0,
    high: 65_535,
  },
  /** Default 32, because each alias keeps a topic name in memory. Further topics are sent by name. */
  outboundTopicAliasMaximum: {
    description: 'Maximum outbound topic aliases per MQTT 5 client that accepts them; 0 disables them.',
    setting: 'mqtt.limits.max_outbound_topic_aliases',
    appliesOnReload: true,
    standard: 32,
    low: 0,
    high: 65_535,
  },
  /** Default 10,000. A slow mobile network needs about 3,000. */
  connectTimeoutMs: {
    description: 'Timeout for a new connection to complete its CONNECT, in milliseconds.',
    setting: 'mqtt.limits.connect_timeout_ms',
    standard: 10_000,
    low: 1,
    high: HOUR_MS,
  },
  /** Default 15,000, which allows for a slow user database or a takeover from a failing node. */
  admissionTimeoutMs: {
    description: 'Timeout from CONNECT to CONNACK, in milliseconds.',
    standard: 15_000,
    low: 1,
    high: HOUR_MS,
  },
  /** Default 5,000. */
  permissionTimeoutMs: {
    description:
      'Timeout for one call of an authorizer or hook, in milliseconds. A request that times out is not allowed.',
    standard: 5_000,
    low: 1,
    high: HOUR_MS,
  },
  /** Default 256 KiB, which fits a burst of a thousand small messages. */
  outboxHighWaterBytes: {
    description: 'Unsent bytes per client above which QoS 0 messages count as a burst, and QoS 1 and 2 messages wait.',
    standard: 256 * KiB,
    low: KiB,
    high: ANY,
  },
  /** Default 16 MiB, which fits the birth messages of a large Sparkplug plant, or several images. */
  burstBytesMax: {
    description:
      'Bytes of QoS 0 messages queued for one client whose socket is full, capped by max_node_queued_size. Further ' +
      'messages are dropped and counted until the client has caught up.',
    setting: 'mqtt.limits.max_burst_bytes',
    appliesOnReload: true,
    standard: 16 * MiB,
    low: 0,
    high: ANY,
  },
  /** Default 10,000. This bounds the age of the messages delivered to a client that is always too slow. */
  burstMsMax: {
    description:
      "How long a client's QoS 0 burst queue may keep growing, in milliseconds. After that, QoS 0 messages are " +
      'dropped and counted until the client has caught up.',
    setting: 'mqtt.limits.max_burst_ms',
    appliesOnReload: true,
    standard: 10_000,
    low: 0,
    high: DAY_MS,
  },
  /** Default 72 MiB, which fits one maximum-size packet and a burst. */
  outboxBytesMax: {
    description:
      'Maximum unsent bytes for one client. A client that exceeds this by more than one message is disconnected.',
    setting: 'mqtt.limits.max_unread_bytes',
    appliesOnReload: true,
    standard: 72 * MiB,
    low: KiB,
    high: ANY,
  },
  /** Default 2,000. */
  lingerMs: {
    description: 'Timeout for flushing the remaining output on close, in milliseconds.',
    standard: 2_000,
    low: 1,
    high: HOUR_MS,
  },
} as const satisfies OptionTable;

/** Thresholds for temporarily banning a client that disconnects too often: the broker's `flapping` option. */
export const FLAPPING_OPTIONS = {
  /** Default 0, because a script that connects once a second with a fixed client id is legitimate. */
  disconnectsMax: {
    description:
      'Maximum disconnects of one client id within the window. One more bans the client id; 0 disables this.',
    setting: 'mqtt.flapping.max_disconnects',
    standard: 0,
    low: 0,
    high: 1_000_000,
  },
  /** Default 60,000. */
  windowMs: {
    description: 'The window in which disconnects are counted, in milliseconds.',
    setting: 'mqtt.flapping.window_ms',
    standard: 60_000,
    low: 1000,
    high: DAY_MS,
  },
  /** Default 300,000 (five minutes). */
  banMs: {
    description: 'How long a flapping client id is banned on all nodes, in milliseconds.',
    setting: 'mqtt.flapping.ban_ms',
    standard: 300_000,
    low: 1000,
    high: 30 * DAY_MS,
  },
} as const satisfies OptionTable;

const ENFORCE_OR_WARN = { standard: 'enforce', choices: ['enforce', 'warn'] } as const;

/**
 * Protocol rules that devices can violate harmlessly: the broker's `checks` option. With `warn`, a violation is
 * tolerated, counted and logged.
 */
export const CHECK_OPTIONS = {
  receive_maximum: {
    description:
      'MQTT 5 clients with more unacknowledged packets than CONNACK allows (1,024). enforce: disconnect with 0x93. ' +
      'warn, here and in the other checks: tolerate, count and log the violation. MQTT 3 has no such limit, so its ' +
      'clients are always treated as with warn.',
    setting: 'mqtt.checks.receive_maximum',
    ...ENFORCE_OR_WARN,
  },
  keep_alive: {
    description: 'Clients that are silent for more than 1.5 times their keep alive. warn: the timeout is doubled.',
    setting: 'mqtt.checks.keep_alive',
    ...ENFORCE_OR_WARN,
  },
  packet_flags: {
    description:
      'Invalid but meaningless flags in the first byte of a packet: DUP at QoS 0, or anything but 0010 in PUBREL and ' +
      'SUBSCRIBE.',
    setting: 'mqtt.checks.packet_flags',
    ...ENFORCE_OR_WARN,
  },
  topic_alias: {
    description:
      'A topic alias above the maximum in a PUBLISH that also has a topic name. warn: the name is used and the ' +
      'alias is ignored.',
    setting: 'mqtt.checks.topic_alias',
    ...ENFORCE_OR_WARN,
  },
  ack_kind: {
    description:
      'Acknowledgements of the wrong type for the QoS, such as PUBREC at QoS 1. warn: the message counts as ' +
      'acknowledged.',
    setting: 'mqtt.checks.ack_kind',
    ...ENFORCE_OR_WARN,
  },
} as const satisfies OptionTable;

/** Limits for sessions, messages and storage: the broker's `engine` option. */
export const SESSION_OPTIONS = {
  /**
   * The number cannot change once data exists, because a topic's messages must stay in one shard. A different number is
   * rejected at startup. If it is unset, messages queued in several shards are delivered first, and new messages go to
   * one shard.
   */
  messageShards: {
    description:
      'The number of message shards to which topics are hashed. If unset, one shard holds all topics, which ' +
      "preserves a publisher's order across topics. With more shards, order is preserved only per topic. " +
      '**This is not the setting `mqtt.cluster.message_shards`, whose option is `publisherShards`.**',
    standard: undefined,
    low: 1,
    high: 1024,
  },
  /** Default 1, which also preserves the order between publishers. Above 1, `messageShards` get no new messages. */
  publisherShards: {
    description:
      'The number of shards over which stored messages are spread by the client id of their publisher. More shards ' +
      'use more journal nodes and brokers. Each publisher keeps its order, but the order between publishers is lost. ' +
      'A higher number takes effect once all brokers have it. It cannot be lowered.',
    setting: 'mqtt.cluster.message_shards',
    standard: 1,
    low: 1,
    high: 64,
  },
  /** Default 2. */
  maximumQoS: {
    description: 'The highest QoS that is granted.',
    standard: 2,
    choices: [0, 1, 2],
  },
  /**
   * Default 1,024, which allows a million 64-byte messages per second at a round trip of 1 ms. It also bounds the
   * number of redeliveries after a reconnect.
   */
  inflightMax: {
    description:
      'Maximum unacknowledged QoS 1 and 2 messages sent to one client. On a slow connection the window shrinks to ' +
      "match the client's measured rate.",
    setting: 'mqtt.limits.max_inflight',
    standard: 1024,
    low: 1,
    high: 65_535,
  },
  /** Default 512 MiB, which is more than a million messages. */
  inflightNodeBytesMax: {
    description:
      'Memory for the unacknowledged messages of all clients on this node. Further messages wait in storage. ' +
      'Unless it is set, it is at most a sixteenth of the memory.',
    standard: 512 * MiB,
    low: 0,
    high: ANY,
  },
  /** Default 1,024. A client that exceeds it is disconnected with 0x93. [MQTT-3.3.4-9] */
  receiveMaximum: {
    description:
      'Maximum QoS 2 packet ids that a client may hold between PUBLISH and PUBREL. Sent in CONNACK as Receive ' +
      'Maximum.',
    standard: 1024,
    low: 1,
    high: 65_535,
  },
  /** Default 10,000, about the number that a few hundred publishers have in flight. */
  queuedMessagesMax: {
    description:
      'Messages queued in memory for one slow client without a persistent session. Above three quarters of this ' +
      'number, its publishers are paused for up to two seconds. If it is set, further messages are dropped and ' +
      "counted. Otherwise, only the node's limit applies. Persistent sessions queue in storage.",
    setting: 'mqtt.limits.max_queued_messages',
    standard: 10_000,
    low: 0,
    high: ANY,
  },
  /** Default 256 MiB. */
  queuedNodeBytesMax: {
    description:
      'Total bytes of messages queued in memory on this node, including unsent output. Above three quarters of the ' +
      'limit, the publishers of queued messages are paused for up to two seconds. Above the limit, stalled queues ' +
      'lose messages, and then the largest. Unless it is set, it is lower with less than 1,152 MiB of memory.',
    setting: 'mqtt.limits.max_node_queued_bytes',
    standard: 256 * MiB,
    low: 0,
    high: ANY,
  },
  /**
   * Default 1 MiB. For a shared subscription or a replay, this also limits a client's unacknowledged bytes, plus one
   * message.
   */
  queuedBytesMax: {
    description:
      'Bytes of messages queued in memory for one client without a persistent session, including topics and ' +
      'properties. One message of any size is always accepted. ' +
      "Unless it is set, it only pauses the client's publishers, and the node's limit applies.",
    setting: 'mqtt.limits.max_queued_bytes',
    standard: MiB,
    low: 0,
    high: ANY,
  },
  /** Default 1,000,000. Further sessions are refused with 0x97. */
  sessionsMax: {
    description:
      'Maximum number of persistent sessions. Each uses about 5 KiB of memory (3.4 KiB of heap) until it expires.',
    setting: 'mqtt.limits.max_sessions',
    standard: 1_000_000,
    low: 1,
    high: ANY,
  },
  /** Default 100,000. Further subscriptions are rejected with 0x97. */
  subscriptionsMax: {
    description: 'Maximum subscriptions per session.',
    setting: 'mqtt.limits.max_subscriptions',
    standard: 100_000,
    low: 1,
    high: ANY,
  },
  /**
   * Default 1,000,000, at 1 to 2 kB each. Further subscriptions are rejected with 0x97. A session with fewer than 1,000
   * is never affected.
   */
  subscriptionsNodeMax: {
    description:
      'Maximum subscriptions on this node, not counting the first 1,000 of each session. Unless it is set, ' +
      'subscriptions are also limited to a fifth of the memory.',
    setting: 'mqtt.limits.max_node_subscriptions',
    standard: 1_000_000,
    low: 0,
    high: ANY,
  },
  /** Default 256. This bounds the depth of every traversal of the subscription tree. */
  topicLevelsMax: {
    description: 'Maximum number of levels in a topic name or filter.',
    setting: 'mqtt.limits.max_topic_levels',
    standard: 256,
    low: 1,
    high: 65_536,
  },
  /** Default 65,535. */
  topicBytesMax: {
    description: 'Maximum UTF-8 bytes in a topic name or filter. The default is the MQTT limit.',
    setting: 'mqtt.limits.max_topic_bytes',
    standard: 65_535,
    low: 1,
    high: 65_535,
  },
  /** Default 1,000,000. The reason code is 0x97. */
  retainedMessagesMax: {
    description: 'Maximum number of retained messages. Further ones are rejected.',
    setting: 'mqtt.limits.max_retained_messages',
    standard: 1_000_000,
    low: 0,
    high: ANY,
  },
  /** Default 1 GiB, because retained messages are also held in memory. */
  retainedBytesMax: {
    description:
      'Total stored bytes of retained messages, including topics and properties, plus 64 for each slash in a topic. ' +
      'Unless it is set, new topics are also rejected once retained messages take half of the memory above 256 MiB.',
    setting: 'mqtt.limits.max_retained_bytes',
    standard: GiB,
    low: 0,
    high: ANY,
  },
  /**
   * Default 0. It also applies to messages that were retained before it was set. A shorter message expiry takes
   * precedence.
   */
  retainedAgeSecondsMax: {
    description: 'Age at which a retained message is removed, in seconds; 0 means never.',
    setting: 'mqtt.limits.retained_max_age_seconds',
    standard: 0,
    low: 0,
    high: 0xffff_ffff,
  },
  /**
   * Default 7 days, which outlasts a weekend and bounds how long messages are stored for a client that never
   * reconnects. An MQTT 3 client with cleanSession 0 gets the full duration.
   */
  sessionExpirySecondsMax: {
    description: 'Maximum time that an offline session is retained, in seconds.',
    setting: 'mqtt.limits.session_expiry_max_seconds',
    standard: (7 * DAY_MS) / 1000,
    low: 0,
    high: 0xffff_ffff,
  },
  /** Default round_robin. sessions/routing/share-strategy.ts describes each strategy. */
  shareStrategy: {
    description:
      'How a shared subscription chooses the member for a message. hash_client and hash_topic send all messages of ' +
      'one publisher or topic to the same member, in order.',
    setting: 'mqtt.topics.share_strategy',
    standard: 'round_robin',
    choices: ['round_robin', 'random', 'sticky', 'hash_client', 'hash_topic', 'least_inflight', 'local_first'],
  },
  /** Default 4,294,967. 0 disables delayed messages. A longer delay is rejected with 0x90. */
  delayMaxSeconds: {
    description:
      'Maximum delay of a message published to $delayed/<seconds>/<topic>, in seconds. The default is nearly 50 ' +
      'days, as in EMQX.',
    setting: 'mqtt.topics.delay_max_seconds',
    standard: 4_294_967,
    low: 0,
    high: 0xffff_ffff,
  },
  /** Default 100,000, which needs a 10 MB table in memory. The reason code is 0x97. */
  delayedMessagesMax: {
    description: 'Maximum number of pending delayed messages. Further ones are rejected.',
    setting: 'mqtt.topics.max_delayed_messages',
    standard: 100_000,
    low: 0,
    high: ANY,
  },
  /** Default 256 MiB. Session expiry does not remove delayed messages. */
  delayedBytesMax: {
    description: 'Total stored bytes of pending delayed messages.',
    setting: 'mqtt.topics.max_delayed_bytes',
    standard: 256 * MiB,
    low: 0,
    high: ANY,
  },
  /** Default 7 days, to match the maximum session expiry. Without a limit, the log would fill the disk. */
  messageRetentionMs: {
    description:
      'How long an undelivered message is retained, in milliseconds; 0 means no limit. Applies to every ' +
      'storage.type. A new value also applies to existing messages.',
    setting: 'journal.retention_ms',
    standard: 7 * DAY_MS,
    low: 0,
    high: ANY,
  },
  /** Default 0, because the right value depends on the disk. With `messageShards`, each shard gets an equal share. */
  messageRetentionTotalBytes: {
    description:
      'Total bytes of queued messages, per replica. The oldest messages beyond it are removed, in the journal by ' +
      'whole segments. Streams have their own limit, and the limit applies separately to each additional storage. 0 ' +
      'means no limit.',
    setting: 'journal.retention_total_bytes',
    standard: 0,
    low: 0,
    high: ANY,
  },
  /** Default 0. With `messageShards`, it is the limit of each shard. */
  messageRetentionBytes: {
    description:
      'One sixteenth of the limit on queued messages, so 1 GiB retains 16 GiB. Prefer journal.retention_total_size. ' +
      'If both are set, the lower limit applies. 0 means no limit.',
    setting: 'journal.retention_bytes',
    standard: 0,
    low: 0,
    high: ANY,
  },
  /**
   * Default 32 MiB. Together with large inbound packets, this stays below the 192 MiB at which storage rejects appends.
   */
  appendingBytesMax: {
    description:
      "Bytes of this node's pending appends. Above this limit, publishers are paused until half of them are stored. " +
      'Unless it is set, it is lower with less than 1,152 MiB of memory.',
    standard: 32 * MiB,
    low: 1,
    high: ANY,
  },
  /** Default 0, because a test's clock may not advance. The server has its own default. */
  commitDelayMs: {
    description:
      'While many clients each publish occasionally, their messages wait this long to share a disk sync, in ' +
      'milliseconds. The setting is `mqtt.commit_delay`, whose default differs.',
    standard: 0,
    low: 0,
    high: 100,
  },
  /** Default 65,536, which one core stores in about 0.2 s. */
  appendingMessagesMax: {
    description:
      "Messages in this node's pending appends. Above this limit, publishers are paused until half of them are " +
      'stored.',
    standard: 65_536,
    low: 1,
    high: ANY,
  },
  /**
   * Default 256, which takes well under 1 ms, so that a wildcard over 100,000 retained messages does not block other
   * clients.
   */
  retainedPageMessages: {
    description: 'Retained messages dispatched to a new subscription per event-loop iteration.',
    standard: 256,
    low: 1,
    high: 65_536,
  },
  /**
   * Default 1,000. Messages acknowledged within this interval may be redelivered after a crash. With few sessions, the
   * delay is at most 250.
   */
  cursorCommitIntervalMs: {
    description: "Maximum delay before a session's cursor is committed, in milliseconds.",
    standard: 1000,
    low: 1,
    high: HOUR_MS,
  },
  /** Default 60,000. */
  trimIntervalMs: {
    description: 'Interval between deletions of the messages that all sessions have read, in milliseconds.',
    standard: 60_000,
    low: 1,
    high: DAY_MS,
  },
  /** Default 600,000. Most messages are delivered and trimmed by then, and need not be read. */
  compactionIntervalMs: {
    setting: 'journal.compaction_interval_ms',
    description:
      'Minimum interval between compactions, in milliseconds, unless space is short. Compaction deletes the delivered ' +
      'messages behind an older queued message. 0 disables it.',
    standard: 600_000,
    low: 0,
    high: DAY_MS,
  },
  /** Default 50,000, or about 2 MB, which is read in well under a second at startup. */
  sessionLogEntriesMax: {
    description:
      'Number of entries after which the session log, which holds the QoS 2 state, is rewritten as a snapshot.',
    standard: 50_000,
    low: 100,
    high: ANY,
  },
  /** Default 4 MiB. After a restart, sessions wait for a scan of the log after the last checkpoint. */
  indexCheckpointBytes: {
    description: 'Growth of the log, in bytes, after which the offline index is checkpointed. 0 disables checkpoints.',
    standard: 4 * MiB,
    low: 0,
    high: ANY,
  },
} as const satisfies OptionTable;

/** The default limit on pending bytes, above which storage rejects appends. */
const STORAGE_PENDING_BYTES = 192 * MiB;

// Checks that the defaults are consistent.
for (const table of [CONNECTION_OPTIONS, FLAPPING_OPTIONS, SESSION_OPTIONS])
  for (const [name, facts] of Object.entries<OptionFacts>(table)) {
    const isLegal =
      'choices' in facts ||
      facts.standard === undefined ||
      (facts.low <= facts.standard && facts.standard <= facts.high);
    assert(isLegal, 'the default must be valid', name);
  }
const { packetBytesMax, packetNodeBytesMax, outboxBytesMax, outboxHighWaterBytes } = CONNECTION_OPTIONS;
assert(outboxBytesMax.standard > packetBytesMax.standard, 'the outbox must fit the largest packet');
assert(outboxHighWaterBytes.standard < outboxBytesMax.standard, 'the high watermark must be below the outbox limit');
assert(packetNodeBytesMax.standard >= 2 * packetBytesMax.standard, 'the node must fit two packets of maximum size');
const { admissionTimeoutMs, permissionTimeoutMs, connectPacketBytesMax } = CONNECTION_OPTIONS;
assert(permissionTimeoutMs.standard < admissionTimeoutMs.standard, 'admission must outlast will authorization');
assert(connectPacketBytesMax.standard < packetBytesMax.standard, 'the CONNECT limit must be below the packet limit');
const { appendingBytesMax } = SESSION_OPTIONS;
const pendingStorageBytes = appendingBytesMax.standard + packetNodeBytesMax.standard;
assert(pendingStorageBytes < STORAGE_PENDING_BYTES, 'backpressure must start before storage rejects');
const { inflightMax, queuedMessagesMax, delayedBytesMax, retainedBytesMax } = SESSION_OPTIONS;
assert(delayedBytesMax.standard > packetBytesMax.standard, 'the delayed limit must fit the largest message');
assert(retainedBytesMax.standard > packetBytesMax.standard, 'the retained limit must fit the largest message');
assert(inflightMax.standard < queuedMessagesMax.standard, 'the queue must be larger than the in-flight window');
const { queuedBytesMax, queuedNodeBytesMax, messageRetentionMs, sessionExpirySecondsMax } = SESSION_OPTIONS;
assert(queuedBytesMax.standard < queuedNodeBytesMax.standard, 'one client must not fill the node queue');
const { sessionsMax, subscriptionsMax, subscriptionsNodeMax } = SESSION_OPTIONS;
assert(
  CONNECTION_OPTIONS.connectionsMax.standard <= sessionsMax.standard,
  'every connection must be able to have a session',
);
assert(subscriptionsMax.standard < subscriptionsNodeMax.standard, 'one session must not use the whole node limit');
assert(FLAPPING_OPTIONS.windowMs.standard < FLAPPING_OPTIONS.banMs.standard, 'a ban must outlast the flapping window');
const longestSessionMs = sessionExpirySecondsMax.standard * 1000;
assert(messageRetentionMs.standard >= longestSessionMs, 'message retention must cover the longest session');
