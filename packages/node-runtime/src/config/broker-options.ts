// Written by scripts/reference.mjs from packages/mqtt-broker/src/limits/option-tables.ts. Do not edit.

export const BROKER_OPTIONS = {
  'mqtt.checks': {
    receive_maximum: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'Clients of MQTT 5 with more unacknowledged packets than CONNACK allows (1,024). enforce: 0x93. warn: they are served, counted, and named in the log; so for the others. Of MQTT 3, which knows no such number: always as with warn.',
    },
    keep_alive: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'Clients that are silent for longer than one and a half keep alives. warn: they are given the same time once more.',
    },
    packet_flags: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'Flags in the first byte of a packet that must not be set, and mean nothing: DUP at QoS 0, others than 0010 in PUBREL and SUBSCRIBE.',
    },
    topic_alias: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'A topic alias above the maximum (32) in a PUBLISH that names its topic too. warn: the name counts, the alias is not kept.',
    },
    ack_kind: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'Messages acknowledged with a packet that is not for their QoS, such as PUBREC at QoS 1. warn: they count as acknowledged.',
    },
  },
  'mqtt.limits': {
    max_packet_bytes: {
      standard: 67108864,
      low: 1024,
      high: 268435456,
      sentence:
        'Largest MQTT packet accepted, in bytes. A client that sends a larger one is disconnected. Above 64 MiB, one that has to be stored is refused.',
    },
    max_node_packet_bytes: {
      standard: 134217728,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Packets above 1 MiB on their way in, of all clients together, in bytes; the next are read when there is room again. One is always read.',
    },
    max_connect_packet_bytes: {
      standard: 65536,
      low: 1024,
      high: 268435456,
      sentence:
        'Largest CONNECT accepted, in bytes, within max_packet_bytes. A client that sends a larger one is disconnected.',
    },
    max_connections: {
      standard: 100000,
      low: 1,
      high: 10000000,
      sentence:
        'Connections open at one time; the next is refused with 0x97, 3 in MQTT 3. Left at its default, a server lowers it to what the limit on open files allows.',
    },
    connects_per_second: {
      standard: 0,
      low: 0,
      high: 1000000,
      sentence:
        'New connections of this node in a second; 0 sets no bound. The next is refused with 0x9F, 3 in MQTT 3.',
    },
    connects_per_second_per_address: {
      standard: 0,
      low: 0,
      high: 1000000,
      sentence:
        'New connections of this node from one address in a second; 0 sets no bound. Clients behind one address translator count as one.',
    },
    messages_per_second: {
      standard: 0,
      low: 0,
      high: 10000000,
      sentence: "Messages one client may publish in a second, with one second's worth saved up; 0 sets no bound.",
    },
    bytes_per_second: {
      standard: 0,
      low: 0,
      high: 9007199254740991,
      sentence: 'Bytes one client may send in a second, 1024 or more; 0 sets no bound.',
    },
    rate_exceeded: {
      standard: 'slow',
      choices: ['slow', 'disconnect'],
      sentence: 'What happens to a client above its rate. slow: it is not read for a while. disconnect: 0x96.',
    },
    max_keep_alive_seconds: {
      standard: 0,
      low: 0,
      high: 65535,
      sentence:
        'Keep alive for clients of MQTT 5 that ask for a longer one or for none, in seconds; 0 leaves it to them.',
    },
    idle_probe_seconds: {
      standard: 3600,
      low: 0,
      high: 32767,
      sentence:
        'Seconds of silence after which the server probes a client with keep alive 0, and disconnects it if its machine does not respond; 0 never probes. Clients with a keep alive are not probed.',
    },
    max_outbound_topic_aliases: {
      standard: 32,
      low: 0,
      high: 65535,
      sentence: 'Topic aliases towards one client of MQTT 5 that takes any; 0 sends topic names only.',
    },
    connect_timeout_ms: {
      standard: 10000,
      low: 1,
      high: 3600000,
      sentence: 'Milliseconds a new connection has until its CONNECT is complete.',
    },
    max_burst_bytes: {
      standard: 16777216,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Bytes of QoS 0 messages queued for one client whose socket is full, within max_node_queued_bytes. Beyond it they are dropped and counted until the client has caught up.',
    },
    max_burst_ms: {
      standard: 10000,
      low: 0,
      high: 86400000,
      sentence:
        'Milliseconds for which that queue may grow. If it still grows after that, QoS 0 is dropped in the same way.',
    },
    max_unread_bytes: {
      standard: 75497472,
      low: 1024,
      high: 9007199254740991,
      sentence:
        'A client for which more waits, in bytes, and one message more, because it does not read, is disconnected.',
    },
    max_inflight: {
      standard: 1024,
      low: 1,
      high: 65535,
      sentence:
        "QoS 1 and 2 messages sent to one client and not yet acknowledged by it. On a slow link fewer are sent at a time, by the client's measured pace.",
    },
    max_queued_messages: {
      standard: 10000,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Messages waiting in memory for one client without a durable session that reads too slowly. Above three quarters of them its publishers are held back for two seconds at most; more are dropped and counted. Durable sessions wait in storage.',
    },
    max_node_queued_bytes: {
      standard: 268435456,
      low: 0,
      high: 9007199254740991,
      sentence:
        'The bytes of all those messages on this node, and of what clients have not read. Above three quarters of it publishers are held back for two seconds at most; beyond it messages are dropped and counted.',
    },
    max_queued_bytes: {
      standard: 1048576,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Bytes of the messages waiting in memory for one such client, with their topics and properties. One message waits whatever its size.',
    },
    max_sessions: {
      standard: 1000000,
      low: 1,
      high: 9007199254740991,
      sentence: 'Sessions that outlive their connection. Each takes some ten kilobytes of memory until it expires.',
    },
    max_subscriptions: { standard: 100000, low: 1, high: 9007199254740991, sentence: 'Subscriptions of one session.' },
    max_node_subscriptions: {
      standard: 1000000,
      low: 0,
      high: 9007199254740991,
      sentence: 'Subscriptions of all sessions that have more than 1,000 each, beyond these 1,000.',
    },
    max_topic_levels: { standard: 256, low: 1, high: 65536, sentence: 'Levels of a topic name or filter.' },
    max_topic_bytes: {
      standard: 65535,
      low: 1,
      high: 65535,
      sentence: 'UTF-8 bytes of a topic name or filter; the default is what MQTT allows.',
    },
    max_retained_messages: {
      standard: 1000000,
      low: 0,
      high: 9007199254740991,
      sentence: 'Retained messages; a new one beyond it is refused.',
    },
    max_retained_bytes: {
      standard: 1073741824,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Bytes of all retained messages as they are stored, with their topics and properties, plus 64 for each slash in a topic.',
    },
    retained_max_age_seconds: {
      standard: 0,
      low: 0,
      high: 4294967295,
      sentence: 'Age at which a retained message is removed, in seconds since it was published; 0 is never.',
    },
    session_expiry_max_seconds: {
      standard: 604800,
      low: 0,
      high: 4294967295,
      sentence: 'Longest time the session of a disconnected client is kept, in seconds.',
    },
  },
  'mqtt.flapping': {
    max_disconnects: {
      standard: 0,
      low: 0,
      high: 1000000,
      sentence: 'How often connections of one client id may end within window_ms; the next bans it. 0 bans nobody.',
    },
    window_ms: { standard: 60000, low: 1000, high: 86400000, sentence: 'Milliseconds in which ends are counted.' },
    ban_ms: {
      standard: 300000,
      low: 1000,
      high: 2592000000,
      sentence: 'Milliseconds for which such a client id is banned, on every node.',
    },
  },
  'mqtt.topics': {
    share_strategy: {
      standard: 'round_robin',
      choices: ['round_robin', 'random', 'sticky', 'hash_client', 'hash_topic', 'least_inflight', 'local_first'],
      sentence:
        'Which member of a shared subscription gets a message. hash_client and hash_topic keep the messages of one publisher, or topic, with one member, in order.',
    },
    delay_max_seconds: {
      standard: 4294967,
      low: 0,
      high: 4294967295,
      sentence:
        'Longest delay of a message published to $delayed/<seconds>/<topic>, in seconds. Nearly 50 days, as in EMQX.',
    },
    max_delayed_messages: {
      standard: 100000,
      low: 0,
      high: 9007199254740991,
      sentence: 'Messages that wait for their time; one more is refused.',
    },
    max_delayed_bytes: {
      standard: 268435456,
      low: 0,
      high: 9007199254740991,
      sentence: 'What those messages take in storage, in bytes.',
    },
  },
  journal: {
    retention_ms: {
      standard: 604800000,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Milliseconds a message is kept for sessions that have not fetched it; 0 sets no limit. Holds for every storage.type; another value takes effect at the next start, for the messages that are there as well.',
    },
    retention_total_bytes: {
      standard: 0,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Bytes of queued messages in total, per replica; the oldest beyond it are removed, in the journal by whole segments. Streams have a limit of their own, and each further storage gets this limit again. 0 sets no limit.',
    },
    retention_bytes: {
      standard: 0,
      low: 0,
      high: 9007199254740991,
      sentence:
        'A sixteenth of the limit on queued messages: 1 GiB here retains 16 GiB. Prefer journal.retention_total_bytes; if both are set, the lower limit applies. 0 sets no limit.',
    },
  },
} as const;
