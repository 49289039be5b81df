// Converts each bridge option of mosquitto.conf, as documented in mosquitto.conf(5) of Mosquitto 2.1. An option that is
// skipped or approximated has a remark, which says what the bridge does instead.

import { routesOf } from './mosquitto-topic.js';

/** The settings of a bridge that is being imported. */
export interface ImportedBridge {
  readonly name: string;
  /** `host:port`, in file order. */
  readonly addresses: string[];
  readonly out: string[];
  readonly in: string[];
  /** The QoS of each route in `out`, and in `in`. */
  readonly qos: { readonly out: number[]; readonly in: number[] };
  readonly settings: Map<string, string | number | boolean>;
  isEncrypted: boolean;
  isNotifying: boolean;
}

/** Applies an option's value to the bridge, and returns a remark for the operator if one is needed. */
type Option = (value: string, bridge: ImportedBridge) => string | undefined;

const DEFAULT_PORT = 1883;

export const SYSTEM_AUTHORITIES = /^\/etc\/(?:ssl|pki\/tls)\/certs\/?$/;

/**
 * Mosquitto reads a number or keyword only up to the next space, so a comment may follow it. A string value extends to
 * the end of the line.
 */
const firstWord = (value: string): string => value.split(/\s/, 1)[0] ?? '';

const setting =
  (name: string): Option =>
  (value, { settings }) => {
    settings.set(name, value);
    return /\s#/.test(value)
      ? `the text after "#" is part of ${name}, as in Mosquitto: remove it if it is a comment`
      : undefined;
  };

export const NOT_SUPPORTED = 'is not supported';
const SKIPPED = 'is skipped';

/** Whether the remark says that its line has no effect. */
export const isSkipRemark = (remark: string): boolean => remark.startsWith(NOT_SUPPORTED) || remark.startsWith(SKIPPED);

/** An option that RobustMQ does not support. It needs no remark if its value matches what RobustMQ always does. */
const only =
  (always: string, why: string): Option =>
  (value) =>
    [firstWord(value), wordOf(value)].includes(always) ? undefined : `${NOT_SUPPORTED}: ${why}`;

/** Mosquitto also accepts 1 for true and 0 for false. */
export const wordOf = (value: string): string => firstWord(value).replace(/^1$/, 'true').replace(/^0$/, 'false');

const without =
  (why: string): Option =>
  () =>
    `${NOT_SUPPORTED}: ${why}`;

/**
 * An option that turns on TLS. If the remote broker does not use TLS, the connection fails, which is safer than sending
 * a password in plaintext.
 */
const withTls =
  (option: Option): Option =>
  (value, bridge) => {
    bridge.isEncrypted = true;
    return option(value, bridge);
  };

const authorityDirectory: Option = (value) =>
  SYSTEM_AUTHORITIES.test(firstWord(value))
    ? undefined
    : 'TLS uses the default CAs; to use the CAs in this directory, concatenate them into one file and set it as "ca"';

const systemAuthorities = withTls(() => undefined);
const sharedKey = withTls(without('bridges use TLS with certificates, so the remote broker needs such a listener'));

const addresses: Option = (value, bridge) => {
  for (const address of value.split(/\s+/)) {
    if (address.startsWith('#')) break;
    const colon = address.lastIndexOf(':');
    const [host, port] = colon < 0 ? [address, DEFAULT_PORT] : [address.slice(0, colon), address.slice(colon + 1)];
    bridge.addresses.push(`${host.includes(':') && !host.startsWith('[') ? `[${host}]` : host}:${port}`);
  }
  return undefined;
};

const topic: Option = (value, bridge) => {
  const routes = routesOf(value);
  if (typeof routes === 'string') return `${SKIPPED}: ${routes}`;
  bridge.out.push(...routes.out);
  bridge.in.push(...routes.in);
  for (const way of ['out', 'in'] as const) if (routes[way].length > 0) bridge.qos[way].push(routes.qos);
  if (routes.qos === 1) return undefined;
  if (routes.qos === 2) return 'QoS 2 becomes 1: a message may be duplicated after a reconnect';
  const misplaced = routes.wordAsQoS === undefined ? '' : `${routes.wordAsQoS} is read as QoS 0, as in Mosquitto; `;
  return `${misplaced}messages are not downgraded to QoS 0: those published with QoS 1 or 2 are forwarded at QoS 1, and queued during an outage; use max_age to drop old ones`;
};

const password: Option = (_value, { name }) =>
  `the password is not copied: set ROBUSTMQ_BRIDGES__${name.toUpperCase()}__PASSWORD in the environment`;

const keepAlive: Option = (value, { settings }) => {
  const seconds = firstWord(value);
  if (!/^\d+$/.test(seconds) || Number(seconds) > 65_535)
    return `${SKIPPED}: it must be a number of seconds up to 65535; the keep alive is 60 s`;
  settings.set('keep_alive', `${Math.max(Number(seconds), 5)}s`); // Mosquitto also raises values below 5
  return undefined;
};

/** How a bridge differs from one of Mosquitto that uses MQTT 3.1.1, as those do by default. */
export const PREFERS_MQTT_5 =
  'the bridge uses MQTT 5 if the remote broker supports it. It then also sends the properties of messages, and adds the user property bridge-path unless you set path = false';

const version: Option = (value, { settings }) => {
  settings.delete('protocol_version'); // the last line applies
  if (firstWord(value) === 'mqttv50') return undefined;
  if (firstWord(value) === 'mqttv311') {
    settings.set('protocol_version', '3.1.1');
    return 'the bridge uses only MQTT 3.1.1. Remove protocol_version if the remote broker supports MQTT 5, which adds the properties of messages, loop prevention, and reason codes, without which a denied message can be lost';
  }
  return `${NOT_SUPPORTED}: the remote broker needs MQTT 3.1.1 or 5, and ${PREFERS_MQTT_5}`;
};

const outgoingRetain: Option = (value, { settings }) => {
  settings.delete('retain'); // the last line applies
  if (wordOf(value) === 'false') settings.set('retain', false);
  return undefined;
};

const notifications: Option = (value, bridge) => {
  bridge.isNotifying = wordOf(value) === 'true';
  return undefined;
};

const localNotifications: Option = (value, { settings }) => {
  settings.delete('notify_local_only'); // the last line applies
  if (wordOf(value) === 'true') settings.set('notify_local_only', true);
  return undefined;
};

const cleanSession: Option = (value, { settings }) => {
  settings.delete('clean_session'); // the last line applies
  if (wordOf(value) !== 'true') return undefined;
  settings.set('clean_session', true);
  return 'inbound messages can be missed while the bridge is disconnected: remove clean_session unless the remote broker requires it. Outbound messages are still queued, and sent after an outage';
};

const localLogin = without('a bridge needs no credentials for the local broker');
const tcpTimeout = without('only keep_alive detects a dead connection');
const ciphers = without('the bridge offers the default cipher suites of Node.js');
const CLIENT_ID = setting('client_id');
const USERNAME = setting('username');

export const BRIDGE_OPTIONS: ReadonlyMap<string, Option> = new Map<string, Option>([
  ['address', addresses],
  ['addresses', addresses],
  ['topic', topic],
  ['clientid', CLIENT_ID],
  ['remote_clientid', CLIENT_ID],
  ['username', USERNAME],
  ['remote_username', USERNAME],
  ['password', password],
  ['remote_password', password],
  ['keepalive_interval', keepAlive],
  ['bridge_protocol_version', version],
  ['bridge_cafile', withTls(setting('ca'))],
  ['bridge_capath', withTls(authorityDirectory)],
  [
    'bridge_tls_use_os_certs',
    (value, bridge) => (wordOf(value) === 'true' ? systemAuthorities(value, bridge) : undefined),
  ],
  ['bridge_certfile', withTls(setting('cert'))],
  ['bridge_keyfile', withTls(setting('key'))],
  ['bridge_alpn', withTls(setting('alpn'))],
  ['bridge_identity', sharedKey],
  ['bridge_psk', sharedKey],
  ['notifications', notifications],
  ['notifications_local_only', localNotifications],
  ['start_type', only('automatic', 'a bridge always stays connected')],
  ['cleansession', cleanSession],
  [
    'local_cleansession',
    only('false', 'outbound messages are queued, and sent after an outage; use max_age to drop old ones'),
  ],
  [
    'try_private',
    only(
      'true',
      'with MQTT 3.1.1, the bridge first connects with the bridge flag, and without it if the remote broker rejects that protocol version or closes the connection',
    ),
  ],
  ['round_robin', only('false', 'addresses are always tried in order')],
  ['restart_timeout', without('the retry delay grows from 1 s to 60 s')],
  ['idle_timeout', without('a bridge always stays connected')],
  ['threshold', without('a bridge always stays connected')],
  ['local_clientid', localLogin],
  ['local_username', localLogin],
  ['local_password', localLogin],
  ['notification_topic', setting('notify_topic')],
  [
    'bridge_insecure',
    only(
      'false',
      'the name in the certificate is always verified; set server_name to the one that "bridges check" shows',
    ),
  ],
  ['bridge_attempt_unsubscribe', only('true', 'the bridge sends UNSUBSCRIBE for a filter that you remove from "in"')],
  ['bridge_outgoing_retain', outgoingRetain],
  [
    'bridge_bind_address',
    without('the routing table chooses the source address, so the bridge may use another interface'),
  ],
  [
    'bridge_max_packet_size',
    only(
      '0',
      'larger messages are sent too, unless the remote broker announces its limit with MQTT 5. One that makes it close the connection becomes a dead letter after several reconnects',
    ),
  ],
  ['bridge_max_topic_alias', only('0', 'the remote broker cannot use topic aliases')],
  ['bridge_receive_maximum', without('the remote broker may have up to 1,024 messages in flight to the bridge')],
  [
    'bridge_session_expiry_interval',
    without(
      'with MQTT 5, the bridge asks the remote broker to keep its session for 7 days, unless you set clean_session = true',
    ),
  ],
  ['bridge_tcp_keepalive', tcpTimeout],
  ['bridge_tcp_user_timeout', tcpTimeout],
  ['bridge_reload_type', only('immediate', 'a reload reconnects a changed bridge at once')],
  ['bridge_require_ocsp', only('false', 'the bridge also connects to a remote broker whose certificate is revoked')],
  ['bridge_tls_version', only('tlsv1.2', 'the bridge uses TLS 1.2 or 1.3, whichever the remote broker chooses')],
  ['bridge_ciphers', ciphers],
  ['bridge_ciphers_tls1.3', ciphers],
]);

/** Whether the option configures a bridge. All bridge options that are not in the table start with `bridge_`. */
export const isBridgeOption = (name: string): boolean => BRIDGE_OPTIONS.has(name) || name.startsWith('bridge_');
