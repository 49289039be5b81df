import { EventEmitter, once } from 'node:events';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { type RunningBroker, startBroker } from '@robustmq/mqtt-broker/internal';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger as logger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { RejoiningBroker } from './rejoining-broker.js';

let clock: ManualClock;
let closed: AbortController;
let stopped: AbortController;
let instance: RunningBroker;
let broker: RejoiningBroker;
let open: () => Promise<RunningBroker>;

async function join(): Promise<void> {
  [instance, stopped] = [await open(), new AbortController()];
  broker.prepare(instance);
  broker.onServing(instance, stopped.signal);
}

async function evict(): Promise<void> {
  stopped.abort();
  await instance.close();
}

const message = (payload: string) => ({ topicName: 't', payload, qos: 1 }) as const;

beforeEach(async () => {
  clock = new ManualClock({ wallTimeMs: Date.now() });
  closed = new AbortController();
  const [storage, meta] = [new MemoryShardStorage({ clock }), createMemoryMeta({ clock })];
  broker = new RejoiningBroker({ engine: { streams: ['all t'] } }, { clock, logger, closed: closed.signal });
  open = () => startBroker(broker.options, { storage, meta, logger });
  await join();
});

afterEach(evict);

it('publishes the waiting messages in order, to the subscriptions that are left', async () => {
  const seen: string[] = [];
  const subscribe = (name: string) => broker.subscribe('t', ({ payload }) => seen.push(name + payload));
  subscribe('early');
  const unsubscribe = subscribe('removed');
  await evict();
  unsubscribe();
  subscribe('late');
  await Promise.all([broker.publish(message('1')), broker.publish(message('2')), join()]);
  expect(seen).toEqual(['early1', 'late1', 'early2', 'late2']);
});

it('publishes what a waiting message contained at the call', async () => {
  const seen: unknown[] = [];
  broker.subscribe('t', ({ payload, properties }) => seen.push([`${payload}`, `${properties?.correlationData}`]));
  await evict();
  const [payload, correlationData] = [Buffer.from('payload'), Buffer.from('request')];
  const published = broker.publish({ topicName: 't', payload, properties: { correlationData } });
  for (const reused of [payload, correlationData]) reused.fill('x');
  await Promise.all([published, join()]);
  expect(seen).toEqual([['payload', 'request']]);
});

it('rejects a publish in flight at the eviction', async () => {
  jest.spyOn(instance, 'publish').mockReturnValue(new Promise(() => {}));
  const published = broker.publish(message('1'));
  await evict();
  await expect(published).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

it('ends a request at the eviction, refuses requests and replies until the rejoin, and then serves them', async () => {
  const seen: string[] = [];
  broker.subscribe('t', (request) => {
    seen.push(`${request.payload}`);
    if (`${request.payload}` !== 'unanswered') void broker.reply(request, `${request.payload} done`);
  });
  const unanswered = broker.request(message('unanswered')).catch((error: unknown) => error);
  expect(`${(await broker.request(message('before'))).payload}`).toBe('before done');
  await evict();
  expect(await unanswered).toMatchObject({ code: 'OUTCOME_UNKNOWN', next: 'unknown' });
  await expect(broker.request(message('during'))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await expect(broker.reply({ properties: { responseTopic: 't' } }, 'during')).rejects.toMatchObject({
    code: 'UNAVAILABLE',
  });
  await join();
  expect(`${(await broker.request(message('after'))).payload}`).toBe('after done');
  expect(seen).toEqual(['unanswered', 'before', 'after']);
});

it('bounds the number of waiting calls and their time', async () => {
  await evict();
  const [first] = Array.from({ length: 10_000 }, () => broker.publish(message('1')));
  await expect(broker.publish(message('2'))).rejects.toMatchObject({ code: 'OVERLOADED' });
  await clock.advanceAndSettle(30_000);
  await expect(first).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

it('resumes a consumer that had no message yet, with those that a peer stored meanwhile', async () => {
  const next = broker.consume('t').next();
  await evict();
  const peer = await open();
  await peer.publish(message('missed'));
  await peer.close();
  await join();
  expect(await next).toMatchObject({ value: { payload: Buffer.from('missed') } });
});

it('ends the waits of a rejoin on an abort or on close', async () => {
  await evict();
  const abort = new AbortController();
  const aborted = broker.consume('t', { signal: abort.signal }).next();
  const [next, published] = [broker.consume('t').next(), broker.publish(message('1'))];
  abort.abort('enough');
  await expect(aborted).rejects.toBe('enough');
  closed.abort();
  expect(await next).toMatchObject({ done: true });
  await expect(published).rejects.toMatchObject({ code: 'CLOSED' });
});

it('ends a consumer whose read never finishes', async () => {
  jest.spyOn(instance, 'consume').mockImplementation(async function* () {
    yield await new Promise<never>(() => {});
  });
  const next = broker.consume('t').next();
  closed.abort();
  await evict();
  expect(await next).toMatchObject({ done: true });
});

it('aborts the handlers of a worker at an eviction, and continues with their messages after the rejoin', async () => {
  const jobs = new EventEmitter();
  await broker.workers.start('q', 't', ({ payload }, { signal }) => {
    jobs.emit('job', String(payload), signal);
    return once(jobs, 'finish');
  });
  const [[, signal]] = await Promise.all([once(jobs, 'job'), broker.publish(message('1'))]);
  await evict();
  expect(signal.aborted).toBe(true);
  const [[payload]] = await Promise.all([once(jobs, 'job'), join()]);
  expect(payload).toBe('1');
  jobs.emit('finish');
  await broker.workers.close();
});
