// Converts mosquitto.conf and the text files that it names to settings. Writes nothing.

import { join } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import { convertBridges } from './bridges/convert-mosquitto-bridges.js';
import { OPTIONS_SINCE_2_1 } from './conf-options.js';
import type { Conversion } from './conversion.js';
import { convertAccess } from './convert-access.js';
import { type ConvertedBridge, convertBridge } from './convert-bridges.js';
import { chooseHttpPort, convertListeners } from './convert-listeners.js';
import { pluginName, selectListeners } from './listener-policy.js';
import { isTrue, type MosquittoConf, numberOf, parseConf, wordOf } from './mosquitto-conf.js';
import { notFound } from './source-files.js';

export interface Converted {
  readonly bridges: readonly ConvertedBridge[];
  /** The path of mosquitto.db, if there is one. */
  readonly database: string | undefined;
  /**
   * Set only if Mosquitto persists its state. The import uses it to check that Mosquitto has stopped, and so has saved
   * that state.
   */
  readonly pidFile: string | undefined;
  /** Whether Mosquitto withholds a retained message after its publisher has lost the permission. */
  readonly checksRetainSource: boolean;
}

/** Fills the settings and the report. Errors: USAGE if mosquitto.conf cannot be read, or is another kind of file. */
export async function convert(given: Conversion): Promise<Converted> {
  const { files, lines } = await given.files.readConf();
  const { bridges, others } = convertBridges(lines);
  const newOption = others.find(({ option }) => OPTIONS_SINCE_2_1.has(option));
  if (newOption !== undefined && given.version !== undefined && given.version !== '2.1')
    given.report.add('errors', `${newOption.option} is not an option of Mosquitto ${given.version}`, newOption);
  const conversion: Conversion = { ...given, version: newOption === undefined ? given.version : '2.1' };
  const conf = parseConf(others, conversion);
  if (conf.unknown > lines.length / 2)
    throw new RuntimeError('USAGE', `${files[0]?.name} is not a mosquitto.conf: most of its lines are not options`);
  const served = convertAccess(selectListeners(conf, conversion), conversion);
  convertListeners(served, conversion);
  await chooseHttpPort(served, conversion);
  conversion.report.add(
    'differs',
    'a client can publish only its own state under $SYS, and $queue, $delayed and some other prefixes are reserved (docs/topics.md)',
  );
  convertLimits(conf, conversion);
  convertExpiry(conf.options.get('persistent_client_expiration'), conversion);
  const retainCheck = conf.options.get('check_retain_source');
  if (isTrue(retainCheck))
    conversion.report.add('differs', 'a retained message stays if its publisher loses permission later', retainCheck);
  return {
    checksRetainSource: retainCheck === undefined || isTrue(retainCheck),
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
  if (!options.has('max_inflight_messages'))
    report.add(
      'differs',
      'a client gets up to 1,024 unacknowledged messages instead of 20; for lwIP or coreMQTT, lower mqtt.limits.max_inflight (docs/reference/mqtt.md)',
    );
  settings.set('mqtt.limits.max_keep_alive_seconds', limit('max_keepalive', 65_535));
  if (limit('max_keepalive', Infinity) !== undefined)
    report.add('differs', 'max_keepalive applies only to MQTT 5 clients', options.get('max_keepalive'));
  settings.set('mqtt.limits.max_connections', limit('global_max_connections', 10_000_000));
  const packet = limit('max_packet_size', Infinity) ?? Infinity;
  const payload = limit('message_size_limit', Infinity) ?? Infinity;
  const bytes = Math.max(KiB, Math.min(packet, payload + KiB));
  const used = Math.min(bytes, 64 * MiB); // the default; larger messages cannot be stored
  if (bytes !== Infinity) settings.set('mqtt.limits.max_packet_bytes', used);
  const line = options.get(packet <= payload ? 'max_packet_size' : 'message_size_limit');
  if (used !== packet) report.add('differs', `a packet, with its topic and properties, can have ${used} bytes`, line);
}

const HOUR = 3600;
const DAY = 86_400;
const SECONDS: Readonly<Record<string, number>> = { s: 1, h: HOUR, d: DAY, w: 7 * DAY, m: 30 * DAY, y: 365 * DAY };

function convertExpiry(line: MosquittoLine | undefined, { settings, report }: Conversion): void {
  const [, count, unit = ''] = /^(\d+)([a-z])$/.exec(wordOf(line) ?? '') ?? [];
  const seconds = Number(count) * (SECONDS[unit] ?? Number.NaN);
  if (line === undefined)
    // Without Mosquitto's limit on each queue, one abandoned session that never expired would fill the disk.
    report.requireAcceptance(
      'persistent_client_expiration',
      'without this option Mosquitto keeps offline sessions and their queues forever, and RobustMQ keeps them for 7 days. For another time, set it in mosquitto.conf, for example to 90d',
      undefined,
    );
  else if (seconds > 0) settings.set('mqtt.limits.session_expiry_max_seconds', Math.min(seconds, 2 ** 32 - 1));
  else report.add('errors', `${line.option} must be a number followed by h, d, w, m or y`, line);
  if (seconds > 7 * DAY) {
    settings.set('journal.retention_ms', Math.min(seconds, 2 ** 32 - 1) * 1000);
    report.add('differs', 'a queue is limited by this time (journal.retention) and by the disk, not by a count', line);
  }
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
