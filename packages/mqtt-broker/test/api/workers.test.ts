import { AsyncLocalStorage } from 'node:async_hooks';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { pause } from '@robustmq/stdx/pause';
import type { Client } from '../../src/client/index.js';
import { PermanentJobError, type WorkContext, type WorkHandler, type WorkOptions } from '../../src/index.js';
import { TestBroker } from '../../src/testing/index.js';
import { connectTo, settled } from '../support/remote-client.js';

const warn = jest.fn();
let test: TestBroker;
let kind: 'embedded' | 'remote';
const clients: Client[] = [];

beforeEach(async () => {
  warn.mockClear();
  kind = 'embedded';
  test = await TestBroker.start({ logger: { warn } });
});
afterEach(async () => {
  await closeClients();
  await test.close();
});

const closeClients = () => settled(test, Promise.all(clients.splice(0).map((client) => client.close())));

async function publish(payloads: Iterable<string>, topicName = 'orders/1', qos: 0 | 1 | 2 = 1): Promise<void> {
  for (const payload of payloads) await test.broker.publish({ topicName, payload, qos });
  await test.idle();
}

/** For a remote worker, the queue is first declared as an embedded one would declare it. */
async function work(handler: WorkHandler, options?: WorkOptions) {
  if (kind === 'embedded') return await test.broker.work('billing', 'orders/#', handler, options);
  const { concurrency = 1, closeTimeoutMs, ...rest } = options ?? {};
  const queue = Object({ group: 'billing', filter: 'orders/#', ...rest });
  await test.running.workerHost.declare({ queue, resets: [], concurrency });
  const client = await connectTo(() => test, { logger: { warn } });
  clients.push(client);
  const worker = await client.work('billing', 'orders/#', handler, { concurrency, closeTimeoutMs });
  await test.idle();
  return worker;
}

/** Starts a worker whose handlers run until the test finishes them. */
async function manualWorker(options?: WorkOptions) {
  const jobs: (WorkContext & { payload: string; resolve: () => void })[] = [];
  const worker = await work(
    ({ payload }, context) =>
      new Promise<void>((resolve) => jobs.push({ ...context, payload: String(payload), resolve })),
    options,
  );
  await test.idle();
  const finish = (index: number) => {
    at(jobs, index).resolve();
    return test.idle();
  };
  return { worker, jobs, finish, started: () => jobs.map(({ payload }) => payload).join('') };
}

/** A remote worker's packets need event-loop iterations between two timers. */
async function advanceInSteps(seconds: number): Promise<void> {
  for (let i = 0; i < seconds; i++) await test.advance('1s');
}

async function deadLetters() {
  const letters = [];
  for await (const { payload, properties } of test.broker.consume('$refused/#', { from: 'earliest', until: 'now' }))
    letters.push({ payload: String(payload), ...Object.fromEntries(properties?.userProperties ?? []) });
  return letters;
}

describe.each(['embedded', 'remote'] as const)('a worker that is %s', (chosen) => {
  beforeEach(() => {
    kind = chosen;
  });

  it.each([0, 1, 2] as const)('runs at most `concurrency` handlers at QoS %i', async (qos) => {
    const { jobs, finish } = await manualWorker({ concurrency: 20 });
    await publish('x'.repeat(25), 'orders/1', qos);
    expect(jobs).toHaveLength(20);
    await finish(7);
    expect(jobs).toHaveLength(21);
  });

  it('continues beside a slow handler', async () => {
    let handled = 0;
    await work(() => ++handled === 1 && new Promise(() => {}), { concurrency: 2 });
    await publish('x'.repeat(2000));
    expect(handled).toBe(2000);
  });

  it('keeps the messages without a worker and through a crash, and repeats none after a restart', async () => {
    await (await work(() => {})).close();
    await publish('abc');
    await test.kill();
    const first = await manualWorker({ concurrency: 3 });
    expect(first.started()).toBe('abc');
    await first.finish(0);
    await closeClients();
    await test.restart();
    expect((await manualWorker({ concurrency: 3 })).started()).toBe('bc');
  });

  it('retries with backoff by default, and stores the last error in the dead letter', async () => {
    const startMs = test.clock.now();
    const attempts: number[][] = [];
    await work(({ payload }, { attempt }) => {
      attempts.push([attempt, test.clock.now() - startMs]);
      payload.fill(0);
      throw new Error(`declined\n${attempt}`);
    });
    await publish('a');
    await advanceInSteps(180);
    expect(attempts.slice(0, 3)).toEqual([
      [1, 0],
      [2, 1000],
      [3, 3000],
    ]);
    expect(attempts).toHaveLength(10);
    expect(await deadLetters()).toMatchObject([
      { payload: 'a', attempts: '10', reason: expect.stringMatching(/declined 10$/) },
    ]);
  });

  it.each([undefined, '', Object.create(null)])('counts a rejection with %p as a failure', async (thrown) => {
    await work(() => Promise.reject(thrown), { deliveriesMax: 1 });
    await publish('a');
    expect(await deadLetters()).toHaveLength(1);
  });

  it('keeps the order of a topic through a retry, while other topics continue', async () => {
    let done = '';
    const handler: WorkHandler = async ({ payload }, { attempt }) => {
      await pause(test.clock, 10);
      if (String(payload) === 'a' && attempt === 1) throw new Error('not yet');
      done += payload;
    };
    await work(handler, { strategy: 'hash_topic', concurrency: 8 });
    await publish('abc');
    await publish('xy', 'orders/2');
    await advanceInSteps(5);
    expect(done).toBe('xyabc');
  });

  it('waits for running handlers on close(), and returns the rest without counting an attempt', async () => {
    const first = await manualWorker({ concurrency: 2, deliveriesMax: 1 });
    await publish('abc');
    const closed = first.worker.close({ timeoutMs: 60_000 });
    await test.advance('59s');
    await first.finish(0);
    expect(first.started()).toBe('ab');
    await Promise.all([closed, test.advance('1s')]);
    expect(first.jobs.map(({ signal }) => signal.aborted)).toEqual([false, true]);
    await first.finish(1);
    const { jobs } = await manualWorker({ concurrency: 3 });
    expect(jobs).toMatchObject([
      { payload: 'b', attempt: 1 },
      { payload: 'c', attempt: 1 },
    ]);
  });

  it('gives no running job to another worker while it closes', async () => {
    const first = await manualWorker({ strategy: 'hash_topic' });
    await publish('ab');
    const second = await manualWorker();
    const closed = first.worker.close();
    await test.advance('9s');
    expect(second.started()).toBe('');
    await Promise.all([closed, first.finish(0)]);
    expect(second.started()).toBe('b');
  });

  it('aborts a stuck handler after the timeout, and continues', async () => {
    const { jobs, started } = await manualWorker({ ackTimeoutMs: 1000, deliveriesMax: 2 });
    await publish('a');
    await test.advance('1m');
    expect(jobs.map(({ attempt, signal }) => [attempt, signal.aborted])).toEqual([
      [1, true],
      [2, true],
    ]);
    expect(await deadLetters()).toHaveLength(1);
    await publish('b');
    expect(started()).toBe('aab');
  });

  it.each([
    ['is deleted', undefined, 'ac'],
    ['has another filter', 'orders/+', 'aabc'],
  ])('leaves while its queue %s', async (_, filter, expected) => {
    const { shareGroups } = test.broker.admin;
    const { jobs, started } = await manualWorker({ concurrency: 5 });
    await publish('a');
    if (filter === undefined) await shareGroups.delete('billing');
    else await shareGroups.declare({ group: 'billing', filter }, { replacesFilter: 'orders/#' });
    await test.advance('5s');
    await publish('b');
    expect([started(), at(jobs, 0).signal.aborted]).toEqual(['a', true]);
    expect(JSON.stringify(warn.mock.calls)).toContain('queue billing');
    at(jobs, 0).resolve();
    await shareGroups.declare('billing filter=orders/# retry_delay=1s', { replacesFilter: filter });
    await publish('c');
    await test.advance('5s');
    expect(started()).toBe(expected);
  });

  it('aborts only the job that times out, counted from its own start', async () => {
    const { jobs, finish } = await manualWorker({ concurrency: 2, ackTimeoutMs: 1000, deliveriesMax: 1 });
    await publish('a');
    await test.advance('600ms');
    await publish('bc');
    await test.advance('600ms');
    expect(jobs.map(({ signal }) => signal.aborted)).toEqual([true, false, false]);
    for (const index of [0, 1, 2]) await finish(index);
    await test.advance('5s');
    expect(await deadLetters()).toMatchObject([
      { payload: 'a', reason: expect.stringContaining('ack_timeout of 1000') },
    ]);
  });

  it('retries a failure after a declaration has removed the retries', async () => {
    const attempts: number[] = [];
    await work((_, { attempt }) => attempts.push(attempt) < 3 && Promise.reject(new Error('not yet')));
    await test.broker.admin.shareGroups.declare({ group: 'billing', filter: 'orders/#' });
    await publish('a');
    await test.advance('1m');
    expect(attempts).toEqual([1, 2, 3]);
  });

  it.each([{ deliveriesMax: 5 }, {}])('does not retry a permanent failure in a queue with %j', async (options) => {
    await work(() => Promise.reject(new PermanentJobError('no such customer')));
    await test.broker.admin.shareGroups.declare({ group: 'billing', filter: 'orders/#', ...options });
    await publish('a');
    const { items } = await test.broker.queues.deadLetters('billing');
    expect(items).toMatchObject([{ attempts: 1, reason: expect.stringMatching(/no such customer$/) }]);
  });

  it('runs each handler in the asynchronous context of work()', async () => {
    const storage = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const handler = (): void => {
      seen.push(storage.getStore());
      storage.enterWith('job');
    };
    await storage.run('startup', () => work(handler));
    await storage.run('request', () => publish('ab'));
    expect(seen).toEqual(['startup', 'startup']);
  });

  it('frees the slot of a handler that throws synchronously', async () => {
    const handled: unknown[] = [];
    await test.broker.queues.add('billing', { filter: 'orders/#', retryDelayMs: 600_000 });
    await publish(`${'<'.repeat(50)}1`);
    await work(({ payload }) => handled.push(JSON.parse(String(payload))));
    await test.advance(100);
    expect(handled).toEqual([1]);
  });

  it('keeps the class and the cause of an error, and logs its stack', async () => {
    class MailError extends Error {}
    const err = new MailError('not sent', { cause: new RangeError('no such port') });
    await work(() => Promise.reject(err), { deliveriesMax: 2 });
    await publish('x');
    const reason = 'the handler failed: MailError: not sent; caused by RangeError: no such port';
    expect((await test.running.queues.retrying('billing', { limit: 1 })).items).toMatchObject([{ attempt: 2, reason }]);
    await test.advance('5s');
    expect(await deadLetters()).toMatchObject([{ reason }]);
    expect(warn).toHaveBeenCalledWith('a handler failed', expect.objectContaining({ err }));
  });
});

it('shares the queue with an MQTT worker, and is exempt from access rules', async () => {
  const { started, finish } = await manualWorker();
  await publish('ab');
  const client = await test.connect();
  await client.subscribe('$share/billing/orders/#', { qos: 1 });
  expect(String((await client.receive('publish')).payload)).toBe('b');
  client.disconnect();
  await test.broker.reconfigure({ rules: ['deny all #'], limits: {} });
  await finish(0);
  await test.advance('5s');
  expect(started()).toBe('ab');
});

it('lets a handler finish and publish while the broker closes', async () => {
  await work(() =>
    pause(test.clock, 1000).then(() => test.broker.publish({ topicName: 'orders/1', payload: 'b', qos: 1 })),
  );
  await publish('a');
  void test.broker.close();
  await test.advance('1s');
  await test.restart();
  expect((await manualWorker({ concurrency: 2 })).started()).toBe('b');
});

it('warns of a mistaken filter, and of an entry that misses its queue', async () => {
  await test.broker.work('email-jobs', 'mail/*', () => {});
  await test.broker.reconfigure({ rules: [], limits: {}, queues: { email_jobs: { consumers: ['ann'] } } });
  for (const text of ['which has no special meaning', 'do not apply to the queue email-jobs'])
    expect(warn).toHaveBeenCalledWith(expect.stringContaining(text));
});

it('keeps the options that it does not name, and refuses mistakes', async () => {
  const { broker } = test;
  await work(() => {}, { deliveriesMax: 3 });
  await expect(work(() => {}, Object({ max_deliveries: 2 }))).rejects.toThrow('did you mean deliveriesMax?');
  await work(() => {}, { retryDelayMs: 50 });
  expect(broker.admin.shareGroups.declaration('billing')).toMatchObject({ deliveriesMax: 3, retryDelayMs: 50 });
  await broker.reconfigure({
    rules: [],
    limits: {},
    queues: {
      plain: { filter: 'a', deliveriesMax: null, retryDelayMs: null },
      full: { filter: 'a', retryDelayMs: 1000, deliveriesMax: null },
    },
  });
  await broker.work('full', 'a', () => {}, { concurrency: 100 });
  for (const [code, ...args] of [
    ['INVALID_ARGUMENT', 'q', 'a'],
    ['INVALID_ARGUMENT', 'q', 'a', () => {}, { concurrency: 0 }],
    ['INVALID_OPTION', 'q/r', 'a', () => {}],
    ['INVALID_OPTION', 'q', 'a/#/b', () => {}],
    ['INVALID_OPTION', 'q', 'a', () => {}, { retryDelayMs: '1s' }],
    ['QUEUE_CONFLICT', 'billing', 'other/#', () => {}],
    ['QUEUE_CONFLICT', 'plain', 'a', () => {}],
  ])
    await expect(Reflect.apply(broker.work, broker, args)).rejects.toMatchObject({ code });
  await test.close();
  await expect(work(() => {})).rejects.toMatchObject({ code: 'ENGINE_CLOSED' });
});

it.each([
  ['retry_delay=5s', [5000, undefined]],
  ['max_inflight=4', [1000, 10]],
])('applies its defaults only to a queue without a retry delay: %s', async (option, expected) => {
  const { shareGroups } = test.broker.admin;
  await shareGroups.declare(`billing filter=orders/# ${option}`);
  await work(() => {});
  const queue = shareGroups.declaration('billing');
  expect([queue?.retryDelayMs, queue?.deliveriesMax]).toEqual(expected);
});

it('resets an option that is null', async () => {
  await work(() => {}, { ackTimeoutMs: 500, deliveriesMax: 2, retryDelayMs: 50, strategy: 'random', inflightMax: 3 });
  await work(() => {}, { ackTimeoutMs: null, deliveriesMax: null, strategy: null, inflightMax: null });
  const expected = { group: 'billing', filter: 'orders/#', deliveriesMax: 10, retryDelayMs: 50 };
  expect(test.broker.admin.shareGroups.declaration('billing')).toEqual(expected);
});

it('counts the QoS 0 messages that it cannot keep, and says why', async () => {
  const { worker } = await manualWorker();
  await publish('ab', 'orders/1', 0);
  await worker.close({ timeoutMs: 0 });
  await publish('c', 'orders/1', 0);
  expect(JSON.stringify(warn.mock.calls)).toContain('published at QoS 0');
  expect(await test.broker.admin.shareGroups.list()).toMatchObject([
    { warnings: [expect.stringContaining('dropped 3')] },
  ]);
});

it.each(['closeTimeoutMs', 'a pending close()'])(
  'gives handlers the time of %s when the broker closes',
  async (way) => {
    const { worker, jobs } = await manualWorker(way === 'closeTimeoutMs' ? { closeTimeoutMs: 60_000 } : {});
    await publish('a');
    if (way !== 'closeTimeoutMs') void worker.close({ timeoutMs: 60_000 });
    void test.broker.close();
    await test.advance('59s');
    expect(at(jobs, 0).signal.aborted).toBe(false);
    await test.advance('1s');
    expect(at(jobs, 0).signal.aborted).toBe(true);
  },
);

it('runs more jobs at once than the send window of a client', async () => {
  const { jobs } = await manualWorker({ concurrency: 1100 });
  await publish('x'.repeat(1101));
  expect(jobs).toHaveLength(1100);
});

it('names max_inflight if it is below the concurrency of a worker', async () => {
  const warnings = async () => (await test.broker.queues.get('billing'))?.warnings;
  await manualWorker({ concurrency: 3, inflightMax: 3 });
  expect(await warnings()).toEqual([]);
  await test.broker.queues.add('billing', { inflightMax: 2 });
  expect(await warnings()).toEqual([expect.stringContaining('because its max_inflight is 2')]);
});

it('runs large jobs up to the memory budget, and then names it', async () => {
  await test.close();
  test = await TestBroker.start({ logger: { warn }, engine: { queuedBytesMax: 1000, queuedNodeBytesMax: 1_000_000 } });
  const { jobs, finish } = await manualWorker({ concurrency: 8 });
  await publish(Array(8).fill('x'.repeat(50_000)));
  expect(jobs).toHaveLength(5);
  const text = expect.stringContaining('queuedNodeBytesMax');
  expect((await test.broker.queues.get('billing'))?.warnings).toEqual([text]);
  expect(warn).toHaveBeenCalledWith(text, expect.anything());
  await finish(0);
  expect(jobs).toHaveLength(6);
});
