// Written by scripts/reference.mjs from packages/mqtt-broker/src/limits/option-tables.ts. Do not edit.

export const BROKER_OPTIONS = {
  'mqtt.checks': {
    receive_maximum: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'MQTT 5 clients with more unacknowledged packets than CONNACK allows (1,024). enforce: disconnect with 0x93. warn, here and in the other checks: tolerate, count and log the violation. MQTT 3 has no such limit, so its clients are always treated as with warn.',
    },
    keep_alive: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence: 'Clients that are silent for more than 1.5 times their keep alive. warn: the timeout is doubled.',
    },
    packet_flags: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'Invalid but meaningless flags in the first byte of a packet: DUP at QoS 0, or anything but 0010 in PUBREL and SUBSCRIBE.',
    },
    topic_alias: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'A topic alias above the maximum in a PUBLISH that also has a topic name. warn: the name is used and the alias is ignored.',
    },
    ack_kind: {
      standard: 'enforce',
      choices: ['enforce', 'warn'],
      sentence:
        'Acknowledgements of the wrong type for the QoS, such as PUBREC at QoS 1. warn: the message counts as acknowledged.',
    },
  },
  'mqtt.limits': {
    max_packet_bytes: {
      standard: 67108864,
      low: 1024,
      high: 268435456,
      sentence:
        'Maximum size of an MQTT packet, in bytes. A client that sends a larger one is disconnected. A message above 64 MiB is rejected if it must be stored.',
    },
    max_node_packet_bytes: {
      standard: 134217728,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Total bytes of inbound packets above 1 MiB that are buffered across all clients. Further large packets wait for free space. One packet is always admitted. Unless it is set, it is lower with less than 1,152 MiB of memory.',
    },
    max_connect_packet_bytes: {
      standard: 65536,
      low: 1024,
      high: 268435456,
      sentence:
        'Maximum size of a CONNECT in bytes, capped by max_packet_size. A client that sends a larger one is disconnected.',
    },
    max_connections: {
      standard: 100000,
      low: 1,
      high: 10000000,
      sentence:
        'Maximum concurrent connections. Further clients are refused with 0x97 (3 in MQTT 3). The server lowers the default to fit the open-file limit.',
    },
    connects_per_second: {
      standard: 0,
      low: 0,
      high: 1000000,
      sentence:
        'New connections per second on this node; 0 means no limit. Further clients are refused with 0x9F (3 in MQTT 3).',
    },
    connects_per_second_per_address: {
      standard: 0,
      low: 0,
      high: 1000000,
      sentence:
        'New connections per second from one address on this node; 0 means no limit. Clients behind one NAT share an address.',
    },
    messages_per_second: {
      standard: 0,
      low: 0,
      high: 10000000,
      sentence:
        "Messages that one client may publish per second, with a burst of one second's worth; 0 means no limit.",
    },
    bytes_per_second: {
      standard: 0,
      low: 0,
      high: 9007199254740991,
      sentence: 'Bytes that one client may send per second, at least 1024; 0 means no limit.',
    },
    rate_exceeded: {
      standard: 'slow',
      choices: ['slow', 'disconnect'],
      sentence:
        'Action when a client exceeds its rate limit. slow: pause reading from it. disconnect: close with 0x96.',
    },
    max_keep_alive_seconds: {
      standard: 0,
      low: 0,
      high: 65535,
      sentence: 'Keep alive imposed on MQTT 5 clients that request a longer one or none, in seconds; 0 means no limit.',
    },
    idle_probe_seconds: {
      standard: 3600,
      low: 0,
      high: 32767,
      sentence:
        'Idle time in seconds after which the server probes a client with keep alive 0, and disconnects it if its host does not respond; 0 disables probing. Clients with a keep alive are not probed.',
    },
    max_inbound_topic_aliases: {
      standard: 32,
      low: 0,
      high: 65535,
      sentence:
        'Maximum number of topic aliases that an MQTT 5 client may bind; 0 disables them. A client without Clean Start may bind at least 32,768.',
    },
    max_outbound_topic_aliases: {
      standard: 32,
      low: 0,
      high: 65535,
      sentence: 'Maximum outbound topic aliases per MQTT 5 client that accepts them; 0 disables them.',
    },
    connect_timeout_ms: {
      standard: 10000,
      low: 1,
      high: 3600000,
      sentence: 'Timeout for a new connection to complete its CONNECT, in milliseconds.',
    },
    max_burst_bytes: {
      standard: 16777216,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Bytes of QoS 0 messages queued for one client whose socket is full, capped by max_node_queued_size. Further messages are dropped and counted until the client has caught up.',
    },
    max_burst_ms: {
      standard: 10000,
      low: 0,
      high: 86400000,
      sentence:
        "How long a client's QoS 0 burst queue may keep growing, in milliseconds. After that, QoS 0 messages are dropped and counted until the client has caught up.",
    },
    max_unread_bytes: {
      standard: 75497472,
      low: 1024,
      high: 9007199254740991,
      sentence:
        'Maximum unsent bytes for one client. A client that exceeds this by more than one message is disconnected.',
    },
    max_inflight: {
      standard: 1024,
      low: 1,
      high: 65535,
      sentence:
        "Maximum unacknowledged QoS 1 and 2 messages sent to one client. On a slow connection the window shrinks to match the client's measured rate.",
    },
    max_queued_messages: {
      standard: 10000,
      low: 0,
      high: 9007199254740991,
      sentence:
        "Messages queued in memory for one slow client without a persistent session. Above three quarters of this number, its publishers are paused for up to two seconds. If it is set, further messages are dropped and counted. Otherwise, only the node's limit applies. Persistent sessions queue in storage.",
    },
    max_node_queued_bytes: {
      standard: 268435456,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Total bytes of messages queued in memory on this node, including unsent output. Above three quarters of the limit, the publishers of queued messages are paused for up to two seconds. Above the limit, stalled queues lose messages, and then the largest. Unless it is set, it is lower with less than 1,152 MiB of memory.',
    },
    max_queued_bytes: {
      standard: 1048576,
      low: 0,
      high: 9007199254740991,
      sentence:
        "Bytes of messages queued in memory for one client without a persistent session, including topics and properties. One message of any size is always accepted. Unless it is set, it only pauses the client's publishers, and the node's limit applies.",
    },
    max_sessions: {
      standard: 1000000,
      low: 1,
      high: 9007199254740991,
      sentence:
        'Maximum number of persistent sessions. Each uses about 5 KiB of memory (3.4 KiB of heap) until it expires.',
    },
    max_subscriptions: {
      standard: 100000,
      low: 1,
      high: 9007199254740991,
      sentence: 'Maximum subscriptions per session.',
    },
    max_node_subscriptions: {
      standard: 1000000,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Maximum subscriptions on this node, not counting the first 1,000 of each session. Unless it is set, subscriptions are also limited to a fifth of the memory.',
    },
    max_topic_levels: {
      standard: 256,
      low: 1,
      high: 65536,
      sentence: 'Maximum number of levels in a topic name or filter.',
    },
    max_topic_bytes: {
      standard: 65535,
      low: 1,
      high: 65535,
      sentence: 'Maximum UTF-8 bytes in a topic name or filter. The default is the MQTT limit.',
    },
    max_retained_messages: {
      standard: 1000000,
      low: 0,
      high: 9007199254740991,
      sentence: 'Maximum number of retained messages. Further ones are rejected.',
    },
    max_retained_bytes: {
      standard: 1073741824,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Total stored bytes of retained messages, including topics and properties, plus 64 for each slash in a topic. Unless it is set, new topics are also rejected once retained messages take half of the memory above 256 MiB.',
    },
    retained_max_age_seconds: {
      standard: 0,
      low: 0,
      high: 4294967295,
      sentence: 'Age at which a retained message is removed, in seconds; 0 means never.',
    },
    session_expiry_max_seconds: {
      standard: 604800,
      low: 0,
      high: 4294967295,
      sentence: 'Maximum time that an offline session is retained, in seconds.',
    },
  },
  'mqtt.flapping': {
    max_disconnects: {
      standard: 0,
      low: 0,
      high: 1000000,
      sentence: 'Maximum disconnects of one client id within the window. One more bans the client id; 0 disables this.',
    },
    window_ms: {
      standard: 60000,
      low: 1000,
      high: 86400000,
      sentence: 'The window in which disconnects are counted, in milliseconds.',
    },
    ban_ms: {
      standard: 300000,
      low: 1000,
      high: 2592000000,
      sentence: 'How long a flapping client id is banned on all nodes, in milliseconds.',
    },
  },
  'mqtt.cluster': {
    message_shards: {
      standard: 1,
      low: 1,
      high: 64,
      sentence:
        'The number of shards over which stored messages are spread by the client id of their publisher. More shards use more journal nodes and brokers. Each publisher keeps its order, but the order between publishers is lost. A higher number takes effect once all brokers have it. It cannot be lowered.',
    },
  },
  'mqtt.topics': {
    share_strategy: {
      standard: 'round_robin',
      choices: ['round_robin', 'random', 'sticky', 'hash_client', 'hash_topic', 'least_inflight', 'local_first'],
      sentence:
        'How a shared subscription chooses the member for a message. hash_client and hash_topic send all messages of one publisher or topic to the same member, in order.',
    },
    delay_max_seconds: {
      standard: 4294967,
      low: 0,
      high: 4294967295,
      sentence:
        'Maximum delay of a message published to $delayed/<seconds>/<topic>, in seconds. The default is nearly 50 days, as in EMQX.',
    },
    max_delayed_messages: {
      standard: 100000,
      low: 0,
      high: 9007199254740991,
      sentence: 'Maximum number of pending delayed messages. Further ones are rejected.',
    },
    max_delayed_bytes: {
      standard: 268435456,
      low: 0,
      high: 9007199254740991,
      sentence: 'Total stored bytes of pending delayed messages.',
    },
  },
  journal: {
    retention_ms: {
      standard: 604800000,
      low: 0,
      high: 9007199254740991,
      sentence:
        'How long an undelivered message is retained, in milliseconds; 0 means no limit. Applies to every storage.type. A new value also applies to existing messages.',
    },
    retention_total_bytes: {
      standard: 0,
      low: 0,
      high: 9007199254740991,
      sentence:
        'Total bytes of queued messages, per replica. The oldest messages beyond it are removed, in the journal by whole segments. Streams have their own limit, and the limit applies separately to each additional storage. 0 means no limit.',
    },
    retention_bytes: {
      standard: 0,
      low: 0,
      high: 9007199254740991,
      sentence:
        'One sixteenth of the limit on queued messages, so 1 GiB retains 16 GiB. Prefer journal.retention_total_size. If both are set, the lower limit applies. 0 means no limit.',
    },
    compaction_interval_ms: {
      standard: 600000,
      low: 0,
      high: 86400000,
      sentence:
        'Minimum interval between compactions, in milliseconds, unless space is short. Compaction deletes the delivered messages behind an older queued message. 0 disables it.',
    },
  },
} as const;
