// Three processes embed one cluster with the built libraries. The tests run in order, on the same cluster.

import { type ChildProcess, fork, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { eventually } from '../src/eventually.js';
import { freePort, repositoryRoot } from '../src/server-process.js';

interface State {
  readonly ready: boolean;
  readonly brokers: number;
  readonly received: readonly string[];
  readonly consumed: readonly string[];
  readonly worked: readonly string[];
  readonly log: readonly string[];
}

type Instance = Awaited<ReturnType<typeof start>>;

const children: ChildProcess[] = [];
const peers: Record<number, string> = {};
const acknowledged: string[] = [];
let root: string;
let one: Instance;
let two: Instance;
let three: Instance;
let sequence = 0;

async function start(nodeId: number, changes: object = {}) {
  const options = {
    nodeId,
    peers,
    secret: 'a secret of the test',
    directory: join(root, `${nodeId}`),
    ...changes,
  };
  const child = fork(join(repositoryRoot, 'tests/e2e/embedded-instance.mjs'), [JSON.stringify(options)], {
    execArgv: [],
  });
  children.push(child.setMaxListeners(0));
  const exited = once(child, 'exit');
  const [{ tcp, ws, handlers }] = await Promise.race([once(child, 'message'), exited]);
  expect(handlers).toEqual([]);
  child.on('message', ({ id, result }: { id: number; result: unknown }) => child.emit(`result ${id}`, result));
  const call = async (method: string, argument?: object) => {
    const id = sequence++;
    child.send({ id, method, argument });
    return (await once(child, `result ${id}`))[0];
  };
  return { child, exited, tcp: String(tcp), ws: String(ws), call, state: (): Promise<State> => call('state') };
}

const serves = (instance: Instance, brokers: number) =>
  eventually(async () => expect(await instance.state()).toMatchObject({ ready: true, brokers }));

/** Publishes concurrently in-process, and resolves with the acknowledged payloads. */
async function publish(instance: Instance, topicName = 'orders/new'): Promise<string[]> {
  const payloads = Array.from({ length: 20 }, () => String(sequence++));
  const errors = await Promise.all(payloads.map((payload) => instance.call('publish', { topicName, payload, qos: 1 })));
  const stored = payloads.filter((_, i) => errors[i] === undefined);
  if (topicName === 'orders/new') acknowledged.push(...stored);
  return stored;
}

const publishAll = (instance: Instance) => eventually(async () => expect(await publish(instance)).toHaveLength(20));

async function subscribeOffline({ tcp }: Instance, clientId: string, topicFilter: string): Promise<void> {
  const client = await eventually(() => mqtt.connectAsync(tcp, { clientId, clean: false, reconnectPeriod: 0 }, false));
  await client.subscribeAsync(topicFilter, { qos: 1 });
  await client.endAsync();
}

async function expectQueued({ tcp }: Instance, clientId: string, payloads: readonly string[]): Promise<void> {
  const missing = new Set(payloads);
  const client = mqtt.connect(tcp, { clientId, clean: false, reconnectOnConnackError: true });
  client.on('message', (_topic, payload) => missing.delete(String(payload))).on('error', () => {});
  await eventually(async () => expect([...missing]).toEqual([])).finally(() => client.endAsync(true));
}

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'robustmq-embedded-'));
  for (const id of [1, 2, 3]) peers[id] = `127.0.0.1:${await freePort()}`;
  [one, two, three] = await Promise.all([start(1), start(2), start(3)]);
  for (const instance of [one, two, three]) await serves(instance, 3);
  await subscribeOffline(one, 'billing', 'orders/#');
});

afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  await rm(root, { recursive: true, force: true, maxRetries: 5 });
});

it('links its brokers over gRPC', () =>
  eventually(async () => expect((await one.call('metrics')).match(/^mqtt_cluster_grpc_link.* 1$/gm)).toHaveLength(2)));

it('loses no acknowledged message when an instance is killed, and the instance rejoins', async () => {
  const device = await mqtt.connectAsync(one.tcp, { reconnectPeriod: 0 });
  device.on('error', () => {});
  const send = (): void => {
    const payload = String(sequence++);
    device.publish('orders/new', payload, { qos: 1 }, (error) => {
      if (error) return;
      if (acknowledged.push(payload) === 200) one.child.kill('SIGKILL');
      send();
    });
  };
  for (let inFlight = 0; inFlight < 20; inFlight++) send();
  await one.exited;
  device.end(true);
  await publishAll(two);
  await expectQueued(three, 'billing', acknowledged);

  one = await start(1);
  await serves(one, 3);
}, 240_000);

it('loses none when an instance is paused, which rejoins with all that the application has set up', async () => {
  const before = acknowledged.length;
  expect(await three.call('reconfigure', { rules: ['deny publish denied/by-rule', 'allow all #'] })).toBeUndefined();
  await publishAll(three);
  expect(await three.call('work')).toBeUndefined();
  const inFlight = publish(three);
  three.child.kill('SIGSTOP');
  await serves(one, 2);
  await publishAll(one);
  const jobs = await publish(one, 'jobs');
  // The paused instance knows nothing of this subscriber, and handles these calls as soon as it resumes.
  await subscribeOffline(two, 'latecomer', 'alerts');
  const unaware = publish(three, 'alerts');
  three.child.kill('SIGCONT');
  await inFlight;
  await eventually(async () => expect((await three.state()).log).toContain('this node serves clients again'));
  await serves(three, 3);
  await publishAll(three);
  await expectQueued(three, 'billing', acknowledged.slice(before));
  await expectQueued(one, 'latecomer', await unaware);

  const browser = await mqtt.connectAsync(three.ws, { protocolVersion: 5, reconnectPeriod: 0 });
  for (const topic of ['denied/by-hook', 'denied/by-rule'])
    await expect(browser.publishAsync(topic, '', { qos: 1 })).rejects.toThrow('Not authorized');
  await browser.endAsync();
  await publishAll(two);
  await eventually(async () => {
    const { received, consumed, worked } = await three.state();
    expect(new Set(worked)).toEqual(new Set(jobs));
    expect(received).toEqual(expect.arrayContaining(acknowledged.slice(-20)));
    expect(consumed).toEqual(expect.arrayContaining(acknowledged));
    expect(consumed).toEqual([...new Set(consumed)]);
  });
}, 240_000);

it.each(['status', 'clients list'])('says what to use instead of `%s`', (command) => {
  const args = [...command.split(' '), '--data-path', join(root, '1')];
  const { stderr } = spawnSync(join(repositoryRoot, 'bin/robust-server'), args, { encoding: 'utf8' });
  expect(stderr).toMatch(/broker\.health\(\).*broker\.admin\.clients\(\)/s);
});

it('lets each process exit by itself after close(), even beside a paused peer or without a quorum', async () => {
  const close = async ({ child, exited }: Instance) => {
    child.disconnect();
    expect(await exited).toEqual([0, null]);
  };
  (await mqtt.connectAsync(three.ws, { reconnectPeriod: 0 })).on('error', () => {});
  await close(three);
  two.child.kill('SIGSTOP');
  await close(one);
  two.child.kill('SIGCONT');
  await close(two);
}, 90_000);

it('grows from one instance to three, which can then do without the first', async () => {
  const member = (id: number, changes: object) => start(id, { directory: join(root, `grown-${id}`), ...changes });
  const login = { username: 'meter', password: 'a password' };
  // The relaxed stream is removed when the cluster grows, but its shard must be replicated too.
  const engine = { streams: ['orders orders/#', 'debug store=relaxed debug/#'] };
  one = await member(1, { peers: { 1: peers[1] }, engine });
  expect(await publish(one, 'debug/1')).toHaveLength(20);
  await subscribeOffline(one, 'archive', 'jobs');
  await one.call('declare');
  await one.call('addUser', login);
  await one.call('publish', { topicName: 'state', payload: 'retained', qos: 1, retain: true });
  const jobs = await publish(one, 'jobs');
  expect(jobs).toHaveLength(20);

  one.child.disconnect();
  await one.exited;
  [one, two, three] = await Promise.all([member(1, {}), member(2, { join: true }), member(3, { join: true })]);
  await eventually(async () =>
    expect(await one.state()).toMatchObject({ problems: [], faultTolerance: { toleratedNodeFailures: 1 } }),
  );
  expect(await one.call('closeWhenSafe')).toBeUndefined();
  expect(await two.call('closeWhenSafe', { timeoutMs: 0 })).toEqual({ error: 'UNSAFE_TO_CLOSE' });
  expect(await two.state()).toMatchObject({ faultTolerance: { toleratedNodeFailures: 0 } });

  await expectQueued(two, 'archive', jobs);
  await three.call('work');
  await eventually(async () => expect((await three.state()).worked).toEqual(jobs));
  await expect(mqtt.connectAsync(three.tcp, { ...login, password: 'wrong', reconnectPeriod: 0 })).rejects.toThrow();
  const client = await mqtt.connectAsync(three.tcp, { ...login, reconnectPeriod: 0 });
  const retained = new Promise((resolve) =>
    client.subscribe('state').once('message', (_, payload) => resolve(payload)),
  );
  expect(String(await retained)).toBe('retained');
  await client.endAsync();

  const closed = two.call('closeWhenSafe');
  await member(1, {});
  expect(await closed).toBeUndefined();
}, 240_000);
