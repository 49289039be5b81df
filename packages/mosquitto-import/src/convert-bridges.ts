// Writes the settings of the bridges, and finds their sessions in mosquitto.db.

import { RuntimeError } from '@robustmq/node-runtime';
import type { MosquittoBridge, MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import { isSkipRemark, PREFERS_MQTT_5, SYSTEM_AUTHORITIES } from './bridges/mosquitto-options.js';
import type { Conversion } from './conversion.js';
import { isTrue, wordOf } from './mosquitto-conf.js';
import { printable } from './report.js';
import { authorities, tlsFiles } from './tls-files.js';

export interface ConvertedBridge {
  readonly name: string;
  /** The `connection` line. */
  readonly line: MosquittoLine | undefined;
  /** The configured client id on the remote broker. Mosquitto's default is `<host name>.<connection>`. */
  readonly clientId: string | undefined;
  /** The configured client id of its session in mosquitto.db. Mosquitto's default is `local.<client id>`. */
  readonly localClientId: string | undefined;
}

const HOST_NAMES_SHOWN_MAX = 10;

/** Unlike `bridges import`, this copies the password, as the bridge replaces the old one. */
export function convertBridge(
  { name, lines, remarks, settings: converted }: MosquittoBridge,
  conversion: Conversion,
): ConvertedBridge {
  const { settings, report } = conversion;
  const option = (...names: string[]) => lines.findLast((line) => names.includes(line.option));
  const directory = option('bridge_capath');
  const [cert, key] = tlsFiles([option('bridge_certfile'), option('bridge_keyfile')], conversion);
  const values = {
    ...Object.fromEntries(converted),
    password: option('password', 'remote_password')?.value,
    ca: authorities(
      option('bridge_cafile'),
      SYSTEM_AUTHORITIES.test(directory?.value ?? '') ? undefined : directory,
      conversion,
    ),
    cert,
    key,
  };
  for (const [setting, value] of Object.entries(values)) settings.set(`bridges.${name}.${setting}`, value);
  for (const [source, remark] of remarks) {
    if (/^(?:(?:remote_)?password|bridge_capath)$/.test(source.option)) continue;
    const isSkipped = isSkipRemark(remark);
    if (restrictsRemote(source)) report.requireAcceptance(source.option, 'not enforced on the remote broker', source);
    else report.add(isSkipped ? 'skipped' : 'differs', `${source.option}${isSkipped ? '' : ':'} ${remark}`, source);
  }
  if (option('bridge_protocol_version') === undefined) report.add('differs', PREFERS_MQTT_5, lines[0]);
  return {
    name,
    line: lines[0],
    clientId: option('clientid', 'remote_clientid')?.value,
    localClientId: option('local_clientid')?.value,
  };
}

const restrictsRemote = (line: MosquittoLine): boolean =>
  (line.option === 'bridge_require_ocsp' && isTrue(line)) ||
  (line.option === 'bridge_tls_version' && wordOf(line) === 'tlsv1.3');

interface HostNames {
  /** The value of `--hostname`. */
  readonly given: string | undefined;
  readonly local: string;
}

/**
 * Gives each bridge the client id that it had in Mosquitto, and returns the bridge names by the client id of their
 * session. `sessions` are the client ids in mosquitto.db. Errors: USAGE if they show several host names.
 */
export function identifyBridges(
  bridges: readonly ConvertedBridge[],
  sessions: Iterable<string>,
  { given, local }: HostNames,
  { settings, report }: Pick<Conversion, 'settings' | 'report'>,
): ReadonlyMap<string, string> {
  const found = given === undefined ? hostNamesIn(sessions, bridges) : [given];
  if (found.length > 1) {
    const names = printable(found.slice(0, HOST_NAMES_SHOWN_MAX).join(', '));
    throw new RuntimeError(
      'USAGE',
      `mosquitto.db has bridge queues from several host names (${names}). Add --hostname with the one that Mosquitto had last`,
    );
  }
  const [hostname = local] = found;
  const bySession = new Map<string, string>();
  for (const { name, line, clientId, localClientId } of bridges) {
    const id = clientId ?? `${hostname}.${wordOf(line)}`;
    settings.set(`bridges.${name}.client_id`, id);
    bySession.set(localClientId ?? `local.${id}`, name);
    if (clientId === undefined && found.length === 0)
      report.add(
        'differs',
        `the bridge has the client id ${id}; if Mosquitto had another host name, add --hostname`,
        line,
      );
  }
  return bySession;
}

function hostNamesIn(sessions: Iterable<string>, bridges: readonly ConvertedBridge[]): string[] {
  const configured = new Set(
    bridges.map(({ clientId, localClientId }) => localClientId ?? (clientId && `local.${clientId}`)),
  );
  // Host names and connection names can both contain dots, so the longest connection name decides.
  const suffixes = bridges
    .flatMap(({ line, clientId, localClientId }) => ((clientId ?? localClientId) ? [] : `.${wordOf(line)}`))
    .sort((a, b) => b.length - a.length);
  const names = new Set<string>();
  for (const session of sessions) {
    if (!session.startsWith('local.') || configured.has(session)) continue;
    const id = session.slice('local.'.length);
    const suffix = suffixes.find((one) => id.endsWith(one));
    if (suffix !== undefined) names.add(id.slice(0, -suffix.length));
  }
  return [...names];
}
