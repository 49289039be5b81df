// The `bridges.NAME` settings: connections to external systems. The operator chooses the names.

import { DURATION_SHAPE, durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';
import * as z from 'zod';
import { setting, TABLE_NAME } from './setting-declaration.js';

/** Even with a comma, a single string is one item here: a URL or a route may contain one. */
const stringList = () =>
  z
    .preprocess(
      (given) => (typeof given === 'string' ? [given] : given),
      z.array(z.string().min(1, 'must not be empty')).max(256).prefault([]),
    )
    .meta({ acceptsOne: true });

/** A host name, or an IP address. */
const HOST = /^([A-Za-z0-9][A-Za-z0-9_.-]*|[A-Fa-f0-9]*:[A-Fa-f0-9]*:[A-Fa-f0-9:.]*)$/;
const INVALID_NODE_MESSAGE = 'must be a node id from 1, or a host name without a port';

/** A list of node ids and hosts. Environment variables and flags supply the ids as strings. */
const nodes = () =>
  z.preprocess(
    (given) => (Array.isArray(given) ? given.map((one) => (Number.isNaN(Number(one)) ? one : Number(one))) : given),
    z.array(z.union([z.int().min(1), z.string().regex(HOST, INVALID_NODE_MESSAGE)], INVALID_NODE_MESSAGE)).optional(),
  );

const duration = z
  .string()
  .superRefine((text, context) => {
    if (parseDuration(text) !== undefined) return;
    const advice = durationAmbiguity(text) ?? 'for no limit, omit it';
    context.addIssue(`must be a duration such as 90s, 10m, 24h or 7d, not ${JSON.stringify(text)}: ${advice}`);
  })
  .meta({ pattern: DURATION_SHAPE.source });

const text = () => z.string().min(1, 'must not be empty').optional();

const topicName = z
  .string()
  .min(1, 'must not be empty')
  .refine((topic) => !/[+#\0]/.test(topic), 'must be a topic name, without the wildcards + and #')
  .refine((topic) => Buffer.byteLength(topic) <= 65_535, 'must have at most 65535 bytes');

// A setting that is added here must be optional() instead of having a prefault(). Brokers compare digests of the parsed
// settings, so a new default value would make this release differ from the previous one.
const bridge = z.strictObject({
  url: setting(
    stringList(),
    'The URL of the target, such as mqtts://mqtt.example.com. Several URLs are tried in order.',
  ),
  username: setting(text(), 'The username for the target.'),
  password: setting(text(), { description: 'The password for the target.', secret: true }),
  ca: setting(
    text(),
    'A PEM file with the CA certificates that verify the target. If unset, the default CAs are used.',
  ),
  cert: setting(text(), 'A PEM file with the client certificate for mutual TLS. Requires key.'),
  key: setting(text(), 'A PEM file with the private key for cert.'),
  server_name: setting(text(), {
    description:
      'The name that the certificate of the remote broker must have, for mqtts and wss. The certificate is still verified against ca.',
    defaultText: 'the host in url',
  }),
  alpn: setting(text(), {
    description: 'The ALPN protocol name for mqtts, if the remote broker requires one.',
    defaultText: 'none; with the aws-iot preset, x-amzn-mqtt-ca, or mqtt for password authentication',
  }),
  client_id: setting(text(), {
    description: 'The client id of the bridge on the remote broker.',
    defaultText: 'the cluster id, a hyphen and the bridge name',
  }),
  protocol_version: setting(z.enum(['3.1.1', '5']).optional(), {
    description:
      'The MQTT version for the remote broker, as a string. Set "3.1.1" for one that does not answer MQTT 5.',
    defaultText: 'MQTT 5, or 3.1.1 if the remote broker refuses it',
  }),
  clean_session: setting(z.boolean().optional(), {
    description:
      'Whether to use a clean session on the remote broker, which then queues no inbound messages while the bridge is disconnected. Outbound messages are still queued.',
    defaultText: 'false',
  }),
  keep_alive_seconds: setting(
    z.int().min(5).max(65_535).prefault(60),
    'The MQTT keep alive for the remote broker, in seconds.',
  ),
  notify: setting(
    z.boolean().prefault(false),
    'Whether to publish the connection state (1 or 0) to notify_topic on both brokers.',
  ),
  notify_topic: setting(topicName.optional(), {
    description: 'The topic of the connection state on both brokers. The routes do not forward it. Requires notify.',
    defaultText: '$SYS/broker/connection/<client id>/state',
  }),
  notify_local_only: setting(z.boolean().optional(), {
    description:
      'Whether the connection state is published only on the local broker. The bridge then has no will. Requires notify.',
    defaultText: 'false',
  }),
  max_qos: setting(z.int().min(0).max(1).optional(), {
    description:
      'The highest QoS of the messages, the will and the subscriptions that the bridge sends to the remote broker. With 0, messages in flight are lost if the connection drops, and the remote broker need not queue inbound messages.',
    defaultText: '1',
  }),
  retain: setting(z.boolean().optional(), {
    description:
      'Whether outbound messages keep their retain flag. With false, the state message and the will are not retained on the remote broker either.',
    defaultText: 'true',
  }),
  nodes: setting(nodes(), {
    description:
      'The nodes that can reach the target and may run the bridge, by host name, advertise_host or id, such as ["edge1", "edge2"] or [1, 2].',
    defaultText: 'all nodes',
  }),
  out: setting(
    stringList(),
    `Routes for outbound messages. "sensors/#" forwards topics unchanged. "sensors/# -> plant7/\${1}" renames them, where \${1} is the value of the first wildcard. "-sensors/debug/#" excludes topics. The first matching route applies.`,
  ),
  in: setting(
    stringList(),
    `Routes for inbound messages from the remote broker, in the same syntax as out: "plant7/commands/# -> commands/\${1}". A filter that starts with $share/GROUP/ is a shared subscription on the remote broker.`,
  ),
  preset: setting(
    z.enum(['none', 'aws-iot', 'azure-event-grid']).prefault('none'),
    'Applies the limits of a cloud service: AWS IoT Core or Azure Event Grid.',
  ),
  max_age: setting(duration.optional(), {
    description:
      'Messages older than this are dropped instead of sent, for example 90s, 10m, 24h or 7d. journal.retention always applies too.',
    defaultText: 'none; all queued messages are sent',
  }),
  published_at: setting(
    z.boolean().prefault(false),
    'Whether to add the publish time, in Unix milliseconds, as the user property published-at. MQTT 5 only.',
  ),
  path: setting(
    z.boolean().prefault(true),
    'Whether to prevent loops by recording each cluster that a message passes through in the user property bridge-path. MQTT 5 only.',
  ),
  trust_origin: setting(z.array(z.string().min(1, 'must not be empty')).max(256).optional(), {
    description:
      'The local topic filters on which a message keeps the id and the time that another RobustMQ site has given it, such as ["plant1/#"]. "-plant1/notes/#" excludes topics. Let only the bridges of those sites publish there. See docs/plants.md.',
    defaultText: 'none',
  }),
  when: setting(text(), {
    description: `The condition that an outbound message must meet, such as '\${json.celsius} > 80'. Other messages are skipped. See docs/payloads.md.`,
    defaultText: 'none; all messages are sent',
  }),
  changed: setting(text(), {
    description: `An expression such as '\${json.state}'. An outbound message is skipped if its value is the same as for the previous message of its topic, or of its metric with decode.`,
    defaultText: 'none; unchanged values are sent too',
  }),
  schema: setting(z.record(z.string().min(1, 'must not be empty'), z.string()).optional(), {
    description: `The text of a JSON Schema for each local topic filter, such as { "uns/+/press" = '{"required":["celsius"]}' }. An outbound message that violates one becomes a dead letter.`,
    defaultText: 'none',
  }),
  decode: setting(z.enum(['sparkplug']).optional(), {
    description:
      'PostgreSQL, webhooks and Kafka: the format of the payloads. With sparkplug, the target gets their metrics. See docs/payloads.md.',
    defaultText: 'none; payloads are sent unchanged',
  }),
  batch: setting(
    z.int().min(1).max(1000).prefault(1),
    'Webhooks: the number of messages per request. With 1 the body is the payload; otherwise it is a JSON array.',
  ),
  concurrency: setting(
    z.int().min(1).max(64).prefault(16),
    'Webhooks: the maximum number of requests in flight. Messages of one topic always arrive in order. With 1, the order is preserved across all topics.',
  ),
  headers: setting(
    z.record(z.string().regex(/^[!#$%&'*+.^`|~\w-]+$/, 'must be a valid HTTP header name'), z.string()).prefault({}),
    {
      description: 'Webhooks: headers to send with each request, such as { authorization = "Bearer …" }.',
      secret: true,
    },
  ),
  table: setting(
    text(),
    'PostgreSQL: the table into which each message is inserted, optionally qualified with a schema.',
  ),
  columns: setting(
    z.record(z.string().min(1, 'must not be empty'), z.string()).prefault({}),
    `PostgreSQL: the template for each column, such as { time = "\${time}", device = "\${1}", celsius = "\${json.temperature}" }. See docs/bridges.md.`,
  ),
});

export const bridges = z
  .record(
    z.string().regex(TABLE_NAME, {
      message:
        'is not a valid bridge name: use up to 32 characters from a-z, 0-9 and single _, so that it works in environment variables',
    }),
    bridge,
  )
  .prefault({});

export type BridgeSettings = z.output<typeof bridge>;

/** Reports required bridge settings that are missing. */
export function* bridgeConflicts(
  all: Readonly<Record<string, BridgeSettings>>,
): Iterable<{ readonly path: readonly string[]; readonly message: string }> {
  for (const [name, { url, out, in: inbound, cert, key }] of Object.entries(all)) {
    const at = (setting: string, message: string) => ({ path: ['bridges', name, setting], message });
    if (url.length === 0) yield at('url', 'is required: set the URL of the target, such as mqtts://mqtt.example.com');
    if (out.length + inbound.length === 0)
      yield at('out', 'is required if in is empty: list the topics to forward, such as "sensors/#"');
    if ((cert === undefined) !== (key === undefined))
      yield at(cert === undefined ? 'cert' : 'key', 'is required because cert and key must be set together');
  }
}
