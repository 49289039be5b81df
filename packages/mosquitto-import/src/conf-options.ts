// The options of mosquitto.conf(5) in versions 1.6 to 2.1, except those of bridges.

/** Options of the listener that precedes them. */
export const LISTENER_OPTIONS: ReadonlySet<string> = new Set([
  'protocol',
  'socket_domain',
  'bind_interface',
  'max_connections',
  'mount_point',
  'use_username_as_clientid',
  'certfile',
  'keyfile',
  'cafile',
  'capath',
  'crlfile',
  'tls_version',
  'tls_keyform',
  'psk_hint',
  'dhparamfile',
  'ciphers',
  'ciphers_tls1.3',
  'require_certificate',
  'use_identity_as_username',
  'use_subject_as_username',
  'enable_proxy_protocol',
  'websockets_origin',
  'accept_protocol_versions',
]);

/** Options that belong to a listener if `per_listener_settings` is true, and otherwise to all listeners. */
export const SECURITY_OPTIONS: ReadonlySet<string> = new Set([
  'allow_anonymous',
  'password_file',
  'acl_file',
  'psk_file',
]);

export const SERVER_OPTIONS: ReadonlySet<string> = new Set([
  'clientid_prefixes',
  'pid_file',
  'check_retain_source',
  'persistence',
  'persistence_location',
  'persistence_file',
  'persistent_client_expiration',
  'max_inflight_messages',
  'max_keepalive',
  'max_packet_size',
  'message_size_limit',
  'global_max_connections',
]);

export const BOOLEAN_OPTIONS: ReadonlySet<string> = new Set([
  'allow_anonymous',
  'listener_allow_anonymous',
  'per_listener_settings',
  'persistence',
  'check_retain_source',
  'require_certificate',
  'use_identity_as_username',
  'use_subject_as_username',
  'use_username_as_clientid',
]);

/** Options whose presence shows that the file is for Mosquitto 2.1. */
export const OPTIONS_SINCE_2_1: ReadonlySet<string> = new Set([
  'global_plugin',
  'plugin_load',
  'plugin_use',
  'listener_allow_anonymous',
  'listener_auto_id_prefix',
  'accept_protocol_versions',
  'enable_control_api',
  'enable_proxy_protocol',
  'packet_buffer_size',
  'global_max_clients',
  'global_max_connections',
  'websockets_origin',
  'retain_expiry_interval',
]);

/** What RobustMQ does instead of an option. `equivalent` matches the values that need no remark. */
interface Unsupported {
  readonly instead: string;
  readonly equivalent?: RegExp;
}

const TRUE = /^(?:true|1)$/;
const FALSE = /^(?:false|0)$/;

const UNSUPPORTED: readonly (readonly [options: readonly string[], instead: string, equivalent?: RegExp])[] = [
  [
    ['log_dest', 'log_type', 'log_facility', 'log_timestamp', 'log_timestamp_format', 'connection_messages'],
    'the log goes to standard output; see log.level and log.format',
  ],
  [['websockets_log_level'], 'see log.level'],
  [['user'], 'the server runs as the user that starts it'],
  [['autosave_interval', 'autosave_on_changes'], 'a message is stored before it is acknowledged'],
  [
    ['max_queued_messages', 'max_queued_bytes'],
    'queues of persistent sessions are on disk, limited by journal.retention',
  ],
  [['max_inflight_bytes'], 'mqtt.limits.max_inflight limits the number of messages', /^0$/],
  [['memory_limit'], 'each queue has a limit in mqtt.limits', /^0$/],
  [['global_max_clients'], 'see mqtt.limits.max_sessions and max_connections', /^-1$/],
  [['queue_qos0_messages'], 'QoS 0 messages are not queued for offline clients', FALSE],
  [['upgrade_outgoing_qos'], 'a message is never delivered above the QoS of its publisher', FALSE],
  [['allow_duplicate_messages'], 'overlapping subscriptions deliver a message once', FALSE],
  [['allow_zero_length_clientid'], 'not enforced; a client without an id is assigned one', TRUE],
  [['auto_id_prefix', 'listener_auto_id_prefix'], 'assigned client ids have a fixed form'],
  [['retain_available'], 'not enforced; every client that may publish can retain messages', TRUE],
  [['retain_expiry_interval'], 'expired retained messages are always removed'],
  [['max_qos', 'maximum_qos'], 'not enforced; clients can use QoS 0, 1 and 2', /^2$/],
  [['max_topic_alias'], 'mqtt.limits.max_inbound_topic_aliases applies instead, to all listeners'],
  [['max_topic_alias_broker'], 'mqtt.limits.max_outbound_topic_aliases applies instead, to all listeners'],
  [['sys_interval'], 'the interval of the $SYS topics is fixed'],
  [['set_tcp_nodelay'], 'TCP_NODELAY is always set', TRUE],
  [['packet_buffer_size', 'websockets_headers_size'], 'buffers need no tuning; WebSocket headers may have 16 KiB'],
  [['tls_engine', 'tls_engine_kpass_sha1'], 'private keys are read from PEM files'],
  [['disable_client_cert_date_checks'], 'expired client certificates are rejected', FALSE],
  [
    ['proxy_protocol_v2_require_tls'],
    'not enforced; the proxy must refuse clients without TLS (docs/load-balancers.md)',
    FALSE,
  ],
  [['http_dir'], 'the server does not serve files'],
  [['enable_control_api'], 'there are no $CONTROL topics; use the command line or the HTTP API', FALSE],
  [['auth_plugin_deny_special_chars'], 'Mosquitto plugins cannot be loaded'],
  [['retry_interval', 'store_clean_interval', 'max_log_entries'], 'Mosquitto ignores it too'],
];

/** The unsupported options without which the import is more open than its source, or queues fewer messages. */
export const NEEDING_ACCEPTANCE: ReadonlySet<string> = new Set([
  'queue_qos0_messages',
  'allow_zero_length_clientid',
  'retain_available',
  'max_qos',
  'maximum_qos',
]);

export const UNSUPPORTED_OPTIONS: ReadonlyMap<string, Unsupported> = new Map(
  UNSUPPORTED.flatMap(([options, instead, equivalent]) =>
    options.map((option) => [option, { instead, ...(equivalent && { equivalent }) }] as const),
  ),
);
