// Validates the settings of a sink and creates it, according to the URL scheme.

import type { Clock } from '@robustmq/stdx/clock';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import type { Sink } from './contract/sink-interface.js';
import type { TlsFiles } from './contract/tls-files.js';
import { TopicRoutes } from './contract/topic-routes.js';
import { BridgeError } from './errors.js';
import { KafkaSink } from './kafka/kafka-sink.js';
import type { Address } from './kafka/requests.js';
import { literalNames, mayBeTopicName } from './kafka/topic-name-validation.js';
import { dialSocket } from './mqtt/dial-socket.js';
import { ColumnMapping } from './postgres/column-mapping.js';
import { PostgresSink } from './postgres/postgres-sink.js';
import { WebhookSink } from './webhook/webhook-sink.js';

export interface SinkSettings extends TlsFiles {
  readonly url: readonly string[];
  readonly out: readonly string[];
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  readonly trust_origin?: readonly string[] | undefined;
  /** Webhook settings. */
  readonly batch?: number | undefined;
  readonly concurrency?: number | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** PostgreSQL settings. */
  readonly table?: string | undefined;
  readonly columns?: Readonly<Record<string, string>> | undefined;
}

type Target = 'web server' | 'database' | 'Kafka';

const KAFKA_PORT = 9092;

const TARGETS: ReadonlyMap<string, Target> = new Map([
  ['http:', 'web server'],
  ['https:', 'web server'],
  ['postgres:', 'database'],
  ['postgresql:', 'database'],
  ['kafka:', 'Kafka'],
  ['kafkas:', 'Kafka'],
]);

/** Errors: INVALID_URL, INVALID_ROUTE, INVALID_COLUMN. */
export function checkSink({ url, out, table, columns = {} }: SinkSettings): void {
  const [first = ''] = url;
  const target = targetOf(first);
  if (target === undefined)
    throw new BridgeError(
      'INVALID_URL',
      `${maskUrl(first)} has an unsupported scheme: use mqtt, mqtts, ws, wss, http, https, postgres, kafka or kafkas`,
    );
  if (target === 'Kafka') {
    checkKafka(url, TopicRoutes.of(out).names);
    return;
  }
  if (url.length > 1)
    throw new BridgeError('INVALID_URL', `a ${target} needs exactly one URL, but url has ${url.length}`);
  if (target === 'web server') return;
  if (table === undefined || Object.keys(columns).length === 0)
    throw new BridgeError('INVALID_COLUMN', `a database needs table and columns, such as columns = { ${EXAMPLE} }`);
  new ColumnMapping(columns);
}

/** Errors: INVALID_URL, INVALID_ROUTE. */
function checkKafka(urls: readonly string[], names: readonly string[]): void {
  const kinds = new Set(urls.map((url) => new URL(url).protocol));
  if (kinds.size > 1)
    throw new BridgeError('INVALID_URL', 'all Kafka URLs must use the same scheme, either kafka or kafkas');
  const wrong = names.find((name) => !mayBeTopicName(name));
  if (wrong !== undefined)
    throw new BridgeError(
      'INVALID_ROUTE',
      `${wrong} is not a valid Kafka topic name: write "${wrong} -> NAME", where NAME has only a-z, A-Z, 0-9, . _ and -`,
    );
}

const EXAMPLE = `time = "\${time}", celsius = "\${json.temperature}"`;

/** Creates the sink for validated settings. `reader` identifies the bridge and the cluster whose log it reads. */
export function createSink(
  settings: SinkSettings,
  { reader, clock, startedAtMs }: { readonly reader: string; readonly clock: Clock; readonly startedAtMs?: number },
): Sink {
  const {
    username,
    password = '',
    batch = 1,
    concurrency = 1,
    headers = {},
    table = '',
    columns = {},
    ca,
    cert,
    key,
  } = settings;
  const [first = ''] = settings.url;
  const tls = { ca, cert, key };
  if (targetOf(first) === 'Kafka')
    return new KafkaSink(
      {
        addresses: settings.url.map(kafkaAddress),
        tls: first.startsWith('kafkas:') ? tls : undefined,
        user: username === undefined ? undefined : { name: username, password },
        topics: literalNames(TopicRoutes.of(settings.out).names),
      },
      { clock, dial: dialSocket },
    );
  const url = new URL(first);
  if (username !== undefined) url.username = encodeURIComponent(username);
  if (settings.password !== undefined) url.password = encodeURIComponent(password);
  if (targetOf(first) === 'web server')
    return new WebhookSink({ url: url.href, batch, concurrency, headers, ...tls }, clock);
  const trustsOrigins = Boolean(settings.trust_origin?.length);
  return new PostgresSink({ url: url.href, table, columns, reader, trustsOrigins, startedAtMs, ...tls }, clock);
}

function kafkaAddress(url: string): Address {
  const { hostname, port } = new URL(url);
  return { host: hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(port || KAFKA_PORT) };
}

const targetOf = (url: string): Target | undefined => TARGETS.get(new URL(url).protocol);
