// Compares the permissions after an import with those in a real Mosquitto, for seeded random ACL files and dynamic
// security configurations. IMPORT_SEEDS sets the number of seeds, and MOSQUITTO_DYNSEC the path of the plugin.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { userInfo } from 'node:os';
import { describe, expect, it } from '@jest/globals';
import { type MemoryLink, TestBroker, TestClient } from '@robustmq/mqtt-broker/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { brokerOptions } from '../src/start/broker-role.js';
import { APP, HASH_FIELDS, ImportFixture, PASSWORD, passwordFile } from './import-fixture.js';

const env = { PATH: `${process.env['PATH']}:/usr/sbin` };
const version = /version (\d+\.\d+)/.exec(String(spawnSync('mosquitto', ['-h'], { env }).stdout))?.[1];
if (version === undefined) process.stderr.write('skipped: mosquitto is not installed (apt-get install mosquitto)\n');
const IS_2_1 = Number(version) >= 2.1;
const PLUGIN =
  process.env['MOSQUITTO_DYNSEC'] ??
  ['.', ...readdirSync('/usr/lib')].map((one) => `/usr/lib/${one}/mosquitto_dynamic_security.so`).find(existsSync);
const SEEDS = Array.from({ length: Number(process.env['IMPORT_SEEDS'] ?? 12) }, (_, index) => index + 1);

interface Subject {
  readonly username: string | undefined;
  readonly clientId: string;
}

interface Scenario {
  readonly conf: string;
  readonly files: Readonly<Record<string, string>>;
  readonly subjects: readonly Subject[];
  readonly topics: readonly string[];
  readonly filters: readonly string[];
  readonly sharedFilters: readonly string[];
}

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
/** Publishes on every topic. */
const SOURCE: Subject = { username: 'source', clientId: 'source' };

function vocabularyOf(seed: number, prng: Prng): Vocabulary {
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

function aclScenario(prng: Prng, words: Vocabulary): Scenario {
  const access = (): string => prng.pick(['read', 'write', 'readwrite', 'readwrite', 'deny']);
  const placeholders = words.isPlain ? ['%c', '%u'] : ['%c', '%u', 'x-%u'];
  const pattern = (): string => {
    const line = `pattern ${access()} ${randomFilter(prng, [...words.levels, ...placeholders])}`;
    return words.isPlain && line.includes('deny') ? line.replaceAll('%u', '%c') : line;
  };
  const entries = (): string[] =>
    some(prng, 5, () => (prng.chance(0.25) ? pattern() : `topic ${access()} ${randomFilter(prng, words.levels)}`));
  const lines = [...entries(), ...some(prng, 6, () => [`user ${prng.pick(words.usernames)}`, ...entries()]).flat()];
  return {
    conf: `allow_anonymous true\npassword_file DIR/passwords\nacl_file DIR/acl\n${IS_2_1 ? 'global_max_clients -1\n' : ''}`,
    files: {
      passwords: passwordFile('source', ...words.usernames),
      acl: [...lines, 'user source', 'topic #', 'topic $app/#', ''].join(prng.pick(['\n', '\r\n'])),
    },
    subjects: subjectsOf(words),
    topics: topicsOf(words),
    filters: ['#', '$app/#', '+/+', 'a/#'],
    sharedFilters: ['$share/a/#', '$share/a/a'],
  };
}

function dynamicScenario(prng: Prng, words: Vocabulary): Scenario {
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
    conf: `allow_anonymous true\n${withFiles}plugin ${PLUGIN}\nplugin_opt_config_file DIR/dynamic.json\n`,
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

interface Server {
  open(): TestClient;
  /** Resolves when the client has received everything that the server has to send. */
  settle(client: TestClient): Promise<unknown>;
}

/** Returns what each client can do: `connects`, `publishes TOPIC`, `receives TOPIC` and `joins FILTER`. */
async function observe(server: Server, { subjects, topics, filters, sharedFilters }: Scenario): Promise<string[]> {
  const login = async ({ username, clientId }: Subject): Promise<TestClient | undefined> => {
    const client = server.open();
    const { reasonCode } = await client.connect({ clientId, ...(username && { username, password: PASSWORD }) });
    return reasonCode === 0 ? client : undefined;
  };
  const publish = async (client: TestClient, names: readonly string[]): Promise<string[]> => {
    const accepted: string[] = [];
    for (const topicName of names) {
      client.publish({ topicName, qos: 1 });
      if ((await client.receive('puback')).reasonCode < 0x80) accepted.push(topicName);
    }
    return accepted;
  };
  const source = await login(SOURCE);
  const facts = new Set<string>();
  for (const subject of subjects) {
    const client = await login(subject);
    if (client === undefined || source === undefined) continue;
    const name = subject.username ?? 'anonymous';
    facts.add(`${name} connects`);
    for (const topic of await publish(client, topics)) facts.add(`${name} publishes ${topic}`);
    await client.subscribe(filters);
    await publish(source, topics);
    await server.settle(client);
    for (const packet of client.take())
      if (packet.type === 'publish') facts.add(`${name} receives ${packet.topicName}`);
    const { reasonCodes } = await client.subscribe(sharedFilters);
    for (const [i, code] of reasonCodes.entries()) if (code < 0x80) facts.add(`${name} joins ${sharedFilters[i]}`);
    client.link.cut();
  }
  return [...facts];
}

async function inMosquitto(fixture: ImportFixture, scenario: Scenario): Promise<string[]> {
  fixture.write('own.conf', `user ${userInfo().username}\nlistener 0 DIR/socket\n${scenario.conf}`);
  const mosquitto = spawn('mosquitto', ['-c', fixture.path('own.conf')], { env, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(mosquitto, 'close');
  let log = '';
  mosquitto.stderr.on('data', (chunk) => {
    log += chunk;
  });
  try {
    while (!(await isListening(fixture.path('socket')))) if (mosquitto.exitCode !== null) throw new Error(log);
    return await observe({ open: () => socketClient(fixture.path('socket')), settle: untilPingResponse }, scenario);
  } finally {
    mosquitto.kill('SIGKILL');
    await closed;
  }
}

function isListening(path: string): Promise<boolean> {
  const socket = connect(path, () => socket.destroy()).on('error', () => {});
  return new Promise((resolve) => socket.on('close', (hadError) => resolve(!hadError)));
}

function socketClient(path: string): TestClient {
  const socket = connect(path).on('error', () => {}); // TestClient reports the close that follows
  const link: Pick<MemoryLink, 'send' | 'onBytes' | 'cut' | 'closed'> = {
    send: (bytes) => socket.write(bytes),
    onBytes: (listener) => socket.on('data', listener),
    cut: () => socket.destroy(),
    closed: new Promise((resolve) => socket.on('close', () => resolve())),
  };
  return new TestClient(link as MemoryLink, 5); // it uses no other members
}

async function untilPingResponse(client: TestClient): Promise<void> {
  client.ping();
  while (client.isOpen && !client.pending.some(({ type }) => type === 'pingresp'))
    await new Promise((resolve) => setImmediate(resolve));
}

async function afterImport(fixture: ImportFixture, scenario: Scenario): Promise<string[]> {
  const loaded = await fixture.import({ mosquittoVersion: version });
  const { auth = {} } = brokerOptions({ app: APP, config: loaded.config, loaded, log: nullLogger });
  await using broker = await TestBroker.start({ auth });
  return await observe({ open: () => broker.open(), settle: () => broker.idle() }, scenario);
}

(version === undefined ? describe.skip : describe).each([
  { kind: 'an ACL file', generate: aclScenario },
  { kind: 'dynamic security', generate: dynamicScenario },
])('$kind', ({ generate }) => {
  it.each(SEEDS)(
    'grants nothing that Mosquitto denies, and with plain names everything that it allows (seed %i)',
    async (seed) => {
      const prng = createPrng(seed);
      const words = vocabularyOf(seed, prng);
      const scenario = generate(prng, words);
      using fixture = new ImportFixture({ ...scenario.files, 'mosquitto.conf': `listener 1883\n${scenario.conf}` });
      const [after, before] = [await afterImport(fixture, scenario), await inMosquitto(fixture, scenario)];
      expect(before).toContain('anonymous connects');
      expect(after.filter((fact) => !before.includes(fact))).toEqual([]);
      // A client can publish only its own bridge state, and no rule covers all $ topics as the plugin's defaults do.
      const exception = generate === aclScenario ? '$SYS' : '$';
      const isExpected = (fact: string): boolean =>
        words.isPlain && !fact.includes(exception) && !fact.includes(' joins ');
      expect(before.filter((fact) => isExpected(fact) && !after.includes(fact))).toEqual([]);
    },
    60_000,
  );
});

(version === undefined ? it.skip : it)(
  'lets a user join only the share groups that dynamic security allows',
  async () => {
    const acls = ['jobs/#', '$share/workers/jobs/#'].map((topic) => ({
      acltype: 'subscribePattern',
      topic,
      allow: true,
    }));
    const file = {
      defaultACLAccess: { publishClientReceive: true },
      clients: ['ann', 'bob', 'source'].map((username) => ({
        username,
        ...HASH_FIELDS,
        roles: [{ rolename: username }],
      })),
      roles: [
        { rolename: 'ann', acls },
        { rolename: 'bob', acls: acls.slice(0, 1) },
      ],
    };
    const scenario: Scenario = {
      conf: `plugin ${PLUGIN}\nplugin_opt_config_file DIR/dynamic.json\n`,
      files: { 'dynamic.json': JSON.stringify(file) },
      subjects: ['ann', 'bob'].map((username) => ({ username, clientId: username })),
      topics: [],
      filters: ['jobs/#'],
      sharedFilters: ['$share/workers/jobs/1', '$share/others/jobs/1', '$queue/jobs/1'],
    };
    using fixture = new ImportFixture({ ...scenario.files, 'mosquitto.conf': `listener 1883\n${scenario.conf}` });
    const expected = ['ann connects', 'ann joins $share/workers/jobs/1', 'bob connects'];
    expect([await afterImport(fixture, scenario), await inMosquitto(fixture, scenario)]).toEqual([expected, expected]);
  },
);
