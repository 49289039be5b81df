// The broker's integer and enum options. These tables are the single source of each option's name, configuration
// setting, default, valid range and description. The option types, server settings and reference are derived from them.
//
// The first paragraph of each comment is the setting's description in the reference. The rest explains the default.
// After a change, run `node scripts/reference.mjs` in the repository root to regenerate the settings and the reference.

import { assert } from '@robustmq/stdx/assert';
import { GiB, KiB, MiB } from '@robustmq/stdx/byte-size';
import { inRange, type OptionRange, type Range } from '@robustmq/stdx/option-ranges';
import { MqttError } from '../protocol/errors.js';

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
  /** The option's key in the configuration file. Options without a key are available only to embedding applications. */
  readonly setting?: string;
  /** `on reload`: a running broker applies a new value to clients that connect afterwards. */
  readonly changes?: 'on reload';
};

export type OptionTable<Name extends string = string> = Readonly<Record<Name, OptionFacts>>;

type ValueOf<Facts> = Facts extends { readonly choices: readonly (infer Word)[] }
  ? Word
  : Facts extends OpenRange
    ? number | undefined
    : number;

/** The options that a table describes. */
export type OptionsOf<Table extends OptionTable> = { readonly [Name in keyof Table]?: ValueOf<Table[Name]> };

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
  /**
   * Largest MQTT packet accepted, in bytes. A client that sends a larger one is disconnected. Above 64 MiB, one that
   * has to be stored is refused.
   *
   * Default 64 MiB, which fits gateway device lists, images and firmware.
   */
  packetBytesMax: { setting: 'mqtt.limits.max_packet_bytes', standard: 64 * MiB, low: KiB, high: 256 * MiB },
  /**
   * Packets above 1 MiB on their way in, of all clients together, in bytes; the next are read when there is room again.
   * One is always read.
   *
   * Default 128 MiB, which fits two maximum-size packets.
   */
  packetNodeBytesMax: { setting: 'mqtt.limits.max_node_packet_bytes', standard: 128 * MiB, low: 0, high: ANY },
  /**
   * Largest CONNECT accepted, in bytes, within max_packet_bytes. A client that sends a larger one is disconnected.
   *
   * Default 64 KiB, which fits a large token and a will, and limits the memory that an unauthenticated client can use.
   */
  connectPacketBytesMax: {
    setting: 'mqtt.limits.max_connect_packet_bytes',
    standard: 64 * KiB,
    low: KiB,
    high: 256 * MiB,
  },
  /**
   * Connections open at one time; the next is refused with 0x97, 3 in MQTT 3. Left at its default, a server lowers it
   * to what the limit on open files allows.
   *
   * Default 100,000.
   */
  connectionsMax: { setting: 'mqtt.limits.max_connections', standard: 100_000, low: 1, high: 10_000_000 },
  /**
   * New connections of this node in a second; 0 sets no bound. The next is refused with 0x9F, 3 in MQTT 3.
   *
   * Default 0, because all clients reconnect at once after a restart, and only the operator knows how many there are.
   */
  connectsPerSecond: {
    setting: 'mqtt.limits.connects_per_second',
    changes: 'on reload',
    standard: 0,
    low: 0,
    high: 1_000_000,
  },
  /**
   * New connections of this node from one address in a second; 0 sets no bound. Clients behind one address translator
   * count as one.
   *
   * Default 0, because a whole site may share one address.
   */
  connectsPerSecondPerAddress: {
    setting: 'mqtt.limits.connects_per_second_per_address',
    changes: 'on reload',
    standard: 0,
    low: 0,
    high: 1_000_000,
  },
  /**
   * Messages one client may publish in a second, with one second's worth saved up; 0 sets no bound.
   *
   * Default 0, because no rate suits all clients, and storage and slow subscribers already apply backpressure.
   */
  messagesPerSecond: {
    setting: 'mqtt.limits.messages_per_second',
    changes: 'on reload',
    standard: 0,
    low: 0,
    high: 10_000_000,
  },
  /**
   * Bytes one client may send in a second, 1024 or more; 0 sets no bound.
   *
   * Default 0.
   */
  bytesPerSecond: { setting: 'mqtt.limits.bytes_per_second', changes: 'on reload', standard: 0, low: 0, high: ANY },
  /**
   * What happens to a client above its rate. slow: it is not read for a while. disconnect: 0x96.
   *
   * Default slow: it loses no messages and throttles the client through TCP.
   */
  rateExceeded: {
    setting: 'mqtt.limits.rate_exceeded',
    changes: 'on reload',
    standard: 'slow',
    choices: ['slow', 'disconnect'],
  },
  /**
   * Keep alive for clients of MQTT 5 that ask for a longer one or for none, in seconds; 0 leaves it to them.
   *
   * Default 0, because a battery-powered device may need to stay silent for many hours.
   */
  keepAliveSecondsMax: {
    setting: 'mqtt.limits.max_keep_alive_seconds',
    changes: 'on reload',
    standard: 0,
    low: 0,
    high: 65_535,
  },
  /**
   * Seconds of silence after which the server probes a client with keep alive 0, and disconnects it if its machine does
   * not respond; 0 never probes. Clients with a keep alive are not probed.
   *
   * Default 3,600, which lets a radio sleep. The upper bound is the Linux limit for TCP_KEEPIDLE.
   */
  idleProbeSeconds: {
    setting: 'mqtt.limits.idle_probe_seconds',
    changes: 'on reload',
    standard: 3600,
    low: 0,
    high: 32_767,
  },
  /**
   * Maximum number of topic aliases that an MQTT 5 client may bind.
   *
   * Default 32, because each alias keeps a topic name in memory.
   */
  topicAliasMaximum: { standard: 32, low: 0, high: 65_535 },
  /**
   * Topic aliases towards one client of MQTT 5 that takes any; 0 sends topic names only.
   *
   * Default 32, because each alias keeps a topic name in memory. Further topics are sent by name.
   */
  outboundTopicAliasMaximum: {
    setting: 'mqtt.limits.max_outbound_topic_aliases',
    changes: 'on reload',
    standard: 32,
    low: 0,
    high: 65_535,
  },
  /**
   * Milliseconds a new connection has until its CONNECT is complete.
   *
   * Default 10,000. A slow mobile network needs about 3,000.
   */
  connectTimeoutMs: { setting: 'mqtt.limits.connect_timeout_ms', standard: 10_000, low: 1, high: HOUR_MS },
  /**
   * Timeout from CONNECT to CONNACK, in milliseconds.
   *
   * Default 15,000, which allows for a slow user database or a takeover from a failing node.
   */
  admissionTimeoutMs: { standard: 15_000, low: 1, high: HOUR_MS },
  /**
   * Timeout for one call of an authorizer or hook, in milliseconds. A request that times out is not allowed.
   *
   * Default 5,000.
   */
  permissionTimeoutMs: { standard: 5_000, low: 1, high: HOUR_MS },
  /**
   * Unsent bytes per client above which QoS 0 messages count as a burst, and QoS 1 and 2 messages wait.
   *
   * Default 256 KiB, which fits a burst of a thousand small messages.
   */
  outboxHighWaterBytes: { standard: 256 * KiB, low: KiB, high: ANY },
  /**
   * Bytes of QoS 0 messages queued for one client whose socket is full, within max_node_queued_bytes. Beyond it they
   * are dropped and counted until the client has caught up.
   *
   * Default 16 MiB, which fits the birth messages of a large Sparkplug plant, or several images.
   */
  burstBytesMax: {
    setting: 'mqtt.limits.max_burst_bytes',
    changes: 'on reload',
    standard: 16 * MiB,
    low: 0,
    high: ANY,
  },
  /**
   * Milliseconds for which that queue may grow. If it still grows after that, QoS 0 is dropped in the same way.
   *
   * Default 10,000. This bounds the age of the messages delivered to a client that is always too slow.
   */
  burstMsMax: { setting: 'mqtt.limits.max_burst_ms', changes: 'on reload', standard: 10_000, low: 0, high: DAY_MS },
  /**
   * A client for which more waits, in bytes, and one message more, because it does not read, is disconnected.
   *
   * Default 72 MiB, which fits one maximum-size packet and a burst.
   */
  outboxBytesMax: {
    setting: 'mqtt.limits.max_unread_bytes',
    changes: 'on reload',
    standard: 72 * MiB,
    low: KiB,
    high: ANY,
  },
  /**
   * Timeout for flushing the remaining output on close, in milliseconds.
   *
   * Default 2,000.
   */
  lingerMs: { standard: 2_000, low: 1, high: HOUR_MS },
} as const satisfies OptionTable;

/** Thresholds for temporarily banning a client that disconnects too often: the broker's `flapping` option. */
export const FLAPPING_OPTIONS = {
  /**
   * How often connections of one client id may end within window_ms; the next bans it. 0 bans nobody.
   *
   * Default 0, because a script that connects once a second with a fixed client id is legitimate.
   */
  disconnectsMax: { setting: 'mqtt.flapping.max_disconnects', standard: 0, low: 0, high: 1_000_000 },
  /**
   * Milliseconds in which ends are counted.
   *
   * Default 60,000.
   */
  windowMs: { setting: 'mqtt.flapping.window_ms', standard: 60_000, low: 1000, high: DAY_MS },
  /**
   * Milliseconds for which such a client id is banned, on every node.
   *
   * Default 300,000 (five minutes).
   */
  banMs: { setting: 'mqtt.flapping.ban_ms', standard: 300_000, low: 1000, high: 30 * DAY_MS },
} as const satisfies OptionTable;

const ENFORCE_OR_WARN = { standard: 'enforce', choices: ['enforce', 'warn'] } as const;

/**
 * Protocol rules that devices can violate harmlessly: the broker's `checks` option. With `warn`, a violation is
 * tolerated, counted and logged.
 */
export const CHECK_OPTIONS = {
  /**
   * Clients of MQTT 5 with more unacknowledged packets than CONNACK allows (1,024). enforce: 0x93. warn: they are
   * served, counted, and named in the log; so for the others. Of MQTT 3, which knows no such number: always as with
   * warn.
   */
  receive_maximum: { setting: 'mqtt.checks.receive_maximum', ...ENFORCE_OR_WARN },
  /**
   * Clients that are silent for longer than one and a half keep alives. warn: they are given the same time once more.
   */
  keep_alive: { setting: 'mqtt.checks.keep_alive', ...ENFORCE_OR_WARN },
  /**
   * Flags in the first byte of a packet that must not be set, and mean nothing: DUP at QoS 0, others than 0010 in
   * PUBREL and SUBSCRIBE.
   */
  packet_flags: { setting: 'mqtt.checks.packet_flags', ...ENFORCE_OR_WARN },
  /**
   * A topic alias above the maximum (32) in a PUBLISH that names its topic too. warn: the name counts, the alias is not
   * kept.
   */
  topic_alias: { setting: 'mqtt.checks.topic_alias', ...ENFORCE_OR_WARN },
  /**
   * Messages acknowledged with a packet that is not for their QoS, such as PUBREC at QoS 1. warn: they count as
   * acknowledged.
   */
  ack_kind: { setting: 'mqtt.checks.ack_kind', ...ENFORCE_OR_WARN },
} as const satisfies OptionTable;

/** Limits for sessions, messages and storage: the broker's `engine` option. */
export const SESSION_OPTIONS = {
  /**
   * The number of message shards to which topics are hashed. If unset, one shard holds all topics, which preserves a
   * publisher's order across topics. With more shards, order is preserved only per topic.
   *
   * The number cannot change once data exists, because a topic's messages must stay in one shard. A different number is
   * rejected at startup. If it is unset, messages queued in several shards are delivered first, and new messages go to
   * one shard.
   */
  messageShards: { standard: undefined, low: 1, high: 1024 },
  /**
   * The highest QoS that is granted.
   *
   * Default 2.
   */
  maximumQoS: { standard: 2, choices: [0, 1, 2] },
  /**
   * QoS 1 and 2 messages sent to one client and not yet acknowledged by it. On a slow link fewer are sent at a time, by
   * the client's measured pace.
   *
   * Default 1,024, which allows a million 64-byte messages per second at a round trip of 1 ms. It also bounds the
   * number of redeliveries after a reconnect.
   */
  inflightMax: { setting: 'mqtt.limits.max_inflight', standard: 1024, low: 1, high: 65_535 },
  /**
   * Maximum QoS 2 packet ids that a client may hold between PUBLISH and PUBREL. Sent in CONNACK as Receive Maximum.
   *
   * Default 1,024. A client that exceeds it is disconnected with 0x93. [MQTT-3.3.4-9]
   */
  receiveMaximum: { standard: 1024, low: 1, high: 65_535 },
  /**
   * Messages waiting in memory for one client without a durable session that reads too slowly. Above three quarters of
   * them its publishers are held back for two seconds at most; more are dropped and counted. Durable sessions wait in
   * storage.
   *
   * Default 10,000, about the number that a few hundred publishers have in flight.
   */
  queuedMessagesMax: { setting: 'mqtt.limits.max_queued_messages', standard: 10_000, low: 0, high: ANY },
  /**
   * The bytes of all those messages on this node, and of what clients have not read. Above three quarters of it
   * publishers are held back for two seconds at most; beyond it messages are dropped and counted.
   *
   * Default 256 MiB.
   */
  queuedNodeBytesMax: { setting: 'mqtt.limits.max_node_queued_bytes', standard: 256 * MiB, low: 0, high: ANY },
  /**
   * Bytes of the messages waiting in memory for one such client, with their topics and properties. One message waits
   * whatever its size.
   *
   * Default 1 MiB. For a shared subscription or a replay, this also limits a client's unacknowledged bytes, plus one
   * message.
   */
  queuedBytesMax: { setting: 'mqtt.limits.max_queued_bytes', standard: MiB, low: 0, high: ANY },
  /**
   * Sessions that outlive their connection. Each takes some ten kilobytes of memory until it expires.
   *
   * Default 1,000,000. Further sessions are refused with 0x97.
   */
  sessionsMax: { setting: 'mqtt.limits.max_sessions', standard: 1_000_000, low: 1, high: ANY },
  /**
   * Subscriptions of one session.
   *
   * Default 100,000. Further subscriptions are rejected with 0x97.
   */
  subscriptionsMax: { setting: 'mqtt.limits.max_subscriptions', standard: 100_000, low: 1, high: ANY },
  /**
   * Subscriptions of all sessions that have more than 1,000 each, beyond these 1,000.
   *
   * Default 1,000,000, at 1 to 2 kB each. Further subscriptions are rejected with 0x97. A session with fewer than 1,000
   * is never affected.
   */
  subscriptionsNodeMax: { setting: 'mqtt.limits.max_node_subscriptions', standard: 1_000_000, low: 0, high: ANY },
  /**
   * Levels of a topic name or filter.
   *
   * Default 256. This bounds the depth of every traversal of the subscription tree.
   */
  topicLevelsMax: { setting: 'mqtt.limits.max_topic_levels', standard: 256, low: 1, high: 65_536 },
  /**
   * UTF-8 bytes of a topic name or filter; the default is what MQTT allows.
   *
   * Default 65,535.
   */
  topicBytesMax: { setting: 'mqtt.limits.max_topic_bytes', standard: 65_535, low: 1, high: 65_535 },
  /**
   * Retained messages; a new one beyond it is refused.
   *
   * Default 1,000,000. The reason code is 0x97.
   */
  retainedMessagesMax: { setting: 'mqtt.limits.max_retained_messages', standard: 1_000_000, low: 0, high: ANY },
  /**
   * Bytes of all retained messages as they are stored, with their topics and properties, plus 64 for each slash in a
   * topic.
   *
   * Default 1 GiB, because retained messages are also held in memory.
   */
  retainedBytesMax: { setting: 'mqtt.limits.max_retained_bytes', standard: GiB, low: 0, high: ANY },
  /**
   * Age at which a retained message is removed, in seconds since it was published; 0 is never.
   *
   * Default 0. It also applies to messages that were retained before it was set. A shorter message expiry takes
   * precedence.
   */
  retainedAgeSecondsMax: { setting: 'mqtt.limits.retained_max_age_seconds', standard: 0, low: 0, high: 0xffff_ffff },
  /**
   * Longest time the session of a disconnected client is kept, in seconds.
   *
   * Default 7 days, which outlasts a weekend and bounds how long messages are stored for a client that never
   * reconnects. An MQTT 3 client with cleanSession 0 gets the full duration.
   */
  sessionExpirySecondsMax: {
    setting: 'mqtt.limits.session_expiry_max_seconds',
    standard: (7 * DAY_MS) / 1000,
    low: 0,
    high: 0xffff_ffff,
  },
  /**
   * Which member of a shared subscription gets a message. hash_client and hash_topic keep the messages of one
   * publisher, or topic, with one member, in order.
   *
   * Default round_robin. routing/share-strategy.ts describes each strategy.
   */
  shareStrategy: {
    setting: 'mqtt.topics.share_strategy',
    standard: 'round_robin',
    choices: ['round_robin', 'random', 'sticky', 'hash_client', 'hash_topic', 'least_inflight', 'local_first'],
  },
  /**
   * Longest delay of a message published to $delayed/<seconds>/<topic>, in seconds. Nearly 50 days, as in EMQX.
   *
   * Default 4,294,967. 0 disables delayed messages. A longer delay is rejected with 0x90.
   */
  delayMaxSeconds: { setting: 'mqtt.topics.delay_max_seconds', standard: 4_294_967, low: 0, high: 0xffff_ffff },
  /**
   * Messages that wait for their time; one more is refused.
   *
   * Default 100,000, which needs a 10 MB table in memory. The reason code is 0x97.
   */
  delayedMessagesMax: { setting: 'mqtt.topics.max_delayed_messages', standard: 100_000, low: 0, high: ANY },
  /**
   * What those messages take in storage, in bytes.
   *
   * Default 256 MiB. Session expiry does not remove delayed messages.
   */
  delayedBytesMax: { setting: 'mqtt.topics.max_delayed_bytes', standard: 256 * MiB, low: 0, high: ANY },
  /**
   * Milliseconds a message is kept for sessions that have not fetched it; 0 sets no limit. Holds for every
   * storage.type; another value takes effect at the next start, for the messages that are there as well.
   *
   * Default 7 days, to match the maximum session expiry. Without a limit, the log would fill the disk.
   */
  messageRetentionMs: { setting: 'journal.retention_ms', standard: 7 * DAY_MS, low: 0, high: ANY },
  /**
   * Bytes of queued messages in total, per replica; the oldest beyond it are removed, in the journal by whole segments.
   * Streams have a limit of their own, and each further storage gets this limit again. 0 sets no limit.
   *
   * Default 0, because the right value depends on the disk. With `messageShards`, each shard gets an equal share.
   */
  messageRetentionTotalBytes: { setting: 'journal.retention_total_bytes', standard: 0, low: 0, high: ANY },
  /**
   * A sixteenth of the limit on queued messages: 1 GiB here retains 16 GiB. Prefer journal.retention_total_bytes; if
   * both are set, the lower limit applies. 0 sets no limit.
   *
   * Default 0. With `messageShards`, it is the limit of each shard.
   */
  messageRetentionBytes: { setting: 'journal.retention_bytes', standard: 0, low: 0, high: ANY },
  /**
   * Bytes of this node's pending appends. Above this limit, publishers are paused until half of them are stored.
   *
   * Default 32 MiB. Together with large inbound packets, this stays below the 192 MiB at which storage rejects appends.
   */
  appendingBytesMax: { standard: 32 * MiB, low: 1, high: ANY },
  /**
   * Messages in this node's pending appends. Above this limit, publishers are paused until half of them are stored.
   *
   * Default 65,536, which one core stores in about 0.2 s.
   */
  appendingMessagesMax: { standard: 65_536, low: 1, high: ANY },
  /**
   * Retained messages dispatched to a new subscription per event-loop iteration.
   *
   * Default 256, which takes well under 1 ms, so that a wildcard over 100,000 retained messages does not block other
   * clients.
   */
  retainedPageMessages: { standard: 256, low: 1, high: 65_536 },
  /**
   * Maximum delay before a session's cursor is committed, in milliseconds.
   *
   * Default 1,000. Messages acknowledged within this interval may be redelivered after a crash. With few sessions, the
   * delay is at most 250.
   */
  cursorCommitIntervalMs: { standard: 1000, low: 1, high: HOUR_MS },
  /**
   * Interval between deletions of the messages that all sessions have read, in milliseconds.
   *
   * Default 60,000.
   */
  trimIntervalMs: { standard: 60_000, low: 1, high: DAY_MS },
  /**
   * Number of entries after which the session log, which holds the QoS 2 state, is rewritten as a snapshot.
   *
   * Default 50,000, or about 2 MB, which is read in well under a second at startup.
   */
  sessionLogEntriesMax: { standard: 50_000, low: 100, high: ANY },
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
    assert(isLegal, 'a default is a legal value', name);
  }
const { packetBytesMax, packetNodeBytesMax, outboxBytesMax, outboxHighWaterBytes } = CONNECTION_OPTIONS;
assert(outboxBytesMax.standard > packetBytesMax.standard, 'who is sent the largest packet is not taken for stuck');
assert(outboxHighWaterBytes.standard < outboxBytesMax.standard, 'a slow client is spared before it is given up');
assert(packetNodeBytesMax.standard >= 2 * packetBytesMax.standard, 'one large packet does not keep out the next');
const { admissionTimeoutMs, permissionTimeoutMs, connectPacketBytesMax } = CONNECTION_OPTIONS;
assert(permissionTimeoutMs.standard < admissionTimeoutMs.standard, 'CONNECT outlasts the question for its will');
assert(connectPacketBytesMax.standard < packetBytesMax.standard, 'a stranger may send less than a client');
const { appendingBytesMax } = SESSION_OPTIONS;
const pendingStorageBytes = appendingBytesMax.standard + packetNodeBytesMax.standard;
assert(pendingStorageBytes < STORAGE_PENDING_BYTES, 'publishers are held back before a storage refuses');
const { inflightMax, queuedMessagesMax, delayedBytesMax, retainedBytesMax } = SESSION_OPTIONS;
assert(delayedBytesMax.standard > packetBytesMax.standard, 'the largest message may be delayed');
assert(retainedBytesMax.standard > packetBytesMax.standard, 'the largest message may be retained');
assert(inflightMax.standard < queuedMessagesMax.standard, 'more may wait for a client than is under way to it');
const { queuedBytesMax, queuedNodeBytesMax, messageRetentionMs, sessionExpirySecondsMax } = SESSION_OPTIONS;
assert(queuedBytesMax.standard < queuedNodeBytesMax.standard, 'one slow client leaves room for others');
const { sessionsMax, subscriptionsMax, subscriptionsNodeMax } = SESSION_OPTIONS;
assert(
  CONNECTION_OPTIONS.connectionsMax.standard <= sessionsMax.standard,
  'all who connect may have a session that stays',
);
assert(subscriptionsMax.standard < subscriptionsNodeMax.standard, 'one client does not take what is for all');
assert(FLAPPING_OPTIONS.windowMs.standard < FLAPPING_OPTIONS.banMs.standard, 'who is banned for flapping has a rest');
const longestSessionMs = sessionExpirySecondsMax.standard * 1000;
assert(messageRetentionMs.standard >= longestSessionMs, 'messages are kept as long as a session may wait for them');
