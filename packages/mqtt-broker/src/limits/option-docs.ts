// Written by scripts/reference.mjs from packages/mqtt-broker/src/limits/option-tables.ts. Do not edit.

export interface OptionDocs {
  /**
   * MQTT 5 clients with more unacknowledged packets than CONNACK allows (1,024). enforce: disconnect with 0x93.
   * warn, here and in the other checks: tolerate, count and log the violation. MQTT 3 has no such limit, so its
   * clients are always treated as with warn. Default: `enforce`. Setting: `mqtt.checks.receive_maximum`.
   */
  receive_maximum: unknown;
  /**
   * Clients that are silent for more than 1.5 times their keep alive. warn: the timeout is doubled. Default:
   * `enforce`. Setting: `mqtt.checks.keep_alive`.
   */
  keep_alive: unknown;
  /**
   * Invalid but meaningless flags in the first byte of a packet: DUP at QoS 0, or anything but 0010 in PUBREL and
   * SUBSCRIBE. Default: `enforce`. Setting: `mqtt.checks.packet_flags`.
   */
  packet_flags: unknown;
  /**
   * A topic alias above the maximum in a PUBLISH that also has a topic name. warn: the name is used and the alias
   * is ignored. Default: `enforce`. Setting: `mqtt.checks.topic_alias`.
   */
  topic_alias: unknown;
  /**
   * Acknowledgements of the wrong type for the QoS, such as PUBREC at QoS 1. warn: the message counts as
   * acknowledged. Default: `enforce`. Setting: `mqtt.checks.ack_kind`.
   */
  ack_kind: unknown;
  /**
   * Maximum size of an MQTT packet, in bytes. A client that sends a larger one is disconnected. A message above 64
   * MiB is rejected if it must be stored. Default: 67,108,864. Range: 1,024 to 268,435,456. Setting:
   * `mqtt.limits.max_packet_size`.
   */
  packetBytesMax: unknown;
  /**
   * Total bytes of inbound packets above 1 MiB that are buffered across all clients. Further large packets wait for
   * free space. One packet is always admitted. Unless it is set, it is lower with less than 1,152 MiB of memory.
   * Default: 134,217,728. Setting: `mqtt.limits.max_node_packet_size`.
   */
  packetNodeBytesMax: unknown;
  /**
   * Maximum size of a CONNECT in bytes, capped by max_packet_size. A client that sends a larger one is
   * disconnected. Default: 65,536. Range: 1,024 to 268,435,456. Setting: `mqtt.limits.max_connect_packet_size`.
   */
  connectPacketBytesMax: unknown;
  /**
   * Maximum concurrent connections. Further clients are refused with 0x97 (3 in MQTT 3). The server lowers the
   * default to fit the open-file limit. Default: 100,000. Range: 1 to 10,000,000. Setting:
   * `mqtt.limits.max_connections`.
   */
  connectionsMax: unknown;
  /**
   * New connections per second on this node; 0 means no limit. Further clients are refused with 0x9F (3 in MQTT 3).
   * Default: 0. Range: 0 to 1,000,000. Setting: `mqtt.limits.connects_per_second`.
   */
  connectsPerSecond: unknown;
  /**
   * New connections per second from one address on this node; 0 means no limit. Clients behind one NAT share an
   * address. Default: 0. Range: 0 to 1,000,000. Setting: `mqtt.limits.connects_per_second_per_address`.
   */
  connectsPerSecondPerAddress: unknown;
  /**
   * Messages that one client may publish per second, with a burst of one second's worth; 0 means no limit. Default:
   * 0. Range: 0 to 10,000,000. Setting: `mqtt.limits.messages_per_second`.
   */
  messagesPerSecond: unknown;
  /**
   * Bytes that one client may send per second, at least 1024; 0 means no limit. Default: 0. Setting:
   * `mqtt.limits.bytes_per_second`.
   */
  bytesPerSecond: unknown;
  /**
   * Action when a client exceeds its rate limit. slow: pause reading from it. disconnect: close with 0x96. Default:
   * `slow`. Setting: `mqtt.limits.rate_exceeded`.
   */
  rateExceeded: unknown;
  /**
   * Keep alive imposed on MQTT 5 clients that request a longer one or none, in seconds; 0 means no limit. Default:
   * 0. Range: 0 to 65,535. Setting: `mqtt.limits.max_keep_alive`.
   */
  keepAliveSecondsMax: unknown;
  /**
   * Idle time in seconds after which the server probes a client with keep alive 0, and disconnects it if its host
   * does not respond; 0 disables probing. Clients with a keep alive are not probed. Default: 3,600. Range: 0 to
   * 32,767. Setting: `mqtt.limits.idle_probe`.
   */
  idleProbeSeconds: unknown;
  /**
   * Maximum number of topic aliases that an MQTT 5 client may bind; 0 disables them. A client without Clean Start
   * may bind at least 32,768. Default: 32. Range: 0 to 65,535. Setting: `mqtt.limits.max_inbound_topic_aliases`.
   */
  topicAliasMaximum: unknown;
  /**
   * Maximum outbound topic aliases per MQTT 5 client that accepts them; 0 disables them. Default: 32. Range: 0 to
   * 65,535. Setting: `mqtt.limits.max_outbound_topic_aliases`.
   */
  outboundTopicAliasMaximum: unknown;
  /**
   * Timeout for a new connection to complete its CONNECT, in milliseconds. Default: 10,000. Range: 1 to 3,600,000.
   * Setting: `mqtt.limits.connect_timeout`.
   */
  connectTimeoutMs: unknown;
  /** Timeout from CONNECT to CONNACK, in milliseconds. Default: 15,000. Range: 1 to 3,600,000. */
  admissionTimeoutMs: unknown;
  /**
   * Timeout for one call of an authorizer or hook, in milliseconds. A request that times out is not allowed.
   * Default: 5,000. Range: 1 to 3,600,000.
   */
  permissionTimeoutMs: unknown;
  /**
   * Unsent bytes per client above which QoS 0 messages count as a burst, and QoS 1 and 2 messages wait. Default:
   * 262,144.
   */
  outboxHighWaterBytes: unknown;
  /**
   * Bytes of QoS 0 messages queued for one client whose socket is full, capped by max_node_queued_size. Further
   * messages are dropped and counted until the client has caught up. Default: 16,777,216. Setting:
   * `mqtt.limits.max_burst_size`.
   */
  burstBytesMax: unknown;
  /**
   * How long a client's QoS 0 burst queue may keep growing, in milliseconds. After that, QoS 0 messages are dropped
   * and counted until the client has caught up. Default: 10,000. Range: 0 to 86,400,000. Setting:
   * `mqtt.limits.max_burst`.
   */
  burstMsMax: unknown;
  /**
   * Maximum unsent bytes for one client. A client that exceeds this by more than one message is disconnected.
   * Default: 75,497,472. Setting: `mqtt.limits.max_unread_size`.
   */
  outboxBytesMax: unknown;
  /** Timeout for flushing the remaining output on close, in milliseconds. Default: 2,000. Range: 1 to 3,600,000. */
  lingerMs: unknown;
  /**
   * Maximum disconnects of one client id within the window. One more bans the client id; 0 disables this. Default:
   * 0. Range: 0 to 1,000,000. Setting: `mqtt.flapping.max_disconnects`.
   */
  disconnectsMax: unknown;
  /**
   * The window in which disconnects are counted, in milliseconds. Default: 60,000. Range: 1,000 to 86,400,000.
   * Setting: `mqtt.flapping.window`.
   */
  windowMs: unknown;
  /**
   * How long a flapping client id is banned on all nodes, in milliseconds. Default: 300,000. Range: 1,000 to
   * 2,592,000,000. Setting: `mqtt.flapping.ban`.
   */
  banMs: unknown;
  /**
   * The number of message shards to which topics are hashed. If unset, one shard holds all topics, which preserves
   * a publisher's order across topics. With more shards, order is preserved only per topic. **This is not the
   * setting `mqtt.cluster.message_shards`, whose option is `publisherShards`.** Default: unset. Range: 1 to 1,024.
   */
  messageShards: unknown;
  /**
   * The number of shards over which stored messages are spread by the client id of their publisher. More shards use
   * more journal nodes and brokers. Each publisher keeps its order, but the order between publishers is lost. A
   * higher number takes effect once all brokers have it. It cannot be lowered. Default: 1. Range: 1 to 64. Setting:
   * `mqtt.cluster.message_shards`.
   */
  publisherShards: unknown;
  /** The highest QoS that is granted. Default: 2. */
  maximumQoS: unknown;
  /**
   * Maximum unacknowledged QoS 1 and 2 messages sent to one client. On a slow connection the window shrinks to
   * match the client's measured rate. Default: 1,024. Range: 1 to 65,535. Setting: `mqtt.limits.max_inflight`.
   */
  inflightMax: unknown;
  /**
   * Memory for the unacknowledged messages of all clients on this node. Further messages wait in storage. Unless it
   * is set, it is at most a sixteenth of the memory. Default: 536,870,912.
   */
  inflightNodeBytesMax: unknown;
  /**
   * Maximum QoS 2 packet ids that a client may hold between PUBLISH and PUBREL. Sent in CONNACK as Receive Maximum.
   * Default: 1,024. Range: 1 to 65,535.
   */
  receiveMaximum: unknown;
  /**
   * Messages queued in memory for one slow client without a persistent session. Above three quarters of this
   * number, its publishers are paused for up to two seconds. If it is set, further messages are dropped and
   * counted. Otherwise, only the node's limit applies. Persistent sessions queue in storage. Default: 10,000.
   * Setting: `mqtt.limits.max_queued_messages`.
   */
  queuedMessagesMax: unknown;
  /**
   * Total bytes of messages queued in memory on this node, including unsent output. Above three quarters of the
   * limit, the publishers of queued messages are paused for up to two seconds. Above the limit, stalled queues lose
   * messages, and then the largest. Unless it is set, it is lower with less than 1,152 MiB of memory. Default:
   * 268,435,456. Setting: `mqtt.limits.max_node_queued_size`.
   */
  queuedNodeBytesMax: unknown;
  /**
   * Bytes of messages queued in memory for one client without a persistent session, including topics and
   * properties. One message of any size is always accepted. Unless it is set, it only pauses the client's
   * publishers, and the node's limit applies. Default: 1,048,576. Setting: `mqtt.limits.max_queued_size`.
   */
  queuedBytesMax: unknown;
  /**
   * Maximum number of persistent sessions. Each uses about 5 KiB of memory (3.4 KiB of heap) until it expires.
   * Default: 1,000,000. Setting: `mqtt.limits.max_sessions`.
   */
  sessionsMax: unknown;
  /** Maximum subscriptions per session. Default: 100,000. Setting: `mqtt.limits.max_subscriptions`. */
  subscriptionsMax: unknown;
  /**
   * Maximum subscriptions on this node, not counting the first 1,000 of each session. Unless it is set,
   * subscriptions are also limited to a fifth of the memory. Default: 1,000,000. Setting:
   * `mqtt.limits.max_node_subscriptions`.
   */
  subscriptionsNodeMax: unknown;
  /**
   * Maximum number of levels in a topic name or filter. Default: 256. Range: 1 to 65,536. Setting:
   * `mqtt.limits.max_topic_levels`.
   */
  topicLevelsMax: unknown;
  /**
   * Maximum UTF-8 bytes in a topic name or filter. The default is the MQTT limit. Default: 65,535. Range: 1 to
   * 65,535. Setting: `mqtt.limits.max_topic_size`.
   */
  topicBytesMax: unknown;
  /**
   * Maximum number of retained messages. Further ones are rejected. Default: 1,000,000. Setting:
   * `mqtt.limits.max_retained_messages`.
   */
  retainedMessagesMax: unknown;
  /**
   * Total stored bytes of retained messages, including topics and properties, plus 64 for each slash in a topic.
   * Unless it is set, new topics are also rejected once retained messages take half of the memory above 256 MiB.
   * Default: 1,073,741,824. Setting: `mqtt.limits.max_retained_size`.
   */
  retainedBytesMax: unknown;
  /**
   * Age at which a retained message is removed, in seconds; 0 means never. Default: 0. Range: 0 to 4,294,967,295.
   * Setting: `mqtt.limits.retained_max_age`.
   */
  retainedAgeSecondsMax: unknown;
  /**
   * Maximum time that an offline session is retained, in seconds. Default: 604,800. Range: 0 to 4,294,967,295.
   * Setting: `mqtt.limits.session_expiry_max`.
   */
  sessionExpirySecondsMax: unknown;
  /**
   * How a shared subscription chooses the member for a message. hash_client and hash_topic send all messages of one
   * publisher or topic to the same member, in order. Default: `round_robin`. Setting: `mqtt.topics.share_strategy`.
   */
  shareStrategy: unknown;
  /**
   * Maximum delay of a message published to $delayed/<seconds>/<topic>, in seconds. The default is nearly 50 days,
   * as in EMQX. Default: 4,294,967. Range: 0 to 4,294,967,295. Setting: `mqtt.topics.delay_max`.
   */
  delayMaxSeconds: unknown;
  /**
   * Maximum number of pending delayed messages. Further ones are rejected. Default: 100,000. Setting:
   * `mqtt.topics.max_delayed_messages`.
   */
  delayedMessagesMax: unknown;
  /** Total stored bytes of pending delayed messages. Default: 268,435,456. Setting: `mqtt.topics.max_delayed_size`. */
  delayedBytesMax: unknown;
  /**
   * How long an undelivered message is retained, in milliseconds; 0 means no limit. Applies to every storage.type.
   * A new value also applies to existing messages. Default: 604,800,000. Setting: `journal.retention`.
   */
  messageRetentionMs: unknown;
  /**
   * Total bytes of queued messages, per replica. The oldest messages beyond it are removed, in the journal by whole
   * segments. Streams have their own limit, and the limit applies separately to each additional storage. 0 means no
   * limit. Default: 0. Setting: `journal.retention_total_size`.
   */
  messageRetentionTotalBytes: unknown;
  /**
   * One sixteenth of the limit on queued messages, so 1 GiB retains 16 GiB. Prefer journal.retention_total_size. If
   * both are set, the lower limit applies. 0 means no limit. Default: 0. Setting: `journal.retention_size`.
   */
  messageRetentionBytes: unknown;
  /**
   * Bytes of this node's pending appends. Above this limit, publishers are paused until half of them are stored.
   * Unless it is set, it is lower with less than 1,152 MiB of memory. Default: 33,554,432.
   */
  appendingBytesMax: unknown;
  /**
   * While many clients each publish occasionally, their messages wait this long to share a disk sync, in
   * milliseconds. The setting is `mqtt.commit_delay`, whose default differs. Default: 0. Range: 0 to 100.
   */
  commitDelayMs: unknown;
  /**
   * Messages in this node's pending appends. Above this limit, publishers are paused until half of them are stored.
   * Default: 65,536.
   */
  appendingMessagesMax: unknown;
  /** Retained messages dispatched to a new subscription per event-loop iteration. Default: 256. Range: 1 to 65,536. */
  retainedPageMessages: unknown;
  /** Maximum delay before a session's cursor is committed, in milliseconds. Default: 1,000. Range: 1 to 3,600,000. */
  cursorCommitIntervalMs: unknown;
  /**
   * Interval between deletions of the messages that all sessions have read, in milliseconds. Default: 60,000.
   * Range: 1 to 86,400,000.
   */
  trimIntervalMs: unknown;
  /**
   * Minimum interval between compactions, in milliseconds, unless space is short. Compaction deletes the delivered
   * messages behind an older queued message. 0 disables it. Default: 600,000. Range: 0 to 86,400,000. Setting:
   * `journal.compaction_interval`.
   */
  compactionIntervalMs: unknown;
  /**
   * Number of entries after which the session log, which holds the QoS 2 state, is rewritten as a snapshot.
   * Default: 50,000.
   */
  sessionLogEntriesMax: unknown;
  /**
   * Growth of the log, in bytes, after which the offline index is checkpointed. 0 disables checkpoints. Default:
   * 4,194,304.
   */
  indexCheckpointBytes: unknown;
}
