// Writes the settings of the selected listeners.

import { isIP } from 'node:net';
import { formatAddress } from '@robustmq/node-runtime';
import type { Conversion, Host } from './conversion.js';
import type { ServedListener } from './convert-access.js';
import type { Candidate } from './listener-policy.js';
import { isTrue, numberOf, wordOf } from './mosquitto-conf.js';
import { convertPskFile } from './psk-file.js';
import type { Value } from './settings.js';
import { authorities, tlsFile, tlsFiles } from './tls-files.js';

const CONNECTIONS_MAX = 10_000_000;
const HTTP_PORT = 8080;
const HTTP_PORTS_MAX = 100;

/** The first listener of each kind uses the built-in table of that kind. */
export function convertListeners(served: readonly ServedListener[], conversion: Conversion): void {
  const { settings, report } = conversion;
  const listeners = served.map(({ listener }) => listener);
  for (const kind of ['tcp', 'ws'])
    if (!listeners.some((one) => one.kind === kind)) settings.set(`mqtt.listeners.${kind}.bind`, 'off'); // open by default
  const names = new Set<string>();
  for (const { listener, auth } of served) {
    const { kind, port } = listener;
    const name = [kind, `${kind}_${port}`].find((one) => !names.has(one)) ?? `${kind}_${port}_${names.size + 1}`;
    names.add(name);
    if (name !== kind) settings.set(`mqtt.listeners.${name}.protocol`, kind);
    convertListener(name, listener, conversion);
    for (const [key, value] of Object.entries(auth)) settings.set(`mqtt.listeners.${name}.auth.${key}`, value);
  }
  if (listeners.length === 0) report.add('differs', 'no listener is open');
  else if (listeners[0]?.line === undefined)
    report.add('differs', 'no listener is configured, so only this machine can connect, as since Mosquitto 2.0');
}

/** The dashboard must not take the port of another program, which may start later than the broker after a reboot. */
export async function chooseHttpPort(served: readonly ServedListener[], conversion: Conversion): Promise<void> {
  const { settings, report, host } = conversion;
  const hasListener = (port: number) => served.some(({ listener }) => Number(listener.port) === port);
  const cause = `${hasListener(HTTP_PORT) ? 'a listener' : 'another program'} has ${HTTP_PORT}`;
  for (let port = HTTP_PORT; port < HTTP_PORT + HTTP_PORTS_MAX; port++) {
    if (hasListener(port) || (await host.isPortInUse(port))) continue;
    if (port === HTTP_PORT) return;
    settings.set('http.bind', `127.0.0.1:${port}`);
    return report.add('differs', `the dashboard uses port ${port}, because ${cause}`);
  }
  report.add('differs', `set http.bind to a free port for the dashboard, because ${cause}`);
}

function convertListener(name: string, listener: Candidate, conversion: Conversion): void {
  const { settings, report } = conversion;
  const { kind, host = '::', port, options, line, boundInterface } = listener;
  const bind = formatAddress({ host, port: Number(port) });
  const connections = numberOf(options.get('max_connections'), report) ?? -1;
  const values = {
    bind,
    max_connections: connections > 0 ? Math.min(connections, CONNECTIONS_MAX) : undefined,
    ...((kind === 'tls' || kind === 'wss') && tlsSettings(listener, conversion)),
  };
  for (const [key, value] of Object.entries(values)) settings.set(`mqtt.listeners.${name}.${key}`, value);
  report.add('imported', `${kind} listener on ${bind}`);
  if (boundInterface !== undefined)
    report.add(
      'differs',
      `the listener is bound to ${host}, the current address of the interface`,
      boundInterface.line,
    );
  const risk = bindRisk(host, conversion.host);
  if (risk !== undefined) report.add('differs', `${risk}; otherwise change mqtt.listeners.${name}.bind`, line);
  if ((kind === 'tcp' || kind === 'ws') && options.has('cafile'))
    report.add('differs', 'cafile has no effect without certfile: the listener has no TLS', options.get('cafile'));
  const versions = options.get('accept_protocol_versions');
  if (versions !== undefined && !['3', '4', '5'].every((one) => versions.value.split(/[\s,]+/).includes(one)))
    report.requireAcceptance(versions.option, 'not enforced; every MQTT version is accepted', versions);
  if (kind === 'ws' || kind === 'wss') report.add('differs', 'WebSocket clients must use the path / or /mqtt', line);
}

/** Says why the server may be unable to bind an address, as when Mosquitto ran in a container or on another machine. */
function bindRisk(address: string, { interfaces }: Host): string | undefined {
  if (/^(?:localhost|127\.[\d.]+|0\.0\.0\.0|::1?)$/.test(address)) return undefined;
  if (isIP(address) === 0)
    return `${address} is not a network interface of this machine, so the server starts only if that name resolves to one of its addresses`;
  if ([...interfaces.values()].flat().includes(address.toLowerCase())) return undefined;
  return `this machine lacks the address ${address}, and the server starts only on one that has it`;
}

function tlsSettings(listener: Candidate, conversion: Conversion): Record<string, Value | undefined> {
  const { options, proof, pskFile, usesIdentity } = listener;
  const { report } = conversion;
  const version = wordOf(options.get('tls_version'));
  if (version === 'tlsv1' || version === 'tlsv1.1')
    report.add('differs', 'clients need TLS 1.2 or later', options.get('tls_version'));
  if (usesIdentity)
    report.add(
      'differs',
      `a user name in CONNECT must match the TLS identity${proof === 'psk' ? '' : '; without a password, only its part before the first ? must match, or be empty'}`,
      options.get('use_identity_as_username'),
    );
  if (proof === 'psk') report.add('differs', 'psk_hint: the hint is not sent to clients', options.get('psk_hint'));
  const common = {
    psk_file: convertPskFile(pskFile, conversion),
    ciphers: ciphersOf(listener, conversion),
    min_version: version === 'tlsv1.3' ? '1.3' : undefined,
  };
  // Omit the server certificate. If the listener had one, it would also accept clients without a pre-shared key.
  if (proof === 'psk' && (usesIdentity || isTrue(options.get('require_certificate')))) {
    if (options.has('certfile'))
      report.add('skipped', 'certfile: this listener accepts only pre-shared keys', options.get('certfile'));
    return common;
  }
  const [cert, key] = tlsFiles([options.get('certfile'), options.get('keyfile')], conversion);
  // OpenSSL also completes the server's own chain from the CA file.
  const ca =
    cert && authorities(options.get('cafile'), proof === 'certificate' ? options.get('capath') : undefined, conversion);
  const server = { cert: cert && [cert], key: key && [key], ca, ...common };
  if (proof !== 'certificate') return server;
  if (options.has('crlfile'))
    report.add('differs', "crlfile must have a list from every CA in a client's chain", options.get('crlfile'));
  return {
    ...server,
    crl: tlsFile(options.get('crlfile'), conversion),
    client_certificate: 'required',
  };
}

/** Mosquitto has one list for TLS 1.3 and one for earlier versions. Each ignores the suites of the other. */
function ciphersOf({ options, proof }: Candidate, { report }: Conversion): string | undefined {
  const earlier = options.get('ciphers');
  const latest = options.get('ciphers_tls1.3');
  const dhparam = options.get('dhparamfile');
  if (dhparam !== undefined) report.add('differs', 'dhparamfile: DHE cipher suites use a standard group', dhparam);
  if (earlier === undefined && latest === undefined && (dhparam === undefined || proof === 'psk')) {
    if (proof !== 'psk')
      report.add(
        'differs',
        'clients that have only DHE cipher suites need ciphers = "DEFAULT"',
        options.get('certfile'),
      );
    return undefined;
  }
  const suitesOf = (list: string): string[] => list.split(/[:, ]+/);
  const list = [
    ...suitesOf(earlier?.value ?? 'DEFAULT').filter((suite) => !suite.startsWith('TLS_')),
    ...suitesOf(latest?.value ?? '').filter((suite) => suite.startsWith('TLS_')),
  ].join(':');
  if (!/CCM_?8/.test(list) || list.includes('@SECLEVEL')) return list;
  // Since OpenSSL 3.2, CCM-8 needs security level 0. That level would also admit weak client certificates.
  if (proof === 'psk') return `${list}:!aNULL:!eNULL:@SECLEVEL=0`;
  report.add('differs', 'CCM-8 cipher suites may need :@SECLEVEL=0 at the end of "ciphers"', earlier ?? latest);
  return list;
}
