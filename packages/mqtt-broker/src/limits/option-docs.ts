// Written by scripts/reference.mjs from packages/mqtt-broker/src/limits/option-tables.ts. Do not edit.

export interface OptionDocs {
  /**
   * MQTT 5 clients with more unacknowledged packets than CONNACK allows (1,024). enforce: disconnect with 0x93.
   * warn, here and in the other checks: tolerate, count and log the violation. MQTT 3 has no such limit, so its
   * clients are always treated as with warn.
   */
  receive_maximum: unknown;
  /** Clients that are silent for more than 1.5 times their keep alive. warn: the timeout is doubled. */
  keep_alive: unknown;
  /**
   * Invalid but meaningless flags in the first byte of a packet: DUP at QoS 0, or anything but 0010 in PUBREL and
   * SUBSCRIBE.
   */
  packet_flags: unknown;
  /**
   * A topic alias above the maximum (32) in a PUBLISH that also has a topic name. warn: the name is used and the
   * alias is ignored.
   */
  topic_alias: unknown;
  /**
   * Acknowledgements of the wrong type for the QoS, such as PUBREC at QoS 1. warn: the message counts as
   * acknowledged.
   */
  ack_kind: unknown;
  /**
   * Maximum size of an MQTT packet, in bytes. A client that sends a larger one is disconnected. A message above 64
   * MiB is rejected if it must be stored.
   */
  packetBytesMax: unknown;
  /**
   * Total bytes of inbound packets above 1 MiB that are buffered across all clients. Further large packets wait for
   * free space. One packet is always admitted.
   */
  packetNodeBytesMax: unknown;
  /**
   * Maximum size of a CONNECT, in bytes, capped by max_packet_bytes. A client that sends a larger one is
   * disconnected.
   */
  connectPacketBytesMax: unknown;
  /**
   * Maximum concurrent connections. Further clients are refused with 0x97 (3 in MQTT 3). The server lowers the
   * default to fit the open-file limit.
   */
  connectionsMax: unknown;
  /** New connections per second on this node; 0 means no limit. Further clients are refused with 0x9F (3 in MQTT 3). */
  connectsPerSecond: unknown;
  /**
   * New connections per second from one address on this node; 0 means no limit. Clients behind one NAT share an
   * address.
   */
  connectsPerSecondPerAddress: unknown;
  /** Messages that one client may publish per second, with a burst of one second's worth; 0 means no limit. */
  messagesPerSecond: unknown;
  /** Bytes that one client may send per second, at least 1024; 0 means no limit. */
  bytesPerSecond: unknown;
  /** Action when a client exceeds its rate limit. slow: pause reading from it. disconnect: close with 0x96. */
  rateExceeded: unknown;
  /** Keep alive imposed on MQTT 5 clients that request a longer one or none, in seconds; 0 means no limit. */
  keepAliveSecondsMax: unknown;
  /**
   * Idle seconds after which the server probes a client with keep alive 0, and disconnects it if its host does not
   * respond; 0 disables probing. Clients with a keep alive are not probed.
   */
  idleProbeSeconds: unknown;
  /** Maximum number of topic aliases that an MQTT 5 client may bind. */
  topicAliasMaximum: unknown;
  /** Maximum outbound topic aliases per MQTT 5 client that accepts them; 0 disables them. */
  outboundTopicAliasMaximum: unknown;
  /** Timeout for a new connection to complete its CONNECT, in milliseconds. */
  connectTimeoutMs: unknown;
  /** Timeout from CONNECT to CONNACK, in milliseconds. */
  admissionTimeoutMs: unknown;
  /** Timeout for one call of an authorizer or hook, in milliseconds. A request that times out is not allowed. */
  permissionTimeoutMs: unknown;
  /** Unsent bytes per client above which QoS 0 messages count as a burst, and QoS 1 and 2 messages wait. */
  outboxHighWaterBytes: unknown;
  /**
   * Bytes of QoS 0 messages queued for one client whose socket is full, capped by max_node_queued_bytes. Further
   * messages are dropped and counted until the client has caught up.
   */
  burstBytesMax: unknown;
  /**
   * How long a client's QoS 0 burst queue may keep growing, in milliseconds. After that, QoS 0 messages are dropped
   * and counted until the client has caught up.
   */
  burstMsMax: unknown;
  /** Maximum unsent bytes for one client. A client that exceeds this by more than one message is disconnected. */
  outboxBytesMax: unknown;
  /** Timeout for flushing the remaining output on close, in milliseconds. */
  lingerMs: unknown;
  /** Maximum disconnects of one client id within window_ms. One more bans the client id; 0 disables this. */
  disconnectsMax: unknown;
  /** The window in which disconnects are counted, in milliseconds. */
  windowMs: unknown;
  /** How long a flapping client id is banned on all nodes, in milliseconds. */
  banMs: unknown;
  /**
   * The number of message shards to which topics are hashed. If unset, one shard holds all topics, which preserves
   * a publisher's order across topics. With more shards, order is preserved only per topic.
   */
  messageShards: unknown;
  /** The highest QoS that is granted. */
  maximumQoS: unknown;
  /**
   * Maximum unacknowledged QoS 1 and 2 messages sent to one client. On a slow connection the window shrinks to
   * match the client's measured rate.
   */
  inflightMax: unknown;
  /** Maximum QoS 2 packet ids that a client may hold between PUBLISH and PUBREL. Sent in CONNACK as Receive Maximum. */
  receiveMaximum: unknown;
  /**
   * Messages queued in memory for one slow client without a persistent session. Above three quarters of the limit,
   * its publishers are paused for up to two seconds. Above the limit, messages are dropped and counted. Persistent
   * sessions queue in storage.
   */
  queuedMessagesMax: unknown;
  /**
   * Total bytes of messages queued in memory on this node, including unsent output. Above three quarters of the
   * limit, publishers are paused for up to two seconds. Above the limit, messages are dropped and counted.
   */
  queuedNodeBytesMax: unknown;
  /**
   * Bytes of messages queued in memory for one client without a persistent session, including topics and
   * properties. One message of any size is always accepted.
   */
  queuedBytesMax: unknown;
  /** Maximum number of persistent sessions. Each uses about ten kilobytes of memory until it expires. */
  sessionsMax: unknown;
  /** Maximum subscriptions per session. */
  subscriptionsMax: unknown;
  /** Maximum subscriptions on this node, not counting the first 1,000 of each session. */
  subscriptionsNodeMax: unknown;
  /** Maximum number of levels in a topic name or filter. */
  topicLevelsMax: unknown;
  /** Maximum UTF-8 bytes in a topic name or filter. The default is the MQTT limit. */
  topicBytesMax: unknown;
  /** Maximum number of retained messages. Further ones are rejected. */
  retainedMessagesMax: unknown;
  /** Total stored bytes of retained messages, including topics and properties, plus 64 for each slash in a topic. */
  retainedBytesMax: unknown;
  /** Age at which a retained message is removed, in seconds since it was published; 0 means never. */
  retainedAgeSecondsMax: unknown;
  /** Maximum time that an offline session is retained, in seconds. */
  sessionExpirySecondsMax: unknown;
  /**
   * How a shared subscription chooses the member for a message. hash_client and hash_topic send all messages of one
   * publisher or topic to the same member, in order.
   */
  shareStrategy: unknown;
  /**
   * Maximum delay of a message published to $delayed/<seconds>/<topic>, in seconds. The default is nearly 50 days,
   * as in EMQX.
   */
  delayMaxSeconds: unknown;
  /** Maximum number of pending delayed messages. Further ones are rejected. */
  delayedMessagesMax: unknown;
  /** Total stored bytes of pending delayed messages. */
  delayedBytesMax: unknown;
  /**
   * How long an undelivered message is retained, in milliseconds; 0 means no limit. Applies to every storage.type.
   * A new value takes effect at the next start, including for existing messages.
   */
  messageRetentionMs: unknown;
  /**
   * Total bytes of queued messages, per replica. The oldest messages beyond it are removed, in the journal by whole
   * segments. Streams have their own limit, and the limit applies separately to each additional storage. 0 means no
   * limit.
   */
  messageRetentionTotalBytes: unknown;
  /**
   * One sixteenth of the limit on queued messages, so 1 GiB retains 16 GiB. Prefer journal.retention_total_bytes.
   * If both are set, the lower limit applies. 0 means no limit.
   */
  messageRetentionBytes: unknown;
  /** Bytes of this node's pending appends. Above this limit, publishers are paused until half of them are stored. */
  appendingBytesMax: unknown;
  /** Messages in this node's pending appends. Above this limit, publishers are paused until half of them are stored. */
  appendingMessagesMax: unknown;
  /** Retained messages dispatched to a new subscription per event-loop iteration. */
  retainedPageMessages: unknown;
  /** Maximum delay before a session's cursor is committed, in milliseconds. */
  cursorCommitIntervalMs: unknown;
  /** Interval between deletions of the messages that all sessions have read, in milliseconds. */
  trimIntervalMs: unknown;
  /** Number of entries after which the session log, which holds the QoS 2 state, is rewritten as a snapshot. */
  sessionLogEntriesMax: unknown;
  /** Growth of the log, in bytes, after which the offline index is checkpointed. 0 disables checkpoints. */
  indexCheckpointBytes: unknown;
}
