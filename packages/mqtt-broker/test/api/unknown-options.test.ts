import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { ManualClock } from '@robustmq/stdx/clock';
import { eventually } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { Aedes } from '../../src/aedes.js';
import { openClusterPort } from '../../src/api/aedes/cluster-option.js';
import { checkReplacedOptions, withAnonymousDefault } from '../../src/api/aedes/protective-options.js';
import { AccessStore, type ApplicationMessage, type Broker, createBroker } from '../../src/index.js';
import { TestBroker } from '../../src/testing/test-broker.js';

const stores = () => ({ storage: new MemoryShardStorage(), meta: createMemoryMeta({ clock: new ManualClock() }) });
const job = { topicName: 'jobs/1', payload: 'first', qos: 1 } as const;
const extra = Object({ dryrun: true });

it.each<[string, (broker: Broker) => unknown]>([
  ['publish()', (broker) => broker.publish({ ...job, ...extra })],
  ['consume()', (broker) => broker.consume('#', extra).next()],
  ['work()', (broker) => broker.work('q', '#', () => {}, extra)],
  ['drain()', (broker) => broker.drain(extra)],
  ['reconfigure()', (broker) => broker.reconfigure({ quotas: {}, ...extra })],
  ['limits', (broker) => broker.reconfigure({ rules: [], limits: extra })],
  ['checkAccess()', (broker) => broker.checkAccess({ clientId: 'a', action: 'publish', topic: 't', ...extra })],
  ['attachWebSocket()', (broker) => broker.attachWebSocket(Object({}), extra)],
  ['dismiss()', (broker) => broker.queues.dismiss('q', 'all', extra)],
  ['a selection', (broker) => broker.queues.dismiss('q', { topicFilter: '#', ...extra })],
  ['deadLetters()', (broker) => broker.queues.deadLetters('q', extra)],
  ['clients()', (broker) => broker.admin.clients(extra)],
  ['rewindClient()', (broker) => broker.admin.rewindClient('a', { from: 'earliest', ...extra })],
  ['list()', (broker) => broker.admin.shareGroups.list(extra)],
  ['declare()', (broker) => broker.admin.shareGroups.declare({ group: 'q', filter: '#' }, extra)],
  ['setUser()', () => new AccessStore(stores().meta).setUser('ann', 'secret', extra)],
  ['removeUser()', () => new AccessStore(stores().meta).removeUser('ann', extra)],
  ['TestBroker.start()', () => TestBroker.start(extra)],
  ['hooks.aedes', () => createBroker({ hooks: { aedes: extra } })],
])('%s refuses an unknown option', async (call, make) => {
  await using test = await TestBroker.start();
  await expect((async () => await make(test.broker))()).rejects.toThrow(`${call} has no option dryrun`);
});

class Engine {
  readonly shareGroups = [];
}

it.each<[string, () => Promise<unknown>]>([
  ['shareGroups: use queues', () => createBroker({ engine: Object({ shareGroups: [] }) })],
  ['shareGroups: use queues', () => createBroker({ engine: Object(new Engine()) })],
  ['atOnceMax: use concurrencyMax', () => createBroker(Object({ auth: { acl: { http: { atOnceMax: 1 } } } }))],
  ['leaseExpiresAtMs: for several brokers', () => createBroker(Object({ ...stores(), leaseExpiresAtMs: () => 0 }))],
  ['cluster: for several brokers', () => createBroker(Object({ ...stores(), cluster: { nodeId: 1 } }))],
  ['timestampSource: remove it', () => Aedes.createBroker(Object({ timestampSource: 'this machine' }))],
  ['aedesInstance', () => createBroker(Object({ aedesInstance: { attach() {} } }))],
  [
    'knowsNobody: use hasNoUsers',
    () => createBroker(Object({ hooks: { authenticators: [{ authenticate() {}, knowsNobody: true }] } })),
  ],
])('refuses the removed option %s', async (text, start) => {
  await expect(start()).rejects.toThrow(`has no option ${text}`);
});

it('reconfigure() names the replacement of shareGroups', async () => {
  await using test = await TestBroker.start();
  const changes = Object({ rules: [], limits: {}, shareGroups: [] });
  await expect(test.broker.reconfigure(changes)).rejects.toThrow('shareGroups: use queues');
});

it('accepts undefined values, and the own fields of class instances', async () => {
  class Audit {
    readonly database = 'audit';
    onConnected(): void {}
  }
  class Job {
    readonly topicName = 'jobs/1';
    readonly payload = 'first';
    readonly qos = 1;
    readonly priority = 5;
  }
  await using broker = await createBroker({ logger: {}, hooks: new Audit(), ...Object({ acl: undefined }) });
  await broker.publish(new Job());
  await broker.publish({ ...job, ...Object({ delay: undefined }) });
});

it.each<[string, (group: object) => object]>([
  ['authoriser', (hooks) => ({ hooks })],
  ['passwordfile', (auth) => ({ auth })],
  ['rule', (acl) => ({ auth: { acl } })],
  ['clientCertificates', (tls) => ({ listeners: [{ kind: 'tls', port: 0, tls }] })],
])('refuses the misspelled protection %s in a class instance', async (name, optionsWith) => {
  class Settings {}
  const started = createBroker(optionsWith(Object.assign(new Settings(), { [name]: {} })));
  await expect(started).rejects.toThrow(`has no option ${name}: did you mean`);
});

it('logs a refused publish() as an error', async () => {
  const error = jest.fn();
  await using test = await TestBroker.start({ logger: { ...nullLogger, error } });
  void test.broker.publish({ ...job, ...extra });
  expect(JSON.stringify(error.mock.calls)).toContain('publish() has no option dryrun');
});

it('republishes any message that it has delivered or returned', async () => {
  const handed = new Map<string, ApplicationMessage>();
  const keep = (source: string) => (message: ApplicationMessage) => void handed.set(source, message);
  await using test = await TestBroker.start({
    engine: { streams: ['jobs jobs/#'] },
    hooks: {
      onConnect: (_, { will }) => will && keep('will')(will),
      onPublish: keep('onPublish'),
      onDeliver: keep('onDeliver'),
    },
  });
  const { broker } = test;
  broker.subscribe('jobs/#', keep('subscribe'));
  const fail = (message: ApplicationMessage) => {
    keep('work')(message);
    throw new Error('failed');
  };
  await broker.work('q', 'jobs/#', fail, { deliveriesMax: 1 });
  const will = { topicName: 'gone', payload: Buffer.from('will'), qos: 1, retain: false } as const;
  const client = await test.connect({ will: { ...will, properties: { willDelayInterval: 5 } } });
  await client.subscribe('jobs/#', { properties: { subscriptionIdentifiers: [7] } });
  client.publish({ ...job, qos: 0, properties: { topicAlias: 1 } });
  keep('TestClient')(await client.receive('publish'));
  await broker.publish(job);
  for await (const message of broker.consume('jobs/#', { from: 'earliest', until: 'now' })) keep('consume')(message);
  await eventually(async () => {
    await test.advance(1000);
    for (const letter of (await broker.queues.deadLetters('q')).items) keep('deadLetters')(letter);
    expect(handed.has('deadLetters')).toBe(true);
  });
  const refused: string[] = [];
  for (const [source, message] of [...handed])
    for (const given of [message, { ...message, topicName: 'copy', payload: source }])
      await broker.publish(given).catch((error) => refused.push(`${source}: ${error.message}`));
  expect([handed.size, refused]).toEqual([8, []]);
});

it.each([
  ...['hooks', 'acl', 'users', 'tls', 'authorizer', 'dataDirectory', 'persistence', 'mq'],
  ...['hook', 'acls', 'data_directory', 'directry', 'authenticat', 'authorisePublish', 'Auth', 'soleUntilMs'],
])('Aedes refuses %s', async (name) => {
  const started = Aedes.createBroker({ logger: {}, [name]: {} });
  await expect(started).rejects.toMatchObject({ code: 'INVALID_OPTION', message: expect.stringContaining(name) });
});

it('Aedes ignores a setting that states no protection because it is false', async () => {
  const aedes = await Aedes.createBroker({ logger: {}, ...Object({ tls: false }) });
  await new Promise((resolve) => aedes.close(() => resolve(undefined)));
});

it('checkAccess() accepts the fields of a client that a hook has received', async () => {
  const request = { clientId: '', username: undefined, action: 'publish', topic: 'a' } as const;
  const spread = { ...request };
  await using test = await TestBroker.start({ hooks: { onConnected: (client) => void Object.assign(spread, client) } });
  await test.connect();
  expect(spread.clientId).not.toBe('');
  expect(await test.broker.checkAccess(spread)).toEqual(await test.broker.checkAccess(request));
});

it('Aedes accepts persistence and mq only beside their replacements', () => {
  checkReplacedOptions({ persistence: {}, directory: 'data', mq: {}, cluster: {} });
  const inMemory = { persistence: {}, directory: 'data', storage: new MemoryShardStorage() };
  expect(() => checkReplacedOptions(inMemory)).toThrow('a restart would lose all messages');
});

it('Aedes admits remote anonymous clients only where there is no login', () => {
  const anonymous = (options: object) => {
    const { auth, listeners = [] } = { ...options, ...withAnonymousDefault(options) };
    return [auth?.anonymous, ...listeners.map((one) => one.auth?.anonymous)];
  };
  expect(anonymous({ auth: { acl: { rules: [] }, users: undefined } })).toEqual(['everywhere']);
  for (const login of ['users', 'passwordFile', 'certificate', 'psk', 'jwt', 'http'])
    expect(anonymous({ auth: { [login]: {} } })).toEqual([undefined]);
  expect(anonymous({ auth: { users: {}, anonymous: 'everywhere' } })).toEqual(['everywhere']);
  expect(anonymous({ listeners: [{ auth: { passwordFile: 'users' } }, {}] })).toEqual([
    'everywhere',
    'nowhere',
    undefined,
  ]);
});

it.each([{ address: '0.0.0.0:0' }, { address: '0.0.0.0:0', secret: '' }, { address: '127.0.0.1:0', bind: '0.0.0.0' }])(
  'The aedes cluster %j needs a secret',
  async (cluster) => {
    const starting = Aedes.createBroker({ ...stores(), cluster: { nodeId: 1, ...cluster } });
    await expect(starting).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      message: expect.stringMatching(/^cluster.secret is missing/),
    });
  },
);

it.each([{ address: '127.0.0.1:0' }, { address: 'localhost:0' }, { address: 'proxy:0', bind: '127.0.0.1' }])(
  'The aedes cluster %j on loopback needs no secret',
  async (cluster) => {
    await using port = (await openClusterPort({ nodeId: 1, ...cluster }, () => {})).network;
    expect(port.port).toBeGreaterThan(0);
  },
);
