// Draws configuration files from the settings that decide who may connect, publish and subscribe. It also has the
// clients, files, services and plug-ins that those settings refer to.

import { createHmac, scryptSync } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ListenerOptions, PeerAddress } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Prng } from '@robustmq/stdx/prng';
import type { MockRequest, MockResponse } from '../../../mqtt-broker/test/support/mock-http.js';

/** Values by dotted key. */
export type File = Readonly<Record<string, unknown>>;

export const directory = mkdtempSync(join(tmpdir(), 'robustmq-access-'));
function write(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

/** The lowest cost, so that a login takes microseconds. */
function hashOf(password: string): string {
  const salt = Buffer.alloc(16);
  return `scrypt$2$1$1$${salt.toString('base64url')}$${scryptSync(password, salt, 32, { N: 2, r: 1 }).toString('base64url')}`;
}

const KEY = 'k'.repeat(32);
function tokenOf(claims: object): string {
  const parts = [{ alg: 'HS256' }, { exp: 2 ** 32, iss: 'one', aud: 'mq', client_id: 'app', ...claims }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', KEY).update(signed).digest('base64url')}`;
}

const PASSWORD_FILES = [
  write('ann', `ann:${hashOf('secret')}\n`),
  write('bob', `ann:${hashOf('new')}\nbob:${hashOf('secret')}\n`),
];
const METHODS = ['certificate', 'jwt', 'password', 'http'];
const ANONYMOUS = ['loopback', 'everywhere', 'nowhere'];
const CERTIFICATE_NAMES = ['none', 'common_name', 'alternative_name'];
const PROXY = '192.0.2.9';

/** The values of each setting. Any may also be omitted. */
const VALUES: Readonly<Record<string, readonly unknown[]>> = {
  'mqtt.auth.anonymous': ANONYMOUS,
  'mqtt.auth.users': [
    { ann: hashOf('secret') },
    { ann: hashOf('new') },
    { ann: hashOf('secret'), bob: hashOf('secret') },
  ],
  'mqtt.auth.password_file': PASSWORD_FILES,
  'mqtt.auth.client_ids': [{ ann: 'other' }, { bob: 'other' }],
  'mqtt.auth.session_takeover': ['same-user'],
  'mqtt.auth.certificate_username': CERTIFICATE_NAMES,
  'mqtt.auth.psk_username': ['identity'],
  'mqtt.auth.order': [METHODS.toReversed(), ['certificate', 'jwt', 'http']],
  'mqtt.auth.jwt.jwks_url': ['https://issuer.invalid/keys'],
  'mqtt.auth.jwt.key_file': [write('key', KEY), join(directory, 'key'), write('other-key', 'o'.repeat(32))],
  'mqtt.auth.jwt.algorithms': [['HS256', 'HS384']],
  'mqtt.auth.jwt.issuer': ['one', 'two'],
  'mqtt.auth.jwt.audience': ['mq', 'app'],
  'mqtt.auth.jwt.audience_claim': ['client_id'],
  'mqtt.auth.jwt.username_claim': ['name'],
  'mqtt.auth.jwt.acl_claim': ['acl', 'other_acl'],
  'mqtt.auth.jwt.claims': [['team']],
  'mqtt.auth.jwt.list_claims': [['team']],
  'mqtt.auth.http.url': ['http://login.invalid/ann', 'http://login.invalid/bob'],
  'mqtt.auth.http.timeout': ['1s'],
  'mqtt.auth.http.cache': ['1s'],
  'mqtt.auth.http.deny_statuses': [[403, 404]],
  'mqtt.auth.http.acl_field': ['acl'],
  'mqtt.auth.http.claims': [['team']],
  'mqtt.acl.default': ['allow', 'deny-with-rules', 'deny'],
  'mqtt.acl.subscriptions': ['whole'],
  'mqtt.acl.share_rules': [['allow subscribe user=ann #'], ['allow subscribe #']],
  'mqtt.acl.http.url': ['http://authorizer.invalid/ann', 'http://authorizer.invalid/bob'],
  'mqtt.acl.http.timeout': ['1s'],
  'mqtt.acl.http.cache': ['0s'],
  'mqtt.acl.http.deny_statuses': [[403, 404]],
  'mqtt.acl.http.max_at_once': [32],
  'mqtt.plugins': [['/login.mjs'], ['/authorizer.mjs']],
};

const LISTENER_VALUES: Readonly<Record<string, readonly unknown[]>> = {
  protocol: ['tls', 'wss'],
  bind: ['off'],
  path: ['/other'],
  cert: [['/renewed.pem']],
  key: [['/renewed.key']],
  ca: ['/other-ca.pem'],
  crl: ['/revoked.pem'],
  client_certificate: ['none', 'optional', 'required'],
  psk_file: ['/keys', '/other-keys'],
  min_version: ['1.3'],
  ciphers: ['AES256'],
  proxy_protocol: [[PROXY]],
  proxy_certificates: ['trusted'],
  trusted_proxies: [[PROXY]],
  max_connections: [100],
  'auth.anonymous': ANONYMOUS,
  'auth.password_file': PASSWORD_FILES,
  'auth.certificate_username': CERTIFICATE_NAMES,
  'auth.psk_username': ['none', 'identity'],
  'auth.order': [[], METHODS.toReversed()],
};

/** A named listener has the settings of all built-in ones. */
const SITE = 'mqtt.listeners.site';
const CHOICES = {
  ...VALUES,
  ...Object.fromEntries(Object.entries(LISTENER_VALUES).map(([key, values]) => [`${SITE}.${key}`, values])),
  ...Object.fromEntries(
    ['anonymous', 'password_file', 'order'].map((key) => [
      `mqtt.listeners.tcp.auth.${key}`,
      LISTENER_VALUES[`auth.${key}`] ?? [],
    ]),
  ),
};

export const isDrawn = (key: string): boolean =>
  key === 'mqtt.acl.rules' || key.replace(/^mqtt\.listeners\.\w+/, SITE) in CHOICES;

/** Most settings have an effect only together with one of these, so they are drawn more often. */
const COMMON =
  /(\.(default|users|password_file|key_file|claims|client_certificate|certificate_username)|auth\.http\.url)$/;
const KEYS = Object.keys(CHOICES).flatMap((key) =>
  Array<string>(key === 'mqtt.acl.default' ? 12 : COMMON.test(key) ? 4 : 1).fill(key),
);

const FILTERS = ['#', 'ann/#', 'bob/#', '+/x', 'red/x', `\${username}/#`];
export const TOPICS = ['ann/x', 'ann/y', 'bob/x', 'red/x', 'red/y'];
export const SUBSCRIPTIONS = [...TOPICS, 'ann/#', '#', '$share/g/red/x'];

/** Changes up to `count` of the matching settings, and draws new rules. */
export function edit(prng: Prng, file: File, count: number, only = /^/): File {
  const next = { ...file };
  for (let left = count && prng.between(1, count); left > 0; left--) {
    const key = prng.pick(KEYS.filter((one) => only.test(one)));
    next[key] = prng.pick([undefined, ...(CHOICES[key] ?? [])].filter((value) => value !== file[key]));
  }
  const hasClaim = Object.keys(completed(next)).some((key) => key.endsWith('.claims'));
  const filters = hasClaim ? [...FILTERS, `\${claim.team}/#`, `\${claim.team}/x`] : FILTERS;
  const rule = () =>
    `${prng.pick(['allow', 'allow', 'deny'])} all ${prng.pick(['', '', '', 'user=ann ', 'user="" '])}${prng.pick(filters)}`;
  return { ...next, 'mqtt.acl.rules': Array.from({ length: prng.between(0, 3) }, rule) };
}

/** Adds the required settings, and drops those whose login or protocol is missing. */
export function completed(file: File): File {
  const has = (key: string) => file[key] !== undefined;
  const hasKeys = has('mqtt.auth.jwt.key_file') || has('mqtt.auth.jwt.jwks_url');
  const needs: readonly (readonly [RegExp, boolean])[] = [
    [/\.jwt\./, hasKeys],
    [/jwks_url/, !has('mqtt.auth.jwt.key_file')],
    [/audience_claim/, has('mqtt.auth.jwt.audience')],
    [/list_claims/, has('mqtt.auth.jwt.claims')],
    [/auth\.http\./, has('mqtt.auth.http.url')],
    [/\.(path|trusted_proxies)$/, file[`${SITE}.protocol`] === 'wss'],
  ];
  const site = { protocol: 'tls', bind: '127.0.0.1:1884', cert: ['/own.pem'], key: ['/own.key'], ca: '/ca.pem' };
  return Object.fromEntries([
    ['mqtt.listeners.ws.bind', 'off'],
    ...Object.entries(site).map(([key, value]) => [`${SITE}.${key}`, value]),
    ...(hasKeys ? [['mqtt.auth.jwt.algorithms', ['HS256']]] : []),
    ...Object.entries(file).filter(([key]) => has(key) && needs.every(([keys, isMet]) => isMet || !keys.test(key))),
    ...(hasKeys && !has('mqtt.auth.jwt.key_file') ? [['mqtt.auth.jwt.algorithms', ['ES256']]] : []),
  ]);
}

export interface Client {
  readonly listener: 'tcp' | 'site';
  readonly username?: string;
  readonly password?: string;
  readonly scope?: 'remote';
  readonly proof?: 'certificate' | 'psk' | 'proxy';
}

const CLAIMS = { sub: 'ann', name: 'bob', team: 'red', acl: ['deny all ann/y', 'allow all bob/#'], other_acl: [] };

export const CLIENTS: readonly Client[] = [
  { listener: 'tcp' },
  { listener: 'tcp', scope: 'remote' },
  { listener: 'tcp', username: 'ann', password: 'secret' },
  { listener: 'tcp', username: 'bob', password: 'secret' },
  { listener: 'tcp', username: 'ann', password: tokenOf(CLAIMS) },
  { listener: 'tcp', password: tokenOf({ ...CLAIMS, team: ['red', 'bob'] }) },
  { listener: 'site' },
  { listener: 'site', username: 'ann', password: 'secret' },
  { listener: 'site', proof: 'certificate' },
  { listener: 'site', proof: 'psk' },
  { listener: 'site', proof: 'proxy' },
];

const CERTIFICATE = { commonName: 'ann', alternativeNames: ['bob'], fingerprint: '' };

/** Stands in for the socket and its handshake. Returns undefined if the listener turns the client away. */
export function handshake(listener: ListenerOptions, { scope, proof }: Client): PeerAddress | undefined {
  const peer = { address: scope ? '192.0.2.1' : '127.0.0.1', port: 1, scope: scope ?? 'loopback' } as const;
  if (listener.kind !== 'tls' && listener.kind !== 'wss') return peer;
  const { clientCertificate, ca, crl, pskFile, minVersion, ciphers } = listener.tls;
  if (listener.kind === 'wss' && listener.path !== '/mqtt') return undefined;
  if (proof === 'psk')
    return pskFile === '/keys' && minVersion === 'TLSv1.2' && !ciphers ? { ...peer, pskIdentity: 'bob' } : undefined;
  if (proof === 'certificate' && clientCertificate !== 'none')
    return ca === '/ca.pem' && crl === undefined ? { ...peer, certificate: CERTIFICATE } : undefined;
  if (clientCertificate === 'required') return undefined;
  const proxies = [...(listener.proxyProtocol ?? []), ...((listener.kind === 'wss' && listener.trustedProxies) || [])];
  if (proof !== 'proxy' || proxies.length === 0) return peer;
  return { ...peer, scope: 'remote', ...(listener.proxyCertificates === 'trusted' && { certificate: CERTIFICATE }) };
}

/** Replaces the HTTP services. The path of a service names the user that it admits, or whose topics it denies. */
export async function respond({ url: { hostname, pathname }, body }: MockRequest): Promise<MockResponse> {
  const ok = (value: object) => ({ status: 200, body: value });
  if (hostname === 'issuer.invalid') return ok({ keys: [] });
  const { username, topic } = JSON.parse(body);
  const name = pathname.slice(1);
  if (hostname === 'authorizer.invalid') return ok({ result: topic.startsWith(name) ? 'deny' : 'allow' });
  return ok(username === name ? { ...CLAIMS, result: 'allow' } : { result: 'ignore' });
}

export const PLUGINS: Readonly<Record<string, (aedes: RunningBroker['aedes']) => void>> = {
  '/login.mjs': (aedes) => {
    aedes.authenticate = (_client, username, _password, done) =>
      done(null, username === undefined || username === 'bob');
  },
  '/authorizer.mjs': (aedes) => {
    aedes.authorizeSubscribe = (_client, request, done) => done(null, request.topic.startsWith('red') ? null : request);
  },
};
