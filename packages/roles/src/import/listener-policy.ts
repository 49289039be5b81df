// Decides which listeners are imported. Mosquitto can have a security policy per listener, but RobustMQ has one policy
// and one listener of each kind. The strictest listener supplies the policy. Another listener is imported only if that
// policy grants no more than its own.

import { isIP } from 'node:net';
import type { MosquittoLine } from '@robustmq/bridges';
import { assert } from '@robustmq/stdx/assert';
import type { Conversion, Host } from './conversion.js';
import { isTrue, type Listener, type MosquittoConf, type Plugin, wordOf } from './mosquitto-conf.js';

export const LISTENER_KINDS = ['tcp', 'tls', 'ws', 'wss'] as const;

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
  readonly kind: (typeof LISTENER_KINDS)[number];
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

type Obstacle = readonly [line: MosquittoLine | undefined, reason: string];

export interface Selection {
  /** The listener that supplies the policy. If it has an obstacle, no listener is imported. */
  readonly primary: Candidate;
  readonly listeners: readonly Candidate[];
}

export function selectListeners(conf: MosquittoConf, { host, report }: Conversion): Selection {
  const candidates = conf.listeners.map((listener) => candidateOf(listener, conf, host));
  const ranked = candidates.toSorted((a, b) => rankOf(b) - rankOf(a));
  const [primary] = ranked;
  assert(primary !== undefined, 'a configuration has at least one listener');
  const listeners: Candidate[] = [];
  for (const candidate of ranked) {
    const [line, reason] = candidate.obstacle ?? [candidate.line, conflictOf(candidate, primary, listeners)];
    if (reason === undefined) listeners.push(candidate);
    else report.add('skipped', `listener ${candidate.port} stays closed: ${reason}`, line ?? candidate.line);
  }
  for (const { line, port, policy, usesIdentity } of listeners) {
    const hasOtherUsers = !usesIdentity && !isSame(policy, primary.policy, USER_SOURCES);
    if (hasOtherUsers || !isSame(policy, primary.policy, RULE_SOURCES))
      report.add('differs', `listener ${port} now has the users and access rules of listener ${primary.port}`, line);
  }
  return { primary, listeners };
}

function rankOf({ obstacle, isLocal, usesIdentity, policy }: Candidate): number {
  const hasUsers = !usesIdentity && has(policy, USER_SOURCES);
  const criteria = [
    !obstacle,
    !policy.foreignPlugin,
    !isLocal,
    has(policy, RULE_SOURCES),
    hasUsers,
    !policy.allowsAnonymous,
  ];
  return criteria.reduce((rank, isMet) => 2 * rank + Number(isMet), 0);
}

const USER_SOURCES = ['passwordFile', 'dynamicSecurity', 'foreignPlugin'] as const;
const RULE_SOURCES = ['aclFile', 'dynamicSecurity', 'foreignPlugin'] as const;
type Sources = typeof USER_SOURCES | typeof RULE_SOURCES;

const has = (policy: Policy, sources: Sources): boolean => sources.some((key) => policy[key] !== undefined);
const isSame = (a: Policy, b: Policy, sources: Sources): boolean =>
  sources.every((key) => a[key]?.value === b[key]?.value);

function conflictOf(candidate: Candidate, primary: Candidate, selected: readonly Candidate[]): string | undefined {
  const { kind, policy, proof, usesIdentity } = candidate;
  const sameKind = selected.find((other) => other.kind === kind);
  if (sameKind !== undefined)
    return `there is one ${kind} listener, and it is ${[sameKind.host, sameKind.port].filter(Boolean).join(' port ')}`;
  if (has(policy, RULE_SOURCES) && !isSame(policy, primary.policy, RULE_SOURCES))
    return `all listeners share their access rules, and those of listener ${primary.port} differ`;
  const withPasswords = selected.find((other) => !other.usesIdentity);
  const acceptsAnyName = policy.allowsAnonymous && !has(policy, USER_SOURCES);
  if (withPasswords && !usesIdentity && !acceptsAnyName && !isSame(policy, withPasswords.policy, USER_SOURCES))
    return `all listeners share their users, and those of listener ${withPasswords.port} differ`;
  const rival = selected.find((other) => proof && other.proof === proof && other.usesIdentity !== usesIdentity);
  return rival && `use_identity_as_username applies to all listeners, and listener ${rival.port} differs in it`;
}

function candidateOf(listener: Listener, conf: MosquittoConf, host: Host): Candidate {
  const { options } = listener;
  const pskFile = options.has('psk_hint') ? (options.get('psk_file') ?? conf.options.get('psk_file')) : undefined;
  const isTls = options.has('certfile') || options.has('keyfile') || options.has('psk_hint');
  const [plain, secure] =
    wordOf(options.get('protocol')) === 'websockets' ? (['ws', 'wss'] as const) : (['tcp', 'tls'] as const);
  const certificate = isTrue(options.get('require_certificate')) ? 'certificate' : undefined;
  const address = addressOf(listener, host);
  const candidate = {
    ...listener,
    host: address,
    kind: isTls ? secure : plain,
    policy: policyOf(listener, conf),
    pskFile,
    proof: options.has('psk_hint') ? 'psk' : certificate,
    usesIdentity: isTls && isTrue(options.get('use_identity_as_username')),
    isLocal: /^(?:localhost|127\.[\d.]+|::1)$/.test(address ?? ''),
  } as const;
  return { ...candidate, obstacle: transportObstacle(candidate) ?? accessObstacle(candidate, conf) };
}

/** Returns the address to bind, or undefined for all addresses. */
function addressOf({ host, options }: Listener, machine: Host): string | undefined {
  const domain = wordOf(options.get('socket_domain'));
  const name = wordOf(options.get('bind_interface'));
  if (name === undefined) return host ?? (domain === 'ipv4' ? '0.0.0.0' : undefined);
  const addresses = machine.addressesOf(name).filter((one) => host === undefined || one === host);
  return addresses.find((one) => isIP(one) === (domain === 'ipv6' ? 6 : 4));
}

function transportObstacle({ line, port, host, options }: Omit<Candidate, 'obstacle'>): Obstacle | undefined {
  if (!/^\d+$/.test(port)) return [line, 'its port is invalid'];
  if (Number(port) === 0) return [line, 'Unix sockets are not supported'];
  if (!['mqtt', 'websockets'].includes(wordOf(options.get('protocol')) ?? 'mqtt'))
    return [options.get('protocol'), 'its protocol is not supported'];
  if (options.has('bind_interface') && host === undefined)
    return [options.get('bind_interface'), 'this machine has no address on that interface; set one in "bind"'];
  if (/^[0:]*::[0:]*$/.test(host ?? '') || (host === undefined && wordOf(options.get('socket_domain')) === 'ipv6'))
    return [line, 'it is for IPv6 only, and [::] accepts IPv4 too'];
  if (Number(wordOf(options.get('max_connections'))) === 0 && options.has('max_connections'))
    return [options.get('max_connections'), 'max_connections is 0'];
  return undefined;
}

/** Options that restrict a listener in a way that RobustMQ cannot. */
const RESTRICTIONS = {
  mount_point: 'without mount_point, its clients would reach all topics',
  clientid_prefixes: 'without clientid_prefixes, every client id would be accepted',
  websockets_origin: 'without websockets_origin, every web page could connect',
  enable_proxy_protocol: 'list the load balancers in its proxy_protocol setting (docs/load-balancers.md)',
} as const;

function accessObstacle(candidate: Omit<Candidate, 'obstacle'>, conf: MosquittoConf): Obstacle | undefined {
  const { options, kind, proof, pskFile, usesIdentity } = candidate;
  for (const [option, reason] of Object.entries(RESTRICTIONS)) {
    const line = options.get(option) ?? conf.options.get(option);
    if (line !== undefined) return [line, reason];
  }
  const at = (option: string, reason: string): Obstacle => [options.get(option), reason];
  if (isTrue(options.get('use_username_as_clientid')))
    return at(
      'use_username_as_clientid',
      "without use_username_as_clientid, a client could take over another user's session and %c topics",
    );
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

function policyOf(listener: Listener, conf: MosquittoConf): Policy {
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
  const isOpenByDefault = listener.line === undefined && plugins.length === 0 && !sources.get('password_file');
  return {
    allowsAnonymous: anonymous === undefined ? isOpenByDefault : isTrue(anonymous),
    passwordFile: sources.get('password_file'),
    aclFile: sources.get('acl_file'),
    dynamicSecurity: sources.get('dynamic_security'),
    foreignPlugin,
  };
}
