// Calls the public methods with one argument or field missing, or replaced by a value of another type.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { inspect } from 'node:util';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { nullMetrics } from '@robustmq/stdx/metrics';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import fc from 'fast-check';
import { connectAsync } from 'mqtt';
import { BanStore } from '../../src/access/index.js';
import { AccessStore, type Broker, createBroker, hashPassword, MqttError } from '../../src/index.js';
import { memoryLink } from '../../src/testing/index.js';

/** A function with valid arguments, by name. `lenient` lists the names that convert or ignore other types. */
interface Call {
  readonly name: string;
  readonly run: (...values: never[]) => unknown;
  readonly valid: Record<string, unknown>;
  readonly lenient: readonly string[];
}

const OTHER_TYPES = [undefined, null, true, 17, 17n, 'text', Symbol('s'), () => {}, [{}], { job: 17 }];
const typeOf = (value: unknown): string => (Array.isArray(value) ? 'array' : typeof value);
/** Objects with methods are replaced as a whole. */
const isData = (value: unknown): value is object =>
  Array.isArray(value) ||
  (value?.constructor === Object && !Object.values(value).some((one) => typeof one === 'function'));

function method(target: object, name: string, valid: Call['valid'], lenient: readonly string[] = []): Call {
  return { name, valid, lenient, run: (...values) => Reflect.apply(Reflect.get(target, name), target, values) };
}

/** Yields each copy of `valid` that has one wrong value, at any depth. */
function* mutationsOf(valid: object): Generator<{ path: string[]; wrong: unknown; mutated: object }> {
  for (const [key, value] of Object.entries(valid)) {
    const path = Array.isArray(valid) ? [] : [key];
    const replaced = (other: unknown) => Object.assign(Array.isArray(valid) ? [] : {}, valid, { [key]: other });
    for (const wrong of OTHER_TYPES)
      if (wrong === 'text' && Array.isArray(valid) && isData(value))
        continue; // an entry may be written as a line
      else if (typeOf(wrong) !== typeOf(value) || (typeof value === 'object' && !isData(value)))
        yield { path, wrong, mutated: replaced(wrong) };
    if (isData(value))
      for (const inner of mutationsOf(value))
        yield { ...inner, path: [...path, ...inner.path], mutated: replaced(inner.mutated) };
  }
}

/** Runs a call, and releases what it returns. */
async function invoke({ run }: Call, values: object): Promise<void> {
  const result = await Reflect.apply(run, undefined, Object.values(values));
  if (typeof result === 'function') result();
  else if (result?.next) await result.next().finally(() => result.return());
  else await result?.close?.();
}

/** Tries all mutations in a seeded order. A missing value may be optional; any other must get an error that names it. */
async function faultsOf(calls: readonly Call[]): Promise<string[]> {
  for (const call of calls) await invoke(call, call.valid);
  const cases = calls.flatMap((call) => [...mutationsOf(call.valid)].map((mutation) => ({ call, ...mutation })));
  const [shuffled = []] = fc.sample(fc.shuffledSubarray(cases, { minLength: cases.length }), { seed: 1, numRuns: 1 });
  const faults: string[] = [];
  for (const { call, path, wrong, mutated } of shuffled) {
    const name = path.at(-1) ?? '';
    const isLenient = path.some((part) => call.lenient.includes(part));
    const isNamed = (message: string) => message.replaceAll(' ', '').toLowerCase().includes(name.toLowerCase());
    const fault = await invoke(call, mutated).then(
      () => (wrong === undefined || wrong === null || isLenient ? undefined : 'accepted'),
      (error: unknown) => (error instanceof MqttError && (isLenient || isNamed(error.message)) ? undefined : error),
    );
    if (fault !== undefined) faults.push(`${call.name} ${path.join('.')} = ${inspect(wrong)}: ${fault}`);
  }
  return faults.sort();
}

const STREAM = { name: 'log', topicFilter: 'log/#', retentionMs: 3_600_000, retentionBytes: 0, store: 'strict' };
const { signal } = new AbortController();

function callsOf(broker: Broker): Call[] {
  const client = { clientId: 'c', username: 'ann' };
  const rules = ['allow all #'];
  const pace = { durationMs: 0, serverReference: 'other:1883' };
  const properties = { contentType: 'text/plain' };
  const message = { topicName: 't', payload: 'p', qos: 0, retain: false, messageExpiryInterval: 9, properties };
  const web = { path: '/m', origins: ['https://a.example'], trustedProxies: ['::1'], exclusive: true };
  const reading = { from: 'earliest', until: 'now', include: 'all', signal };
  const consume = (topicFilter: string, options: object) => {
    const next = broker.consume(topicFilter, options).next();
    return Promise.race([next, new Promise((resolve) => setImmediate(resolve))]); // `latest` waits for a message
  };
  broker.subscribe('echo', (request) => broker.reply(request, request.payload));
  return [
    method(broker, 'publish', { message }, ['contentType']),
    method(broker, 'request', {
      message: { topicName: 'echo', payload: 'p' },
      options: { timeoutMs: 9000, replyTo: 'r' },
    }),
    method(broker, 'reply', { request: { properties: { responseTopic: 'r' } }, payload: 'p' }, ['properties']),
    method(broker, 'subscribe', { topicFilter: 't', listener: () => {}, from: 'this broker' }),
    method({ consume }, 'consume', { topicFilter: 'log/#', options: reading }),
    method({ consume }, 'consume', { topicFilter: 'log/#', options: { from: { position: 0 } } }),
    method(broker, 'checkAccess', { request: { ...client, action: 'publish', topic: 't' } }),
    method(broker, 'accept', { transport: memoryLink({ later: setImmediate }).transport }),
    method(broker, 'acceptStream', { stream: new PassThrough() }),
    method(broker, 'attachWebSocket', { server: createServer(), options: web }, ['origins']),
    method(broker, 'redirectClients', { choose: () => undefined }),
    method(broker, 'drain', { options: { ...pace, delayMs: 0 } }),
    method(broker, 'reconfigure', { changes: { rules, limits: { messagesPerSecond: 0 } } }),
    method(broker.streams, 'set', { streams: [STREAM] }),
    method(broker.admin, 'disconnectClient', { clientId: 'c', what: 'connection' }),
    method(broker.admin, 'rewindClient', { clientId: 'c', options: { from: '2h', stream: 'log', dryRun: true } }, [
      'from',
    ]),
  ];
}

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'wrong-arguments-'));
});
afterAll(() => rm(directory, { recursive: true }));

it('A broker names a wrong argument, keeps working, and reopens its data', async () => {
  const options = { directory, port: 0, logger: {}, engine: { streams: [STREAM] } };
  await using broker = await createBroker(options);
  await broker.publish({ topicName: 'log/1', payload: 'before', qos: 1 });
  expect(await faultsOf(callsOf(broker))).toEqual([]);
  await broker.serve();
  const client = await connectAsync(broker.addresses[0]?.url ?? '', { reconnectPeriod: 0 });
  await client.publishAsync('log/1', 'after', { qos: 1 });
  await client.endAsync();
  await broker.close();

  await using reopened = await createBroker(options);
  const payloads: string[] = [];
  for await (const { payload } of reopened.consume('log/#', { from: 'earliest', until: 'now' }))
    payloads.push(`${payload}`);
  expect(payloads).toEqual(['before', 'after']);
});

it('The stores of users, rules and bans name a wrong argument, and store only valid records', async () => {
  const meta = createMemoryMeta();
  const [access, bans] = [new AccessStore(meta), new BanStore(meta)];
  const rules = ['allow all #'];
  const ban = { kind: 'client', value: 'c', reason: 'noisy', untilMs: Date.now() + 3_600_000 };
  const create = {
    accessStore: (...values: unknown[]) => Reflect.construct(AccessStore, values),
    banStore: (...values: unknown[]) => Reflect.construct(BanStore, values),
  };
  const faults = await faultsOf([
    method(create, 'accessStore', { meta, tenant: 't' }),
    method(create, 'banStore', { meta, clock: systemClock, tenant: 't' }),
    method(access, 'setUser', { name: 'ann', password: 'secret', options: { scram: 'none', role: 'view' } }),
    method(access, 'setRole', { name: 'ann', role: 'view' }),
    method(access, 'roleOf', { name: 'ann' }),
    method(access, 'verifyPassword', { name: 'ann', password: 'secret' }),
    method(access, 'removeUser', { name: 'bob', options: { connections: 'keep' } }),
    method(access, 'checkRules', { name: 'all', rules }),
    method(access, 'setRules', { name: 'all', rules }),
    method(access, 'ruleWarnings', { configured: rules, change: { name: 'all', rules } }),
    method(access, 'removeRules', { name: 'other' }),
    method(bans, 'add', { ban }),
    method(bans, 'remove', { ban: { kind: 'user', value: 'bob' } }),
    method({ hashPassword }, 'hashPassword', { password: 'secret', salt: Buffer.alloc(16) }, ['salt']),
  ]);
  expect(faults).toEqual([]);
  expect(await access.users()).toMatchObject([{ name: 'ann', role: 'view' }]);
  expect(await access.verifyPassword('ann', 'secret')).toBe(true);
  expect(await access.rules()).toEqual([{ name: 'all', rules }]);
  expect(await bans.list()).toMatchObject([{ kind: 'client', value: 'c', reason: 'noisy' }]);
});

it('The functions that start a broker name a wrong option', async () => {
  const meta = createMemoryMeta();
  const storage = new MemoryShardStorage({ clock: systemClock });
  const create = (options: object) =>
    createBroker(options?.constructor === Object ? { logger: {}, ...options } : (options ?? { logger: {} }));
  await using service = createServer().listen(0, '127.0.0.1');
  await once(service, 'listening');
  const http = { url: `http://127.0.0.1:${(service.address() as AddressInfo).port}/`, timeoutMs: 100, cacheMs: 0 };
  const groups = [
    { port: 0, host: '127.0.0.1', signal, sysIntervalMs: 0, metrics: nullMetrics },
    { listeners: [{ kind: 'ws', port: 0, path: '/m', name: 'web', connectionsMax: 5, trustedProxies: ['::1'] }] },
    { auth: { anonymous: 'nowhere', http, acl: { rules: ['allow all #'], default: 'deny', http } } },
    { auth: { jwt: { jwksUrl: http.url, audience: 'mqtt', algorithms: ['RS256'], usernameClaim: 'sub' } } },
    { limits: { connectionsMax: 5 }, checks: { keep_alive: 'warn' }, flapping: { banMs: 1000 } },
    {
      engine: { tenant: 't', inflightMax: 5, watch: ['a/#'], storageRules: [{ storage: 'default', topicFilter: 'a' }] },
    },
    { rewrite: ['both a -> b'], autoSubscribe: [{ topicFilter: 'a', qos: 1, noLocal: true }] },
    { hooks: { authenticators: [() => 'unknown'], authorizer: { mayPublish: () => 'allow' } } },
    { storages: { other: storage }, sessions: meta },
  ];
  const faults = await faultsOf([
    ...groups.map((options) => method({ create }, 'create', { options }, ['tenant', 'jwksUrl'])),
  ]);
  expect(faults).toEqual([]);
});
