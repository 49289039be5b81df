// Runs the same clients against a real Mosquitto and against the imported server, for seeded configurations. The import
// may allow more only after the operator's decision, and its report must explain everything that it allows less.
// IMPORT_SEEDS sets the number of seeds, and MOSQUITTO_DYNSEC the path of the dynamic security plugin.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { userInfo } from 'node:os';
import { createInterface } from 'node:readline';
import { connect as connectTls } from 'node:tls';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { type MemoryLink, TestBroker, TestClient } from '@robustmq/mqtt-broker/testing';
import type { LoadedConfig } from '@robustmq/node-runtime';
import { brokerOptions } from '@robustmq/roles/testing';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { createPrng } from '@robustmq/stdx/prng';
import { APP, HASH_FIELDS, ImportFixture, PASSWORD, selfSignedCertificate } from './import-fixture.js';
import {
  aclScenario,
  dynamicScenario,
  type Endpoint,
  HOST,
  listenerScenario,
  MOSQUITTO_ENV,
  ONE_LISTENER,
  PLUGIN,
  type Scenario,
  SOURCE_LISTENER,
  type Subject,
  VERSION,
  vocabularyOf,
} from './import-scenarios.js';

if (VERSION === undefined) process.stderr.write('skipped: mosquitto is not installed (apt-get install mosquitto)\n');
const SEEDS = Array.from({ length: Number(process.env['IMPORT_SEEDS'] ?? 10) }, (_, index) => index + 1);

/** Serves as the CA, and as the certificate of the server and of the user `ann`. */
let pem: ReturnType<typeof selfSignedCertificate>;
beforeAll(() => {
  pem = selfSignedCertificate('ann');
});

/** Something that a client can do. */
interface Fact extends Subject {
  readonly port: number;
  readonly does:
    | 'connects'
    | 'sets a will'
    | 'uses QoS 2'
    | 'retains'
    | 'publishes'
    | 'subscribes'
    | 'receives'
    | 'joins';
  readonly topic: string;
}

function clientOn(socket: Socket): TestClient {
  socket.on('error', () => {}); // TestClient reports the close that follows
  const link: Pick<MemoryLink, 'send' | 'onBytes' | 'cut' | 'closed'> = {
    send: (bytes) => socket.write(bytes),
    onBytes: (listener) => socket.on('data', listener),
    cut: () => socket.destroy(),
    closed: new Promise((resolve) => socket.on('close', () => resolve())),
  };
  return new TestClient(link as MemoryLink, 5); // it uses no other members
}

async function login({ port, isTls }: Endpoint, subject: Subject, willTopic?: string) {
  const { username, clientId, password = PASSWORD, hasCertificate } = subject;
  const identity = hasCertificate ? { cert: pem['cert.pem'], key: pem['key.pem'] } : {};
  const socket = isTls ? connectTls({ host: HOST, port, rejectUnauthorized: false, ...identity }) : connect(port, HOST);
  const client = clientOn(socket.setNoDelay());
  const will = willTopic && {
    topicName: willTopic,
    payload: Buffer.alloc(0),
    qos: 0 as const,
    retain: false,
    properties: undefined,
  };
  const connack = await client
    .connect({ clientId, ...(username !== undefined && { username, password }), ...(will && { will }) })
    .catch(() => undefined);
  if (connack?.reasonCode === 0) return { client, properties: connack.properties };
  client.link.cut();
  return undefined;
}

/** Returns the topics that the broker accepts. */
async function publish(client: TestClient, topics: readonly string[]): Promise<string[]> {
  const byPacketId = new Map(topics.map((topicName) => [client.publish({ topicName, qos: 1 }), topicName]));
  for (const _ of topics) {
    const { packetId, reasonCode } = await client.receive('puback');
    if (reasonCode >= 0x80) byPacketId.delete(packetId);
  }
  return [...byPacketId.values()];
}

async function subscribe(client: TestClient, filters: readonly string[]): Promise<string[]> {
  const { reasonCodes } = await client.subscribe(filters);
  return filters.filter((_, index) => (reasonCodes[index] ?? 0x80) < 0x80);
}

/** Returns the topics of the messages that the broker has sent so far. */
async function received(client: TestClient): Promise<string[]> {
  client.ping();
  while (client.isOpen && !client.pending.some(({ type }) => type === 'pingresp'))
    await new Promise((resolve) => setImmediate(resolve));
  return [...new Set(client.take().flatMap((packet) => (packet.type === 'publish' ? packet.topicName : [])))];
}

/** `inject` publishes a message on each topic, regardless of the rules. */
async function observe(scenario: Scenario, inject: (topics: readonly string[]) => Promise<unknown>): Promise<Fact[]> {
  const { endpoints, subjects, topics, filters, sharedFilters } = scenario;
  const facts: Fact[] = [];
  for (const endpoint of endpoints)
    for (const subject of subjects.filter(({ hasCertificate }) => endpoint.isTls || !hasCertificate)) {
      const add = (does: Fact['does'], all: readonly string[] = ['']) =>
        facts.push(...all.map((topic) => ({ ...subject, port: endpoint.port, does, topic })));
      const { client, properties } = (await login(endpoint, subject)) ?? {};
      if (client === undefined) continue;
      add('connects');
      if (properties?.maximumQoS === undefined) add('uses QoS 2');
      if (properties?.retainAvailable !== 0) add('retains');
      add('publishes', await publish(client, topics));
      add('subscribes', await subscribe(client, filters));
      await inject(topics.filter((topic) => /^(?:[^$]|\$app)/.test(topic)));
      add('receives', await received(client));
      add('joins', await subscribe(client, sharedFilters));
      client.link.cut();
      const withWill = await login(endpoint, subject, 'a');
      if (withWill === undefined) continue;
      add('sets a will');
      withWill.client.disconnect();
      await withWill.client.closed;
    }
  return facts;
}

async function inMosquitto(fixture: ImportFixture, scenario: Scenario): Promise<Fact[]> {
  const args = ['-c', fixture.path('mosquitto.conf')];
  const mosquitto = spawn('mosquitto', args, { env: MOSQUITTO_ENV, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(mosquitto, 'close');
  const log: string[] = [];
  try {
    await new Promise((resolve, reject) => {
      createInterface({ input: mosquitto.stderr }).on('line', (line) =>
        / running$/.test(line) ? resolve(0) : log.push(line),
      );
      void closed.then(() => reject(new Error(log.join('\n'))));
    });
    const source = clientOn(connect(fixture.path('socket')));
    expect(await source.connect({ clientId: 'source', username: 'source', password: PASSWORD })).toMatchObject({
      reasonCode: 0,
    });
    return await observe(scenario, async (topics) => expect(await publish(source, topics)).toEqual(topics));
  } finally {
    mosquitto.kill('SIGKILL');
    await closed;
  }
}

async function afterImport(loaded: LoadedConfig, scenario: Scenario): Promise<Fact[]> {
  const { auth = {}, listeners = [] } = brokerOptions({ app: APP, config: loaded.config, loaded });
  await using server = await TestBroker.start({ auth, listeners });
  return await observe(scenario, async (topics) => {
    for (const topicName of topics) await server.broker.publish({ topicName, payload: '', qos: 0 });
    await server.idle();
  });
}

/** Imports without flags. If the import stops, repeats it with the flags that its error names. */
async function importWithDecisions(
  fixture: ImportFixture,
): Promise<{ loaded: LoadedConfig; accept: readonly string[] }> {
  try {
    return { loaded: await fixture.import(), accept: [] };
  } catch (error) {
    const message = errorMessage(error);
    const accept = Array.from(message.matchAll(/--accept (\w+)/g), ([, option = '']) => option);
    const mosquittoVersion = message.includes('--mosquitto-version') ? VERSION : undefined;
    return { loaded: await fixture.import({ accept, mosquittoVersion }), accept };
  }
}

async function compare(scenario: Scenario) {
  const conf = `user ${userInfo().username}\nset_tcp_nodelay true\nmax_inflight_messages 0\n${scenario.conf}`;
  using fixture = new ImportFixture({ ...scenario.files, ...pem, 'mosquitto.conf': conf });
  const { loaded, accept } = await importWithDecisions(fixture);
  const [before, after] = [await inMosquitto(fixture, scenario), await afterImport(loaded, scenario)];
  const only = (facts: readonly Fact[], others: readonly Fact[]): Fact[] => {
    const known = new Set(others.map((fact) => JSON.stringify(fact)));
    const missing = facts.filter((fact) => !known.has(JSON.stringify(fact)));
    // A refused connection implies all other differences of that client.
    const clientOf = (fact: Fact): string => JSON.stringify({ ...fact, does: '', topic: '' });
    const refused = new Set(missing.filter(({ does }) => does === 'connects').map(clientOf));
    return missing.filter((fact) => fact.does === 'connects' || !refused.has(clientOf(fact)));
  };
  return { before, gained: only(after, before), lost: only(before, after), report: fixture.output, accept };
}

const isAboutTopics = ({ does }: Fact): boolean => ['publishes', 'receives', 'joins'].includes(does);

/** Returns the options, one of which the operator must have accepted for a client to gain this. */
function decisionsFor(fact: Fact): string[] {
  return [
    fact.does === 'uses QoS 2' && 'max_qos',
    fact.does === 'retains' && 'retain_available',
    fact.does === 'connects' && fact.clientId === '' && 'allow_zero_length_clientid',
    isAboutTopics(fact) && Boolean(fact.username) && 'acl_file',
  ].filter((option) => option !== false);
}

/** Returns the remarks for a gain that gives no access which the same credentials lacked in Mosquitto. */
function remarksForGain(fact: Fact): string[] {
  return [
    fact.does === 'subscribes' && 'accept any filter for readable topics',
    isAboutTopics(fact) && fact.clientId.includes('+') && 'also applies to a client whose id contains + or #',
  ].filter((remark) => remark !== false);
}

/** Returns the remarks, one of which the report must have for a client to lose this. */
function remarksForLoss(fact: Fact, isPlain: boolean): string[] {
  const { port, does, topic, username, clientId, hasCertificate } = fact;
  const closed = `listener ${port} stays closed`;
  if (does === 'connects')
    return [closed, `user ${username}: `, ...(hasCertificate && username ? ['must match the TLS identity'] : [])];
  if (does === 'sets a will') return ['may not publish to its will topic'];
  if (does === 'subscribes') return ['a subscription that matches no readable topic'];
  if (does === 'joins') return ['a shared subscription'];
  const remarks = [
    `listener ${port} has no access rules`,
    topic.startsWith('$SYS') && !topic.includes(`/${clientId}/`) && 'only its own state',
    topic.startsWith('$') && `on listener ${port}, a topic that starts with $`,
    topic.startsWith('$') && 'do not allow every topic that starts with $',
    Boolean(username) && 'without a password file',
  ];
  const ofOddNames = [
    !username && 'for an anonymous client, this line denies',
    [username ?? '', clientId].some((name) => /^\$|[/+#]/.test(name)) && '%c and %u allow nothing',
    'an access rule cannot express',
    does === 'receives' && 'denies its topics under every filter',
    does === 'receives' && 'the same placeholder at that level',
    does === 'receives' && 'allowwildcardsubs is false',
    'only the rules of dynamic security apply',
  ];
  return [...remarks, ...(isPlain ? [] : ofOddNames)].filter((remark) => remark !== false);
}

(VERSION === undefined ? describe.skip : describe).each([
  { kind: 'an ACL file', generate: aclScenario },
  { kind: 'dynamic security', generate: dynamicScenario },
  { kind: 'several listeners', generate: listenerScenario },
])('$kind', ({ generate }) => {
  it.each(SEEDS)(
    'allows more only by decision, and less only with a remark (seed %i)',
    async (seed) => {
      const prng = createPrng(seed);
      const words = vocabularyOf(seed, prng);
      const { before, gained, lost, report, accept } = await compare(generate(prng, words));
      const isPlain = words.isPlain || generate === listenerScenario;
      const isReported = (remarks: readonly string[]): boolean => remarks.some((remark) => report.includes(remark));
      const isAccepted = (fact: Fact): boolean => decisionsFor(fact).some((option) => accept.includes(option));
      if (generate !== listenerScenario) expect(before).toContainEqual(expect.objectContaining({ does: 'connects' }));
      expect(gained.filter((fact) => !isAccepted(fact) && !isReported(remarksForGain(fact)))).toEqual([]);
      expect(lost.filter((fact) => !isReported(remarksForLoss(fact, isPlain)))).toEqual([]);
    },
    60_000,
  );
});

(VERSION === undefined ? it.skip : it)(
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
      endpoints: ONE_LISTENER.endpoints,
      conf: `${ONE_LISTENER.line}${SOURCE_LISTENER}plugin ${PLUGIN}\nplugin_opt_config_file DIR/dynamic.json\n`,
      files: { 'dynamic.json': JSON.stringify(file) },
      subjects: ['ann', 'bob'].map((username) => ({ username, clientId: username })),
      topics: [],
      filters: ['jobs/#'],
      sharedFilters: ['$share/workers/jobs/1', '$share/others/jobs/1', '$queue/jobs/1'],
    };
    const { before, gained, lost } = await compare(scenario);
    expect(before.filter(({ does }) => does === 'joins')).toMatchObject([
      { username: 'ann', topic: '$share/workers/jobs/1' },
    ]);
    expect([...gained, ...lost].filter(isAboutTopics)).toEqual([]);
  },
);
