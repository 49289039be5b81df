// Generates seeded Mosquitto configurations, with the clients and topics that probe them.

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import type { Prng } from '@robustmq/stdx/prng';
import { HASH_FIELDS, passwordFile } from './import-fixture.js';

export const MOSQUITTO_ENV = { PATH: `${process.env['PATH']}:/usr/sbin` };
export const VERSION = /version (\d+\.\d+)/.exec(
  String(spawnSync('mosquitto', ['-h'], { env: MOSQUITTO_ENV }).stdout),
)?.[1];
const IS_2_1 = Number(VERSION) >= 2.1;
export const PLUGIN =
  process.env['MOSQUITTO_DYNSEC'] ??
  ['.', ...readdirSync('/usr/lib')].map((one) => `/usr/lib/${one}/mosquitto_dynamic_security.so`).find(existsSync);

/** Both brokers use the same ports in turn. On Linux, each test process has its own loopback address. */
export const HOST =
  process.platform === 'linux' ? `127.${(process.pid >> 8) & 255}.${process.pid & 255}.2` : '127.0.0.1';
const PORT = 21_883;

export interface Endpoint {
  readonly port: number;
  readonly isTls: boolean;
}

export const ONE_LISTENER = { line: `listener ${PORT} ${HOST}\n`, endpoints: [{ port: PORT, isTls: false }] } as const;

export interface Subject {
  readonly username: string | undefined;
  readonly clientId: string;
  /** Default: the right one. */
  readonly password?: string;
  /** Whether the client presents the certificate of the user `ann`. */
  readonly hasCertificate?: boolean;
}

export interface Scenario {
  /** The text of mosquitto.conf. A listener on DIR/socket lets the user `source` publish on every topic. */
  readonly conf: string;
  readonly files: Readonly<Record<string, string>>;
  readonly endpoints: readonly Endpoint[];
  readonly subjects: readonly Subject[];
  readonly topics: readonly string[];
  readonly filters: readonly string[];
  readonly sharedFilters: readonly string[];
}

export const SOURCE_LISTENER = 'listener 0 DIR/socket\n';

/** The names and topic levels of a scenario. Only plain ones are translated exactly. */
interface Vocabulary {
  readonly isPlain: boolean;
  readonly usernames: readonly string[];
  readonly levels: readonly string[];
}

const PLAIN: Vocabulary = { isPlain: true, usernames: ['ann', 'bob', 'living room'], levels: ['a', 'ann', 'id1'] };
const ODD_NAMES = [
  'a/ann',
  'a+',
  '#a',
  '$app',
  'say "hi"',
  `it's "a b"`,
  `a"'`,
  'a\\',
  'a,b',
  '*',
  'user=ann',
  `\${x}`,
];
const ODD_LEVELS = ['', 'a b', '"', `"' '`, `\${username}`, '%u', '*', 'client=a', 'a\\', 'ü', 'x-ann', ']'];

export function vocabularyOf(seed: number, prng: Prng): Vocabulary {
  if (seed % 2 === 1) return PLAIN;
  const usernames = [...new Set(['ann', prng.pick(ODD_NAMES), prng.pick(ODD_NAMES), prng.pick(ODD_NAMES)])];
  return { isPlain: false, usernames, levels: [...new Set(['a', 'ann', prng.pick(ODD_LEVELS)])] };
}

const some = <Item>(prng: Prng, max: number, make: () => Item): Item[] =>
  Array.from({ length: prng.between(0, max) }, make);

function randomFilter(prng: Prng, levels: readonly string[]): string {
  const middle = some(prng, 2, () => (prng.chance(0.25) ? '+' : prng.pick(levels)));
  const filter = [...(prng.chance(0.15) ? ['$app'] : []), ...middle, ...(prng.chance(0.5) ? ['#'] : [])].join('/');
  return prng.chance(0.05) ? '$SYS/#' : filter || '#';
}

function topicsOf({ levels }: Vocabulary): string[] {
  const below = (parents: readonly string[]) =>
    parents.flatMap((parent) => levels.map((level) => `${parent}/${level}`));
  const first = [...levels, '$app'];
  return [...first, ...below(first), ...below(below(['a'])), '$SYS/broker/connection/id1/state'].filter(Boolean);
}

const subjectsOf = ({ usernames }: Vocabulary): Subject[] =>
  [...usernames, undefined, 'stranger'].map((username, index) => ({ username, clientId: `id${index}` }));

function aclFile(prng: Prng, words: Vocabulary): string {
  const access = (): string => prng.pick(['read', 'write', 'readwrite', 'readwrite', 'deny']);
  const placeholders = words.isPlain ? ['%c', '%u'] : ['%c', '%u', 'x-%u'];
  const pattern = (): string => {
    const line = `pattern ${access()} ${randomFilter(prng, [...words.levels, ...placeholders])}`;
    return words.isPlain && line.includes('deny') ? line.replaceAll('%u', '%c') : line;
  };
  const entries = (): string[] =>
    some(prng, 5, () => (prng.chance(0.25) ? pattern() : `topic ${access()} ${randomFilter(prng, words.levels)}`));
  const lines = [...entries(), ...some(prng, 6, () => [`user ${prng.pick(words.usernames)}`, ...entries()]).flat()];
  return [...lines, 'user source', 'topic #', 'topic $app/#', ''].join(prng.pick(['\n', '\r\n']));
}

const ACL_FILTERS = { filters: ['#', '$app/#', '+/+', 'a/#'], sharedFilters: ['$share/a/#', '$share/a/a'] } as const;

export function aclScenario(prng: Prng, words: Vocabulary): Scenario {
  const oddIds = words.isPlain ? [] : ['a/ann', 'a+'].map((clientId) => ({ username: 'ann', clientId }));
  return {
    conf: `${ONE_LISTENER.line}${SOURCE_LISTENER}allow_anonymous true\npassword_file DIR/passwords\nacl_file DIR/acl\n`,
    files: { passwords: passwordFile('source', ...words.usernames), acl: aclFile(prng, words) },
    endpoints: ONE_LISTENER.endpoints,
    subjects: [...subjectsOf(words), ...oddIds],
    topics: topicsOf(words),
    ...ACL_FILTERS,
  };
}

const TLS = ['certfile DIR/cert.pem', 'keyfile DIR/key.pem', 'cafile DIR/cert.pem'];
const TRANSPORTS = [
  [],
  [],
  [],
  TLS,
  [...TLS, 'require_certificate true'],
  [...TLS, 'require_certificate true', 'use_identity_as_username true'],
];
const RESTRICTIONS = [
  'max_qos 1',
  'use_username_as_clientid true',
  'allow_zero_length_clientid false',
  'retain_available false',
];

/** Several listeners, with shared or separate security options, some of them in an included file. */
export function listenerScenario(prng: Prng): Scenario {
  const maybe = (probability: number, ...lines: string[]): string[] =>
    prng.chance(probability) ? [prng.pick(lines)] : [];
  const access = (): string[] => [
    ...maybe(0.8, 'allow_anonymous true', 'allow_anonymous true', 'allow_anonymous false'),
    ...maybe(0.5, 'acl_file DIR/acl', 'acl_file DIR/other.acl'),
  ];
  const users = () =>
    maybe(0.7, ...['passwords', 'passwords', 'others', 'empty'].map((name) => `password_file DIR/${name}`));
  const isPerListener = prng.chance(0.7);
  const listeners = Array.from({ length: prng.between(2, 3) }, (_, index) => {
    const [port, transport] = [PORT + index, prng.pick(TRANSPORTS)];
    const security = isPerListener ? [...access(), ...users()] : [];
    const lines = [`listener ${port} ${HOST}`, ...transport, ...security, ...maybe(0.15, ...RESTRICTIONS)];
    return { port, isTls: transport.length > 0, lines };
  });
  const shared = prng.chance(0.7)
    ? [...access(), 'password_file DIR/passwords']
    : [...access(), 'allow_anonymous true'];
  const [first, ...included] = listeners.map(({ lines }) => lines.join('\n'));
  const conf = [
    ...(isPerListener ? ['per_listener_settings true'] : shared),
    first,
    'include_dir DIR/conf.d',
    SOURCE_LISTENER + (isPerListener ? 'allow_anonymous true\n' : ''),
  ];
  return {
    conf: conf.join('\n'),
    files: {
      'conf.d/listeners.conf': `${included.join('\n')}\n`,
      passwords: passwordFile('source', 'ann', 'living room'),
      others: passwordFile('bob', ...maybe(0.3, 'ann')),
      empty: '',
      acl: aclFile(prng, PLAIN),
      'other.acl': aclFile(prng, PLAIN),
    },
    endpoints: listeners,
    subjects: [
      ...['ann', 'bob', undefined, ''].map((username, index) => ({ username, clientId: `id${index}` })),
      { username: undefined, clientId: '' },
      { username: 'ann', clientId: 'id1', password: 'wrong' },
      ...[undefined, 'bob'].map((username) => ({ username, clientId: 'id1', hasCertificate: true })),
    ],
    topics: topicsOf({ ...PLAIN, levels: ['a', 'ann'] }),
    ...ACL_FILTERS,
  };
}

export function dynamicScenario(prng: Prng, words: Vocabulary): Scenario {
  const priority = (): object => (prng.chance(0.5) ? { priority: prng.between(-1, 2) } : {});
  const subset = (names: readonly string[], key: string): object[] =>
    names.filter(() => prng.chance(0.5)).map((name) => ({ [key]: name, ...priority() }));
  const acl = () => {
    const acltype = prng.pick(['publishClientSend', 'publishClientReceive', 'subscribePattern', 'subscribeLiteral']);
    const topic = randomFilter(prng, words.isPlain ? words.levels : [...words.levels, '%u', '%c']);
    return { acltype, topic, allow: prng.chance(0.7) || (words.isPlain && acltype.startsWith('sub')), ...priority() };
  };
  const shareAcl = () => ({
    acltype: prng.pick(['subscribePattern', 'subscribePattern', 'subscribeLiteral']),
    topic: `$share/${prng.pick(['a', 'ann', '+'])}/${randomFilter(prng, words.levels)}`,
    allow: prng.chance(0.7),
    ...priority(),
  });
  const roles = ['r2', 'r1', 'r3'].map((rolename) => ({
    rolename,
    ...(IS_2_1 && { allowwildcardsubs: words.isPlain || prng.chance(0.8) }),
    acls: [
      ...new Map(
        [...some(prng, 9, acl), ...some(prng, 3, shareAcl)].map((one) => [
          words.isPlain ? one.acltype + one.topic : one,
          one,
        ]),
      ).values(),
    ],
  }));
  const ownRoles = (): object[] => subset(['r2', 'r1', 'r3'], 'rolename');
  const everything = ['#', '$app/#'].map((topic) => ({ acltype: 'publishClientSend', topic, allow: true }));
  const file = {
    ...(IS_2_1 && { changeIndex: 1 }),
    defaultACLAccess: {
      publishClientSend: prng.chance(0.2),
      publishClientReceive: prng.chance(0.6),
      subscribe: prng.chance(0.2),
    },
    clients: [
      ...words.usernames.map((username) => ({
        username,
        ...HASH_FIELDS,
        disabled: prng.chance(0.15),
        ...(prng.chance(0.3) && { clientid: prng.pick(['id0', 'id1']) }),
        roles: ownRoles(),
      })),
      { username: 'source', ...HASH_FIELDS, roles: [{ rolename: 'source' }] },
    ],
    groups: ['g2', 'g1'].map((groupname) => ({
      groupname,
      roles: ownRoles(),
      clients: subset(words.usernames, 'username'),
    })),
    roles: [...roles, { rolename: 'source', acls: everything }],
    anonymousGroup: prng.pick(['g1', 'none']),
  };
  const topics = topicsOf(words);
  const filters = roles.flatMap(({ acls }) => acls.map(({ topic }) => topic.replace(/^\$share\/[^/]+\//, '')));
  const plainFilters = [...new Set([...filters, ...topics])].filter((filter) => !filter.startsWith('$SYS'));
  const withFiles = words.isPlain ? '' : prng.pick(['', 'password_file DIR/passwords\n', 'acl_file DIR/acl\n']);
  return {
    endpoints: ONE_LISTENER.endpoints,
    conf: `${ONE_LISTENER.line}${SOURCE_LISTENER}allow_anonymous true\n${withFiles}plugin ${PLUGIN}\nplugin_opt_config_file DIR/dynamic.json\n`,
    files: {
      'dynamic.json': JSON.stringify(file, undefined, 2),
      passwords: passwordFile('source', 'stranger', ...words.usernames),
      acl: 'pattern deny a/#\npattern #\n',
    },
    subjects: subjectsOf(words),
    topics,
    filters: plainFilters,
    sharedFilters: ['a', 'ann'].flatMap((group) => plainFilters.map((filter) => `$share/${group}/${filter}`)),
  };
}
