// Validates the name and value type of every option. An unknown name usually means a limit that never applies or a hook
// that is never called. Value types are checked here unless startup checks them elsewhere.

import { nearestKey } from '@robustmq/stdx/nearest-key';
import { type AclOptions, AUTH_METHODS, type AuthOptions } from '../access/auth-options.js';
import type { HttpAuthOptions } from '../access/http-authenticator.js';
import type { HttpAuthorizerOptions } from '../access/http-authorizer.js';
import type { JwtOptions } from '../access/jwt-authenticator.js';
import type { ListenerOptions } from '../api/options/options.js';
import type { BrokerHooks } from '../connection/broker-hooks.js';
import { ENGINE_OPTIONS } from '../engine/contract/engine-options.js';
import { CHECK_OPTIONS, CONNECTION_OPTIONS, FLAPPING_OPTIONS } from '../limits/option-tables.js';
import { OutboundMemoryPool } from '../network/buffers/outbound-memory-pool.js';
import type { ListenerAuth } from '../network/transport/listener-options.js';
import type { TlsOptions } from '../network/transport/tls-credentials.js';
import { MqttError } from '../protocol/errors.js';
import type { CreateBrokerOptions } from './create-broker-options.js';

interface Kind {
  readonly isLegal: (value: unknown) => boolean;
  /** The expected type for error messages, such as `a function`. */
  readonly legal: string;
  /**
   * Marks an option that only the server passes. If an application passes a value of another type, that value is taken
   * to be an unrelated setting that happens to have the same name.
   */
  readonly isInternal?: true;
}

/** Requires an entry for every key of the type, so that the compiler reports a missing option. */
type KindsOf<Options> = Readonly<Record<keyof Options, Kind>>;
type KeysOfAll<Union> = Union extends unknown ? keyof Union : never;

/** For options whose values are checked where they are resolved. */
const ANY: Kind = { isLegal: () => true, legal: 'anything' };
const FUNCTION: Kind = { isLegal: (value) => typeof value === 'function', legal: 'a function' };
const BOOLEAN: Kind = { isLegal: (value) => typeof value === 'boolean', legal: 'true or false' };
const TEXT: Kind = { isLegal: (value) => typeof value === 'string', legal: 'text' };
/** Digits in a string, as from an environment variable, count as a number. */
const NUMBER: Kind = {
  isLegal: (value) => typeof value === 'number' || (typeof value === 'string' && /^\d+$/.test(value)),
  legal: 'a number',
};
const WEB_ADDRESS: Kind = { isLegal: (value) => typeof value === 'string' || value instanceof URL, legal: 'a URL' };
const LIST: Kind = { isLegal: Array.isArray, legal: 'a list' };
const TEXTS: Kind = {
  isLegal: (value) => Array.isArray(value) && value.every((one) => typeof one === 'string'),
  legal: 'a list of strings',
};
/** An object with named options. A Map or an array is rejected because its entries would be ignored. */
const OBJECT: Kind = {
  isLegal: (value) => typeof value === 'object' && value !== null && !(Symbol.iterator in value),
  legal: 'an object',
};
/**
 * Accepts an object with at least one of the methods, because JavaScript callers may omit methods that are never
 * needed.
 */
const having = (...methods: readonly string[]): Kind => ({
  isLegal: (value) =>
    typeof value === 'object' &&
    value !== null &&
    methods.some((method) => typeof Reflect.get(value, method) === 'function'),
  legal: `an object with ${methods.map((method) => `${method}()`).join(' and ')}`,
});
const listOf = ({ isLegal, legal }: Kind): Kind => ({
  isLegal: (value) => Array.isArray(value) && value.every(isLegal),
  legal: `a list, each ${legal}`,
});
const either = (one: Kind, other: Kind): Kind => ({
  isLegal: (value) => one.isLegal(value) || other.isLegal(value),
  legal: `${one.legal} or ${other.legal}`,
});
const oneOf = (...words: readonly string[]): Kind => ({
  isLegal: (value) => words.some((word) => word === value),
  legal: `one of ${words.join(', ')}`,
});
const nullable = (kind: Kind): Kind => ({ ...kind, isLegal: (value) => value === null || kind.isLegal(value) });
const internal = (kind: Kind): Kind => ({ ...kind, isInternal: true });

/** Entries in their one-line form or as objects. */
const ENTRIES = listOf(either(TEXT, OBJECT));

const BROKER: KindsOf<CreateBrokerOptions> = {
  port: ANY,
  host: TEXT,
  directory: TEXT,
  logger: {
    isLegal: (value) => typeof value === 'object' && value !== null,
    legal: 'console or a pino logger',
  },
  listeners: LIST,
  auth: OBJECT,
  hooks: OBJECT,
  limits: OBJECT,
  quotas: OBJECT,
  engine: OBJECT,
  checks: OBJECT,
  flapping: OBJECT,
  rewrite: TEXTS,
  autoSubscribe: ENTRIES,
  singleIdentifierClients: TEXTS,
  sysIntervalMs: ANY,
  storage: having('append', 'read'),
  meta: having('get', 'range'),
  storages: OBJECT,
  sessions: having('get', 'range'),
  metrics: having('counter', 'gauge'),
  signal: { ...having('throwIfAborted'), legal: 'an AbortSignal' },
  clock: internal(having('setTimer')),
  prng: OBJECT,
  newClientId: FUNCTION,
  aedesInstance: internal(having('attach')),
  access: internal(having('rulesWith')),
  rights: internal(having('mayRead')),
  bans: internal(having('onChange')),
  ownership: internal(having('refresh')),
  waiting: internal({ ...OBJECT, isLegal: (value) => value instanceof OutboundMemoryPool }),
  reached: internal(having('countOf')),
  leaseExpiresAtMs: internal(FUNCTION),
  soleUntilMs: internal(FUNCTION),
  leaseExpiresAtWallMs: internal(FUNCTION),
  soleUntilWallMs: internal(FUNCTION),
  cluster: internal(having('onLost')),
  timestampSource: internal(oneOf('this machine', 'several machines')),
  datedBy: internal(oneOf('this machine', 'several machines')),
  callerTracksClockSteps: internal(BOOLEAN),
  callerKeepsProcessAlive: internal(BOOLEAN),
  keepsClockSteps: internal(BOOLEAN),
  batchSessionWrites: internal(BOOLEAN),
  gathersWrites: internal(BOOLEAN),
  servesDuringAdoption: internal(BOOLEAN),
  socketCapacity: internal(FUNCTION),
  memoryPressure: internal(FUNCTION),
  memoryLimitBytes: internal(ANY),
};

const AUTH: KindsOf<AuthOptions> = {
  anonymous: oneOf('loopback', 'everywhere', 'nowhere'),
  advice: OBJECT,
  users: {
    isLegal: (value) => OBJECT.isLegal(value) && Object.values(value ?? {}).every(TEXT.isLegal),
    legal: 'an object such as { ann: await hashPassword(…) }',
  },
  passwordFile: TEXT,
  clientIds: {
    isLegal: (value) => OBJECT.isLegal(value) && Object.values(value ?? {}).every(TEXT.isLegal),
    legal: "an object such as { pump: 'pump-7' }",
  },
  sessionTakeover: oneOf('any', 'same-user'),
  certificate: oneOf('common_name', 'alternative_name'),
  psk: oneOf('identity'),
  jwt: OBJECT,
  http: OBJECT,
  order: {
    isLegal: (value) => Array.isArray(value) && value.every((one) => AUTH_METHODS.includes(one)),
    legal: `a list of ${AUTH_METHODS.join(', ')}`,
  },
  acl: OBJECT,
};

const ACL: KindsOf<AclOptions> = {
  rules: TEXTS,
  default: oneOf('allow', 'deny', 'deny-with-rules'),
  subscriptions: oneOf('part', 'whole'),
  shareRules: TEXTS,
  previous: internal(OBJECT),
  http: OBJECT,
};

const HTTP_SERVICE = {
  url: WEB_ADDRESS,
  timeoutMs: NUMBER,
  cacheMs: nullable(NUMBER),
  denyStatuses: listOf(NUMBER),
};

const HTTP: KindsOf<HttpAuthOptions> = { ...HTTP_SERVICE, aclField: TEXT, claims: TEXTS };

const HTTP_AUTHORIZER: KindsOf<HttpAuthorizerOptions> = { ...HTTP_SERVICE, concurrencyMax: NUMBER, atOnceMax: NUMBER };

const JWT: KindsOf<JwtOptions> = {
  jwksUrl: WEB_ADDRESS,
  keyFile: TEXT,
  algorithms: TEXTS,
  issuer: nullable(either(TEXT, TEXTS)),
  audience: nullable(either(TEXT, TEXTS)),
  audienceClaim: TEXT,
  listClaims: TEXTS,
  usernameClaim: nullable(TEXT),
  aclClaim: TEXT,
  claims: TEXTS,
};

const anyOf = (names: readonly string[]) => Object.fromEntries(names.map((name) => [name, ANY]));

/** null disables a hook. */
const HOOK: Kind = nullable(FUNCTION);

const ENGINE = {
  ...anyOf(ENGINE_OPTIONS),
  tenant: either(TEXT, NUMBER),
  streams: ENTRIES,
  storageRules: ENTRIES,
  watch: TEXTS,
  queues: OBJECT,
  shareGroups: ENTRIES,
};

const HOOKS: KindsOf<BrokerHooks> = {
  authenticators: listOf(either(having('authenticate'), FUNCTION)),
  enhancedAuthenticators: listOf(having('begin')),
  authorizer: having('mayPublish', 'maySubscribe'),
  aedes: OBJECT,
  redirect: HOOK,
  onConnect: HOOK,
  onConnected: HOOK,
  onDisconnected: HOOK,
  onDiscard: HOOK,
  onPublish: HOOK,
  onSubscribe: HOOK,
  onDeliver: HOOK,
};

const LISTENER: Readonly<Record<KeysOfAll<ListenerOptions>, Kind>> = {
  kind: ANY,
  host: nullable(TEXT),
  port: ANY,
  tls: OBJECT,
  path: TEXT,
  origins: { ...TEXTS, isLegal: (value) => TEXT.isLegal(value) || TEXTS.isLegal(value) },
  proxyProtocol: TEXTS,
  proxyCertificates: oneOf('ignored', 'trusted'),
  trustedProxies: TEXTS,
  connectionsMax: nullable(NUMBER),
  name: TEXT,
  auth: OBJECT,
};

const LISTENER_AUTH: KindsOf<ListenerAuth> = {
  anonymous: AUTH.anonymous,
  passwordFile: TEXT,
  certificate: oneOf('none', 'common_name', 'alternative_name'),
  psk: oneOf('none', 'identity'),
  order: AUTH.order,
};

const TLS: KindsOf<TlsOptions> = {
  certificates: LIST,
  ca: TEXT,
  crl: TEXT,
  pskFile: TEXT,
  ciphers: TEXT,
  clientCertificate: oneOf('none', 'optional', 'required'),
  minVersion: oneOf('TLSv1.2', 'TLSv1.3'),
};

/** Groups in which a misspelled name would disable a security check. */
const SECURITY_GROUPS = /^(hooks|auth(\.acl)?|listeners\[\d+\]\.(tls|auth))$/;

export interface OptionFindings {
  /** One warning per ignored name. */
  readonly warnings: string[];
  /** Paths of the application's own settings whose names collide with internal options. */
  readonly foreign: string[];
}

/**
 * Rejects values of the wrong type and misspelled security options. Other unknown names only produce a warning, because
 * an application may pass its own configuration along with the options. Errors: INVALID_OPTION.
 */
export function checkOptions(options: unknown): OptionFindings {
  const findings: OptionFindings = { warnings: [], foreign: [] };
  const check = (group: unknown, place: string, kinds: Readonly<Record<string, Kind>>) =>
    checkGroup(group, { place, kinds, ...findings });
  const given = check(options, '', BROKER);
  checkCluster(given);
  check(given['limits'], 'limits', anyOf(Object.keys(CONNECTION_OPTIONS)));
  check(given['engine'], 'engine', ENGINE);
  check(given['checks'], 'checks', anyOf(Object.keys(CHECK_OPTIONS)));
  check(given['flapping'], 'flapping', anyOf(Object.keys(FLAPPING_OPTIONS)));
  check(given['hooks'], 'hooks', HOOKS);
  const auth = check(given['auth'], 'auth', AUTH);
  const checkService = (group: unknown, place: string, kinds: Readonly<Record<string, Kind>>): void => {
    if (check(group, place, kinds)['url'] === undefined && group !== undefined)
      throw new MqttError('INVALID_OPTION', `${place}.url is missing: expected a URL`);
  };
  checkService(auth['http'], 'auth.http', HTTP);
  check(auth['jwt'], 'auth.jwt', JWT);
  const acl = check(auth['acl'], 'auth.acl', ACL);
  checkService(acl['http'], 'auth.acl.http', HTTP_AUTHORIZER);
  const listeners = Array.isArray(given['listeners']) ? given['listeners'] : [];
  for (const [i, listener] of listeners.entries()) {
    const named = check(listener, `listeners[${i}]`, LISTENER);
    check(named['tls'], `listeners[${i}].tls`, TLS);
    check(named['auth'], `listeners[${i}].auth`, LISTENER_AUTH);
  }
  return findings;
}

type Group = Readonly<Record<string, unknown>>;

const CLUSTER = {
  nodeId: NUMBER,
  address: TEXT,
  secret: TEXT,
  network: having('dial'),
  unconfirmedBytesMax: NUMBER,
  onLost: FUNCTION,
};
/** An object with other names only is the application's own setting. */
const CLUSTER_NAMES = [...Object.keys(CLUSTER), 'node', 'nodes', 'peers', 'clusterName', 'bind', 'directory'];

/** With an incomplete `cluster`, the broker would run alone while the application relies on its peers. */
function checkCluster(options: Group): void {
  if (!OBJECT.isLegal(options['cluster'])) return;
  const cluster = Object(options['cluster']);
  if (Object.keys(cluster).length > 0 && !CLUSTER_NAMES.some((name) => name in cluster)) return;
  const missing = Object.entries(CLUSTER)
    .filter(([name, kind]) => !kind.isLegal(name === 'nodeId' ? (cluster.nodeId ?? cluster.node) : cluster[name]))
    .map(([name]) => `cluster.${name}`)
    .concat(['storage', 'meta'].filter((name) => options[name] === undefined));
  if (missing.length === 0) return;
  throw new MqttError(
    'INVALID_OPTION',
    `cluster is incomplete without ${missing.join(', ')}. To start a cluster with one call, use createClusterBroker({ nodeId, peers, secret, directory }) from robustmq/cluster`,
  );
}

interface Checked extends OptionFindings {
  /** The path of the option group; empty for the top level. */
  readonly place: string;
  readonly kinds: Readonly<Record<string, Kind>>;
}

function checkGroup(group: unknown, { place, kinds, warnings, foreign }: Checked): Group {
  if (group === undefined) return {};
  const holder = place === '' ? 'createBroker()' : place;
  if (!OBJECT.isLegal(group))
    throw new MqttError('INVALID_OPTION', `${holder} has ${describe(group)}: expected an object with options`);
  const values = group as Group; // checked above
  const known = Object.keys(kinds).filter((name) => kinds[name]?.isInternal !== true);
  for (const name in values) {
    const value = values[name];
    if (value === undefined) continue;
    const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
    const path = place === '' ? name : `${place}.${name}`;
    if (kind?.isLegal(value)) continue;
    if (kind !== undefined && kind.isInternal !== true)
      throw new MqttError('INVALID_OPTION', `${path} is ${describe(value)}: expected ${kind.legal}`);
    if (kind !== undefined) foreign.push(path);
    const nearest = nearestKey(name, known);
    const unknown = `${holder} has no option ${name}`;
    const advice = nearest === undefined ? `there are ${known.join(', ')}` : `did you mean ${nearest}?`;
    if (nearest !== undefined && SECURITY_GROUPS.test(place))
      throw new MqttError('INVALID_OPTION', `${unknown}: ${advice}`);
    warnings.push(`${unknown}, so it has no effect: ${advice}`);
  }
  return values;
}

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (Array.isArray(value))
    return `the list [${value.map((one) => (Array.isArray(one) ? 'a list' : describe(one))).join(', ')}]`;
  if (typeof value === 'function') return 'a function';
  if (typeof value !== 'object' || value === null) return String(value);
  const { name = 'Object' } = value.constructor ?? {};
  return name === 'Object' ? 'an object' : `a ${name}`;
}
