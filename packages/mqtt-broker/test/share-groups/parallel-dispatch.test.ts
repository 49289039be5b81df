// A declared queue whose shards are dispatched by several brokers.

import { afterEach, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { nullLogger } from '@robustmq/stdx/logger';
import { WorkerHost } from '../../src/api/workers/worker-host.js';
import { WorkerSet } from '../../src/api/workers/worker-set.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import type { QueueDeclaration } from '../../src/sessions/routing/share-group-policy.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import type { Received, ScriptedClient } from '../support/scripted-client.js';

const QUEUE = { group: 'q', filter: 't/#', parallelDispatch: true, jobProperties: true, retryDelayMs: 5000 };
const DEVICES = [...'abcdefghijkl'];

let cluster: Cluster;
let lives: Life[];

afterEach(() => cluster.close());

async function passSeconds(seconds: number): Promise<void> {
  for (let step = 0; step < 4 * seconds; step++) await cluster.pass(250);
}

const declare = (options: Partial<QueueDeclaration>) =>
  cluster.during(at(lives, 0).engine.admin.shareGroups.declare({ ...QUEUE, ...options }));

/** Returns a worker on the last broker, which acknowledges only when told. */
async function start(options: Partial<QueueDeclaration> = {}, publisherShards = 3): Promise<ScriptedClient> {
  cluster = new Cluster({ publisherShards });
  lives = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
  await declare(options);
  const worker = await cluster.connect(at(lives, 2), { clientId: 'worker', acks: 'manual' });
  worker.subscribe('$share/q/t/#');
  await passSeconds(1);
  return worker;
}

async function publish(life = at(lives, 2)): Promise<void> {
  for (const clientId of DEVICES) (await cluster.connect(life, { clientId })).publish(`t/${clientId}`, clientId);
  await passSeconds(1);
}

/** Answers and returns the jobs that have arrived. */
async function answer(worker: ScriptedClient, reason: ReasonCode = ReasonCode.success): Promise<Received[]> {
  const jobs = worker.received.splice(0);
  for (const { packetId } of jobs) worker.link.onPuback(packetId, reason);
  await passSeconds(1);
  return jobs;
}

const describe = (jobs: readonly Received[], name: string) =>
  jobs
    .map(({ payload, properties }) => payload + properties?.userProperties?.find(([key]) => key === name)?.[1])
    .sort();
const attempts = (attempt: number) => DEVICES.map((device) => device + attempt);
const statusOn = async ({ engine }: Life) => at(await cluster.during(engine.admin.shareGroups.list()), 0);

/** Counts the brokers that have dispatched acknowledged jobs. */
async function dispatchers(worker: ScriptedClient): Promise<number> {
  const sample = () => Promise.all(lives.map(statusOn));
  await sample();
  await passSeconds(5);
  await sample();
  await publish();
  for (let handled = 0; handled < DEVICES.length; ) handled += (await answer(worker)).length;
  return (await sample()).filter(({ ackRate }) => ackRate > 0).length;
}

it.each([
  [3, {}, 3],
  [1, {}, 1],
  [1, { parallelDispatch: false }, 3],
  [1, { strategy: 'hash_client' }, 3],
  [1, { strategy: 'sticky' }, 3],
] as const)('has %i dispatchers with the options %j and %i shards', async (count, options, shards) => {
  expect(await dispatchers(await start(options, shards))).toBe(count);
});

it('retries a failed job after its delay, with its id and attempt, and then keeps its dead letter', async () => {
  const worker = await start({ deliveriesMax: 2 });
  await publish();
  expect((await statusOn(at(lives, 0))).jobs).toMatchObject({ running: 12, waiting: 0 });
  const first = await answer(worker, ReasonCode.unspecifiedError);
  expect((await statusOn(at(lives, 0))).jobs).toMatchObject({ running: 0, retrying: 12, waiting: 0 });
  await passSeconds(2);
  expect(worker.received).toEqual([]);
  await passSeconds(3);
  const second = await answer(worker, ReasonCode.unspecifiedError);
  expect([describe(first, 'attempt'), describe(second, 'attempt')]).toEqual([attempts(1), attempts(2)]);
  expect(describe(second, 'job-id')).toEqual(describe(first, 'job-id'));
  expect(await statusOn(at(lives, 0))).toMatchObject({ backlog: 0, deadLetters: 12 });
});

it('keeps its shards delegated while retries wait', async () => {
  const worker = await start({ retryDelayMs: 3_600_000 });
  await publish();
  await answer(worker, ReasonCode.unspecifiedError);
  expect(await dispatchers(worker)).toBe(3);
});

it.each([
  ['kill', 0],
  ['stop', 0],
  ['kill', 1],
  ['stop', 1],
] as const)('keeps the attempts through a %s of broker %i, and repeats no retry', async (how, index) => {
  const worker = await start();
  await publish();
  await answer(worker, ReasonCode.unspecifiedError);
  await cluster[how](at(lives, index));
  await passSeconds(25);
  expect(describe(await answer(worker), 'attempt')).toEqual(attempts(2));
  await passSeconds(10);
  expect(worker.received).toEqual([]);
});

it('goes back to one dispatcher for the workers of work(), once the running jobs have ended', async () => {
  const worker = await start();
  await publish();
  const { admin, workerRegistry } = at(lives, 1).engine;
  const host = new WorkerHost(admin.shareGroups, workerRegistry);
  const set = new WorkerSet({ clock: cluster.clock, logger: nullLogger, withHost: (act) => act(host) });
  const handled: string[] = [];
  await cluster.during(set.start('q', 't/#', ({ payload }) => void handled.push(String(payload)), {}));
  await passSeconds(3);
  await answer(worker);
  await cluster.during(worker.disconnect());
  await publish();
  expect(handled.sort()).toEqual(DEVICES);
  await cluster.during(Promise.resolve(set.close()));
});

it('advises the option for a busy queue with one dispatcher', async () => {
  const worker = await start({ parallelDispatch: false, inflightMax: 1000 });
  const { shareGroups } = at(lives, 0).engine.admin;
  await statusOn(at(lives, 0));
  expect(shareGroups.dispatcherAdvice()).toBeUndefined();
  Object.assign(worker.options, { acks: 'auto' });
  const device = await cluster.connect(at(lives, 0), { clientId: 'device' });
  for (let round = 0; round < 100; round++) {
    for (let n = 0; n < 80; n++) device.publish('t/a', 'job');
    await cluster.pass(50);
  }
  expect(shareGroups.dispatcherAdvice()).toContain('queues add q --parallel-dispatch on');
  await declare({});
  expect(shareGroups.dispatcherAdvice()).toBeUndefined();
});

it('a job that a delegate gives up keeps its id as a dead letter, and when that is retried', async () => {
  const worker = await start({ deliveriesMax: 1 });
  await publish();
  const failed = describe(await answer(worker, ReasonCode.unspecifiedError), 'job-id');
  await passSeconds(6);
  await cluster.during(at(lives, 0).engine.admin.shareGroups.resend('$share/q/t/#'));
  await passSeconds(2);
  expect([failed.length, describe(await answer(worker), 'job-id')]).toEqual([DEVICES.length, failed]);
});
