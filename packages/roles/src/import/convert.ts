// Converts mosquitto.conf and the text files that it names to settings. Writes nothing.

import { join } from 'node:path';
import type { MosquittoBridge, MosquittoLine } from '@robustmq/bridges';
import { RuntimeError } from '@robustmq/node-runtime';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Conversion } from './conversion.js';
import { convertAccess } from './convert-access.js';
import { convertListeners } from './convert-listeners.js';
import { pluginName, selectListeners } from './listener-policy.js';
import { isTrue, type MosquittoConf, numberOf, parseConf, wordOf } from './mosquitto-conf.js';
import { notFound } from './source-files.js';
import { authorities, tlsFile } from './tls-files.js';

interface ConvertedBridge {
  readonly name: string;
  /** The `connection` line. */
  readonly line: MosquittoLine | undefined;
  /** The client id of its session in mosquitto.db. */
  readonly localClientId: string;
}

export interface Converted {
  readonly bridges: readonly ConvertedBridge[];
  /** The path of mosquitto.db, if there is one. */
  readonly database: string | undefined;
  /**
   * Set only if Mosquitto persists its state. The import uses it to check that Mosquitto has stopped, and so has saved
   * that state.
   */
  readonly pidFile: string | undefined;
}

/** Fills the settings and the report. Errors: USAGE if mosquitto.conf cannot be read, or is another kind of file. */
export async function convert(conversion: Conversion): Promise<Converted> {
  const { convertBridges } = await import('@robustmq/bridges');
  const { files, lines } = await conversion.files.readConf();
  const { bridges, others } = convertBridges(lines);
  const conf = parseConf(others, conversion.report);
  if (conf.unknown > lines.length / 2)
    throw new RuntimeError('USAGE', `${files[0]?.name} is not a mosquitto.conf: most of its lines are not options`);
  const selection = selectListeners(conf, conversion);
  convertListeners(selection, conversion);
  convertAccess(selection, others, conversion);
  convertLimits(conf, conversion);
  convertExpiry(conf.options.get('persistent_client_expiration'), conversion);
  return {
    bridges: bridges.map((bridge) => convertBridge(bridge, conversion)),
    database: findDatabase(conf, conversion),
    pidFile: isTrue(conf.options.get('persistence')) ? conf.options.get('pid_file')?.value : undefined,
  };
}

function convertLimits({ options }: MosquittoConf, { settings, report }: Conversion): void {
  const limit = (option: string, max: number): number | undefined => {
    const value = numberOf(options.get(option), report);
    return value === undefined || value <= 0 ? undefined : Math.min(value, max);
  };
  settings.set('mqtt.limits.max_inflight', limit('max_inflight_messages', 65_535));
  settings.set('mqtt.limits.max_keep_alive_seconds', limit('max_keepalive', 65_535));
  settings.set('mqtt.limits.max_connections', limit('global_max_connections', 10_000_000));
  const [packet = Infinity, payload = Infinity] = [
    limit('max_packet_size', Infinity),
    limit('message_size_limit', Infinity),
  ];
  const bytes = Math.max(KiB, Math.min(packet, payload + KiB));
  if (bytes === Infinity) return;
  const used = Math.min(bytes, 64 * MiB); // larger messages cannot be stored
  settings.set('mqtt.limits.max_packet_bytes', used);
  const line = options.get(packet <= payload ? 'max_packet_size' : 'message_size_limit');
  if (used !== packet) report.add('differs', `a packet, with its topic and properties, can have ${used} bytes`, line);
}

const [HOUR, DAY] = [3600, 86_400];
const SECONDS: Readonly<Record<string, number>> = { s: 1, h: HOUR, d: DAY, w: 7 * DAY, m: 30 * DAY, y: 365 * DAY };

function convertExpiry(line: MosquittoLine | undefined, { settings, report }: Conversion): void {
  const [, count, unit = ''] = /^(\d+)([a-z])$/.exec(wordOf(line) ?? '') ?? [];
  const seconds = Number(count) * (SECONDS[unit] ?? Number.NaN);
  if (line === undefined)
    report.add('differs', 'offline sessions expire after 7 days (mqtt.limits.session_expiry_max_seconds)');
  else if (seconds > 0) settings.set('mqtt.limits.session_expiry_max_seconds', Math.min(seconds, 2 ** 32 - 1));
  else report.add('errors', `${line.option} must be a number followed by h, d, w, m or y`, line);
  if (seconds > 7 * DAY)
    report.add('differs', 'queued messages expire after journal.retention_ms, by default 7 days', line);
}

const SYSTEM_AUTHORITIES = /^\/etc\/(?:ssl|pki\/tls)\/certs\/?$/;

/** Unlike `bridges import`, this copies the password and keeps the client id, as the bridge replaces the old one. */
function convertBridge(
  { name, lines, remarks, settings: converted }: MosquittoBridge,
  conversion: Conversion,
): ConvertedBridge {
  const { settings, report, host } = conversion;
  const option = (...names: string[]) => lines.findLast((line) => names.includes(line.option));
  const [line] = lines;
  const password = option('password', 'remote_password');
  const directory = option('bridge_capath');
  const clientId = String(converted.get('client_id') ?? `${host.name}.${wordOf(line)}`);
  const values = {
    ...Object.fromEntries(converted),
    client_id: clientId,
    password: password?.value,
    ca: authorities(
      option('bridge_cafile'),
      SYSTEM_AUTHORITIES.test(directory?.value ?? '') ? undefined : directory,
      conversion,
    ),
    cert: tlsFile(option('bridge_certfile'), conversion),
    key: tlsFile(option('bridge_keyfile'), conversion),
  };
  for (const [key, value] of Object.entries(values)) settings.set(`bridges.${name}.${key}`, value);
  for (const [source, remark] of remarks) {
    if (/^(?:(?:remote_)?password|bridge_capath)$/.test(source.option)) continue;
    const isSkipped = /^is (?:not supported|skipped)/.test(remark);
    report.add(isSkipped ? 'skipped' : 'differs', `${source.option}${isSkipped ? '' : ':'} ${remark}`, source);
  }
  return { name, line, localClientId: option('local_clientid')?.value ?? `local.${clientId}` };
}

function findDatabase(conf: MosquittoConf, { files, report }: Conversion): string | undefined {
  const { options } = conf;
  for (const plugin of [conf, ...conf.listeners].flatMap(({ plugins }) => plugins)) {
    const name = pluginName(plugin);
    if (name === 'persist_sqlite') report.add('skipped', 'sessions and messages in SQLite are not read', plugin.line);
    if (name === 'sparkplug_aware') report.add('skipped', 'this plugin is not needed (docs/topics.md)', plugin.line);
  }
  const persistence = options.get('persistence');
  if (persistence === undefined || !isTrue(persistence)) {
    report.add('differs', 'sessions and retained messages are stored on disk; Mosquitto has no mosquitto.db to import');
    return undefined;
  }
  const location = options.get('persistence_location');
  const written = join(location?.value ?? '', options.get('persistence_file')?.value ?? 'mosquitto.db');
  const line = location ?? persistence;
  try {
    const path = files.locate(line, written);
    if (path === undefined) report.add('skipped', `sessions, queued and retained messages: ${notFound(written)}`, line);
    return path;
  } catch (error) {
    report.add('errors', errorMessage(error), line);
    return undefined;
  }
}
