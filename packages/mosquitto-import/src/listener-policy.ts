// Determines the address and the security policy of each listener. A listener stays closed if it has a restriction that
// RobustMQ cannot enforce.

import { isIP } from 'node:net';
import { assert } from '@robustmq/stdx/assert';
import type { MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import type { Conversion, Host } from './conversion.js';
import { isTrue, type Listener, type MosquittoConf, type Plugin, wordOf } from './mosquitto-conf.js';
import type { Report } from './report.js';

interface Policy {
  readonly allowsAnonymous: boolean;
  readonly passwordFile: MosquittoLine | undefined;
  readonly aclFile: MosquittoLine | undefined;
  /** The line that names dynamic-security.json. */
  readonly dynamicSecurity: MosquittoLine | undefined;
  /** A plugin whose decisions are unknown. */
  readonly foreignPlugin: MosquittoLine | undefined;
}

export interface Candidate extends Listener {
  readonly kind: 'tcp' | 'tls' | 'ws' | 'wss';
  /** The network interface whose address is `host`, and the line that names it. */
  readonly boundInterface: BoundInterface | undefined;
  readonly policy: Policy;
  readonly pskFile: MosquittoLine | undefined;
  /** What the TLS handshake proves about a client. */
  readonly proof: 'certificate' | 'psk' | undefined;
  /** Whether that proof supplies the user name, instead of a password. */
  readonly usesIdentity: boolean;
  readonly isLocal: boolean;
  /** A restriction of the listener that RobustMQ cannot enforce. */
  readonly obstacle: Obstacle | undefined;
}

interface BoundInterface {
  readonly name: string;
  readonly line: MosquittoLine | undefined;
}

type Obstacle = readonly [line: MosquittoLine | undefined, reason: string];

export interface Selection {
  /** The most important listener. It supplies the users and rules if no listener can be opened. */
  readonly primary: Candidate;
  /** Public before local ones, then the strictest first. */
  readonly listeners: readonly Candidate[];
}

export const PLUGIN_ADVICE =
  'set mqtt.auth.http, and either add access rules, or set mqtt.acl.http and mqtt.acl.default = "allow" (docs/logins.md)';

export function selectListeners(conf: MosquittoConf, conversion: Conversion): Selection {
  const candidates = withDualStack(conf.listeners).map((listener) => candidateOf(listener, conf, conversion));
  const ranked = candidates.toSorted((a, b) => rankOf(b) - rankOf(a));
  const [primary] = ranked;
  assert(primary !== undefined, 'a configuration has at least one listener');
  const listeners = ranked.filter(({ obstacle, policy: { foreignPlugin }, line, port }) => {
    const isOdd = foreignPlugin !== undefined && primary.policy.foreignPlugin === undefined;
    const [source, reason] =
      obstacle ?? (isOdd ? [foreignPlugin, `its plugin cannot be loaded: ${PLUGIN_ADVICE}`] : []);
    if (reason !== undefined)
      conversion.report.add('skipped', `listener ${port} stays closed: ${reason}`, source ?? line);
    return reason === undefined;
  });
  return { primary, listeners };
}

function rankOf({ obstacle, isLocal, usesIdentity, policy }: Candidate): number {
  const criteria = [
    !obstacle,
    !policy.foreignPlugin,
    !isLocal,
    Boolean(policy.dynamicSecurity ?? policy.aclFile),
    !usesIdentity && Boolean(policy.dynamicSecurity ?? policy.passwordFile),
    !policy.allowsAnonymous,
  ];
  return criteria.reduce((rank, isMet) => 2 * rank + Number(isMet), 0);
}

/** Returns the IP version of a listener that is bound to all addresses of only that version. */
function wildcardFamily({ host, options }: Listener): string | undefined {
  if (host === undefined) return wordOf(options.get('socket_domain'));
  return host === '0.0.0.0' ? 'ipv4' : /^[0:]*::[0:]*$/.test(host) ? 'ipv6' : undefined;
}

/** Replaces two listeners that differ only in their IP version with one, because [::] serves both versions. */
function withDualStack(listeners: readonly Listener[]): Listener[] {
  const sharedOptions = ({ options }: Listener) => [...options].filter(([name]) => name !== 'socket_domain');
  const valuesOf = (options: Iterable<readonly [string, MosquittoLine]>): string[] =>
    Array.from(options, ([name, { value }]) => `${name} ${value}`).sort();
  const keyOf = (listener: Listener): string =>
    JSON.stringify([
      listener.port,
      valuesOf(sharedOptions(listener)),
      listener.plugins.map(({ line, options }) => [line.value, valuesOf(options)]),
    ]);
  const hasTwin = (listener: Listener, family: string): boolean =>
    listeners.some((other) => wildcardFamily(other) === family && keyOf(other) === keyOf(listener));
  return listeners.flatMap((listener) => {
    const family = wildcardFamily(listener);
    if (family === 'ipv6' && hasTwin(listener, 'ipv4')) return [];
    if (family !== 'ipv4' || !hasTwin(listener, 'ipv6')) return listener;
    return { ...listener, host: undefined, options: new Map(sharedOptions(listener)) };
  });
}

function candidateOf(listener: Listener, conf: MosquittoConf, { host, report, version }: Conversion): Candidate {
  const { options } = listener;
  const pskFile = options.has('psk_hint') ? (options.get('psk_file') ?? conf.options.get('psk_file')) : undefined;
  const isTls = options.has('certfile') || options.has('keyfile') || options.has('psk_hint');
  const [plain, secure] =
    wordOf(options.get('protocol')) === 'websockets' ? (['ws', 'wss'] as const) : (['tcp', 'tls'] as const);
  const certificate = isTrue(options.get('require_certificate')) ? 'certificate' : undefined;
  const boundInterface = interfaceOf(listener, host);
  const address = addressOf(listener, boundInterface, host);
  const candidate = {
    ...listener,
    host: address,
    boundInterface,
    kind: isTls ? secure : plain,
    policy: policyOf(listener, conf, version),
    pskFile,
    proof: options.has('psk_hint') ? 'psk' : certificate,
    usesIdentity: isTls && isTrue(options.get('use_identity_as_username')),
    isLocal: /^(?:localhost|127\.[\d.]+|::1)$/.test(address ?? ''),
  } as const;
  return { ...candidate, obstacle: transportObstacle(candidate) ?? accessObstacle(candidate, conf, report) };
}

/** Mosquitto's WebSocket library also accepts the name of an interface as the address of a listener. */
function interfaceOf({ line, host, options }: Listener, { interfaces }: Host): BoundInterface | undefined {
  const option = options.get('bind_interface');
  if (option !== undefined) return { name: wordOf(option) ?? '', line: option };
  return host !== undefined && interfaces.has(host) ? { name: host, line } : undefined;
}

/** Binding such an IPv6 address needs a zone, which `bind` does not have. */
const LINK_LOCAL = /^fe[89ab].:/i;

/** Returns the address to bind. Undefined means all addresses, or that the interface has no usable one. */
function addressOf({ host, options }: Listener, bound: BoundInterface | undefined, machine: Host): string | undefined {
  const domain = wordOf(options.get('socket_domain'));
  if (bound === undefined) return host ?? (domain === 'ipv4' ? '0.0.0.0' : undefined);
  const required = host === bound.name ? undefined : host;
  const addresses = (machine.interfaces.get(bound.name) ?? []).filter(
    (one) => (required === undefined || one === required) && !LINK_LOCAL.test(one),
  );
  return addresses.find((one) => isIP(one) === (domain === 'ipv6' ? 6 : 4));
}

function transportObstacle(candidate: Omit<Candidate, 'obstacle'>): Obstacle | undefined {
  const { line, port, host, boundInterface, options } = candidate;
  if (!/^\d+$/.test(port)) return [line, 'its port is invalid'];
  if (Number(port) === 0) return [line, 'Unix sockets are not supported'];
  if (!['mqtt', 'websockets'].includes(wordOf(options.get('protocol')) ?? 'mqtt'))
    return [options.get('protocol'), 'its protocol is not supported'];
  if (boundInterface !== undefined && host === undefined)
    return [boundInterface.line, 'this machine has no address on that interface; set one in "bind"'];
  if (wildcardFamily(candidate) === 'ipv6') return [line, 'it is for IPv6 only, and [::] accepts IPv4 too'];
  if (Number(wordOf(options.get('max_connections'))) === 0 && options.has('max_connections'))
    return [options.get('max_connections'), 'max_connections is 0'];
  return undefined;
}

/** Options that restrict a listener in a way that RobustMQ cannot, with the effect of their absence. */
const RESTRICTIONS = {
  mount_point: 'its clients reach all topics',
  clientid_prefixes: 'every client id is accepted',
  websockets_origin: 'every web page can connect',
  enable_proxy_protocol: 'clients connect directly until you set proxy_protocol (docs/load-balancers.md)',
  use_username_as_clientid: "a client can take over another user's session and %c topics",
} as const;

function accessObstacle(
  candidate: Omit<Candidate, 'obstacle'>,
  conf: MosquittoConf,
  report: Report,
): Obstacle | undefined {
  const { options, kind, proof, pskFile, usesIdentity } = candidate;
  for (const [option, effect] of Object.entries(RESTRICTIONS)) {
    const line = options.get(option) ?? conf.options.get(option);
    if (line === undefined || (option === 'use_username_as_clientid' && !isTrue(line))) continue;
    if (!report.isAccepted(option))
      return [line, `without ${option}, ${effect}. To open it anyway, add --accept ${option}`];
    report.add('differs', `${option}: not enforced; ${effect}`, line);
  }
  const at = (option: string, reason: string): Obstacle => [options.get(option), reason];
  if (isTrue(options.get('use_subject_as_username')) && !usesIdentity)
    return at('use_subject_as_username', 'a certificate supplies its common name, not its subject (docs/logins.md)');
  if (wordOf(options.get('tls_keyform')) === 'engine') return at('tls_keyform', 'its key must be a PEM file');
  if (options.has('certfile') !== options.has('keyfile')) return at('certfile', 'TLS needs certfile and keyfile');
  if (proof === 'psk' && pskFile === undefined) return at('psk_hint', 'it has no psk_file');
  if (usesIdentity && proof === undefined) return at('use_identity_as_username', 'it needs require_certificate true');
  const canVerify = (kind === 'tls' || kind === 'wss') && (options.has('cafile') || options.has('capath'));
  if (proof === 'certificate' && !canVerify) return at('require_certificate', 'it needs certfile, keyfile and cafile');
  return undefined;
}

const PLUGIN_NAMES = /mosquitto_(dynamic_security|password_file|acl_file|persist_sqlite|sparkplug_aware)\.\w+$/;

/** Returns the name of one of Mosquitto's own plugins. */
export const pluginName = ({ line }: Plugin): string | undefined => PLUGIN_NAMES.exec(line.value)?.[1];

function policyOf(listener: Listener, conf: MosquittoConf, version: Conversion['version']): Policy {
  const option = (name: string): MosquittoLine | undefined => listener.options.get(name) ?? conf.options.get(name);
  const sources = new Map([
    ['password_file', option('password_file')],
    ['acl_file', option('acl_file')],
  ]);
  const plugins = [...conf.plugins, ...listener.plugins].filter(
    (plugin) => !['persist_sqlite', 'sparkplug_aware'].includes(pluginName(plugin) ?? ''),
  );
  const isChained = plugins.length > 1 && plugins.some((plugin) => pluginName(plugin) === 'dynamic_security');
  let foreignPlugin: MosquittoLine | undefined;
  for (const plugin of plugins) {
    const name = pluginName(plugin) ?? '';
    const file = name === '' ? undefined : plugin.options.get(name === 'dynamic_security' ? 'config_file' : name);
    // If two plugins make the same decision, the outcome depends on their order. The import does not translate that,
    // and treats the plugin as unknown.
    if (file === undefined || sources.get(name) !== undefined || (isChained && name !== 'dynamic_security'))
      foreignPlugin ??= plugin.line;
    else sources.set(name, file);
  }
  const anonymous = option('allow_anonymous');
  // Without a listener, Mosquitto 2 admits anonymous clients even if it has users. Version 1.6 does not, and neither
  // does 2.1 if the file has an option of a listener.
  const ignoresUsers = version?.startsWith('2.') === true && listener.options.size + listener.plugins.length === 0;
  const hasUsers = plugins.length > 0 || sources.get('password_file') !== undefined;
  const isOpenByDefault = listener.line === undefined && (ignoresUsers || !hasUsers);
  return {
    allowsAnonymous: anonymous === undefined ? isOpenByDefault : isTrue(anonymous),
    passwordFile: sources.get('password_file'),
    aclFile: sources.get('acl_file'),
    dynamicSecurity: sources.get('dynamic_security'),
    foreignPlugin,
  };
}
