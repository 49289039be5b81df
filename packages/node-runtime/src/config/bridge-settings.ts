// The `bridges.NAME` settings: connections to external systems. The operator chooses the names.

import { DURATION } from '@robustmq/stdx/duration';
import * as z from 'zod';
import { setting } from './setting.js';

/** A bridge name must be usable in an environment variable, where `__` separates levels. */
const NAME = /^(?=.{1,32}$)[a-z0-9]+(_[a-z0-9]+)*$/;

/** A list of strings. A single string is accepted as a list of one. */
const stringList = () =>
  z.preprocess(
    (given) => (typeof given === 'string' ? [given] : given),
    z.array(z.string().min(1, 'must not be empty')).max(256).prefault([]),
  );

/** A list of node ids. Environment variables and flags supply them as strings. */
const nodes = () =>
  z.preprocess((given) => (Array.isArray(given) ? given.map(Number) : given), z.array(z.int().min(1)).optional());

const duration = z.string().regex(DURATION, 'must be a duration such as 90s, 10m, 24h or 7d');

const text = () => z.string().min(1, 'must not be empty').optional();

const bridge = z.strictObject({
  url: setting(
    stringList(),
    'The other side, such as mqtts://mqtt.example.com. Of several addresses the first that answers is taken.',
  ),
  username: setting(text(), 'Who logs in at the other side.'),
  password: setting(text(), { description: 'The password of username.', secret: true }),
  ca: setting(
    text(),
    'A PEM file of the authorities that may vouch for the other side; those of the system when absent.',
  ),
  cert: setting(text(), 'A PEM file with the certificate of this client, where the other side asks for one. With key.'),
  key: setting(text(), 'A PEM file with the key of cert.'),
  alpn: setting(text(), {
    description: 'For mqtts: the protocol that the TLS handshake names (ALPN), where the other side asks for one.',
    defaultText: 'none; with the preset aws-iot x-amzn-mqtt-ca, or mqtt for a login without a certificate',
  }),
  client_id: setting(text(), {
    description: 'Under which client id the bridge connects to a broker.',
    defaultText: 'the name of the bridge, behind an id of this cluster',
  }),
  keep_alive_seconds: setting(
    z.int().min(5).max(65_535).prefault(60),
    'Seconds of silence after which the bridge asks whether a broker is still there.',
  ),
  notify: setting(
    z.boolean().prefault(false),
    'Whether a broker shows 1 while the bridge is connected, and 0 afterwards, at $SYS/broker/connection/<client id>/state.',
  ),
  nodes: setting(nodes(), {
    description: 'In a cluster: the ids of the nodes that reach the other side, such as [1, 2].',
    defaultText: 'all nodes',
  }),
  out: setting(
    stringList(),
    `Topics that are sent there, such as "sensors/#", or "sensors/# -> plant7/\${1}" to send them under another name, where \${1} is what the first wildcard stands for; "-sensors/debug/#" leaves topics out. The first that fits decides.`,
  ),
  in: setting(
    stringList(),
    `Topics of the other side that are published here, written as in out: "plant7/commands/# -> commands/\${1}". A filter that begins with $share/GROUP/ is a shared subscription there.`,
  ),
  preset: setting(
    z.enum(['none', 'aws-iot', 'azure-event-grid']).prefault('none'),
    'A cloud service whose limits the bridge keeps to: AWS IoT Core, or Azure Event Grid.',
  ),
  max_age: setting(duration.optional(), {
    description:
      'Messages that are older are not sent any more: 90s, 10m, 24h or 7d. What waits longer than journal.retention_ms is gone in any case.',
    defaultText: 'none: all that is kept is sent',
  }),
  published_at: setting(
    z.boolean().prefault(false),
    'Whether messages tell a broker of MQTT 5 when they were published, in milliseconds since 1970: as the user property published-at.',
  ),
  path: setting(
    z.boolean().prefault(true),
    'Messages for a broker of MQTT 5 name the clusters that they have passed, in user properties called bridge-path, so that none goes round in a circle.',
  ),
  batch: setting(
    z.int().min(1).max(1000).prefault(1),
    'For a web server: how many messages go into one request. With 1 the body is the payload, with more a JSON array.',
  ),
  concurrency: setting(
    z.int().min(1).max(64).prefault(16),
    'For a web server: how many requests may be in flight. Messages of one topic always arrive in order; with 1, those of all topics do.',
  ),
  headers: setting(
    z.record(z.string().regex(/^[!#$%&'*+.^`|~\w-]+$/, 'must be the name of a header'), z.string()).prefault({}),
    {
      description: 'For a web server: headers of each request, such as { authorization = "Bearer …" }.',
      secret: true,
    },
  ),
  table: setting(
    text(),
    'For a database: the table that gets a row for each message, with its schema if it needs one.',
  ),
  columns: setting(
    z.record(z.string().min(1, 'must not be empty'), z.string()).prefault({}),
    `For a database: what stands in each column, such as { time = "\${time}", device = "\${1}", celsius = "\${json.temperature}" }. docs/bridges.md has the rest.`,
  ),
});

export const bridges = z
  .record(
    z.string().regex(NAME, {
      message:
        'is no name for a bridge: use up to 32 of a-z, 0-9 and single _, so that an environment variable can name it',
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
    if (url.length === 0) yield at('url', 'is required: name the other side, such as mqtts://mqtt.example.com');
    if (out.length + inbound.length === 0)
      yield at('out', 'is required where in names nothing: name topics that are sent there, such as "sensors/#"');
    if ((cert === undefined) !== (key === undefined))
      yield at(cert === undefined ? 'cert' : 'key', 'is required because the other of cert and key is given');
  }
}
