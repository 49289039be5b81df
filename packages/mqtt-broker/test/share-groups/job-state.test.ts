import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { pause } from '@robustmq/stdx/pause';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { PermanentJobError, type WorkHandler, type WorkOptions } from '../../src/index.js';
import { PacketType } from '../../src/protocol/packets.js';
import { JobIds } from '../../src/share-groups/jobs/job-id.js';
import { CachedPageReader } from '../../src/storage/log/cached-page-reader.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { TestBroker } from '../../src/testing/index.js';

const warn = jest.fn();
let test: TestBroker;

beforeEach(async () => {
  warn.mockClear();
  test = await TestBroker.start({ logger: { warn }, limits: { lingerMs: 100 } });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await test.close();
});

async function publish(payloads: Iterable<string>, topicName = 'q/1'): Promise<void> {
  await Promise.all(Array.from(payloads, (payload) => test.broker.publish({ topicName, payload, qos: 1 })));
  await test.idle();
}

async function work(handler: WorkHandler, options?: WorkOptions, queue = 'q'): Promise<void> {
  await test.broker.work(queue, `${queue}/#`, handler, { closeTimeoutMs: 0, ...options });
  await test.idle();
}

/** Lets time pass in steps, because a retry takes a few event-loop iterations. */
async function passSeconds(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) await test.advance('1s');
}

const fail = (): Promise<never> => Promise.reject('failed');
const deadLetters = async (queue = 'q') => (await test.broker.queues.deadLetters(queue)).items;

/** Returns a function that lists the records written to the shard of the jobs from now on. */
function watchRecords() {
  const append = jest.spyOn(MemoryShardStorage.prototype, 'append');
  return () => append.mock.calls.flatMap(([shard, records]) => (shard.endsWith('/jobs') ? records : []));
}

describe.each(['restart', 'kill'] as const)('after %s()', (stop) => {
  it('a job keeps its id, its attempts and its due time', async () => {
    const startMs = test.clock.now();
    const runs: unknown[][] = [];
    const handler: WorkHandler = (_, { jobId, attempt }) =>
      runs.push([jobId, attempt, Math.round((test.clock.now() - startMs) / 10_000)]) && fail();
    await work(handler, { retryDelayMs: 10_000, deliveriesMax: 3 });
    await publish('a');
    for (let round = 0; round < 5; round++) {
      await passSeconds(7);
      await test[stop]();
      await work(handler);
    }
    const [{ id } = {}] = await deadLetters();
    await test.broker.queues.retry('q', 'all');
    await passSeconds(2);
    expect(runs).toEqual([
      [id, 1, 0],
      [id, 2, 1],
      [id, 3, 3],
      [id, 1, 4],
    ]);
  });

  it('a job keeps its attempts if it was first dispatched with another publish time than the stored one', async () => {
    const attempts: number[] = [];
    const handler: WorkHandler = (_, { attempt }) => attempts.push(attempt) && fail();
    await work(handler, { retryDelayMs: 2_000, deliveriesMax: 3 });
    const { of } = JobIds.prototype;
    const skewed = jest.spyOn(JobIds.prototype, 'of').mockImplementation(function (this: JobIds, _, position) {
      return of.call(this, { publishedAtMs: 1 }, position);
    });
    await publish('a');
    skewed.mockRestore();
    await passSeconds(4);
    await test[stop]();
    await work(handler);
    await passSeconds(10);
    expect(attempts).toEqual([1, 2, 3]);
  });

  it('the rejections of an MQTT worker still count, and it can get the id and the attempt', async () => {
    await test.broker.queues.add('q', { filter: 'q/#', deliveriesMax: 2, jobProperties: true });
    const forged = ['attempt', '9'] as const;
    await test.broker.publish({ topicName: 'q/1', payload: 'a', qos: 1, properties: { userProperties: [forged] } });
    const received: unknown[] = [];
    for (let attempt = 1; attempt <= 2; attempt++) {
      await test[stop]();
      const client = await test.connect();
      await client.subscribe('$share/q/q/#', { qos: 1 });
      await passSeconds(1);
      const { packetId, properties } = await client.receive('publish');
      received.push(properties?.userProperties);
      client.ack(PacketType.puback, packetId, 0x80);
      await test.idle();
    }
    const [{ id, attempts } = {}] = await deadLetters();
    expect(attempts).toBe(2);
    expect(received).toEqual(['1', '2'].map((attempt) => [forged, ['job-id', id], ['attempt', attempt]]));
  });

  it('a new job runs without a read of the waiting retries or the finished jobs', async () => {
    let done: string[] = [];
    const handler: WorkHandler = ({ payload }) => (String(payload) === 'x' ? fail() : done.push(String(payload)));
    await work(handler, { retryDelayMs: 60_000, concurrency: 100 });
    await publish('x.'.repeat(300));
    await passSeconds(8);
    await test[stop]();
    await test.idle();
    const read = jest.spyOn(CachedPageReader.prototype, 'read');
    done = [];
    await work(handler);
    await publish('n');
    expect(done).toEqual(['n']);
    expect(read.mock.calls.filter(([, { from }]) => from < 600)).toEqual([]);
    expect(await test.broker.admin.shareGroups.list()).toMatchObject([{ backlog: 300 }]);
  });
});

it.each([[['q/a']], [['q/a', 'q/#']]])(
  'a restart does not restore the retries that the filters %j have deleted',
  async (filters) => {
    await test.broker.queues.add('q', { filter: 'q/#', retryDelayMs: 60_000 });
    const client = await test.connect();
    await client.subscribe('$share/q/q/#', { qos: 1 });
    for (const topicName of ['q/a', 'q/b', 'q/a']) {
      await publish([topicName], topicName);
      client.ack(PacketType.puback, (await client.receive('publish')).packetId, 0x80);
    }
    client.disconnect();
    await passSeconds(2);
    for (const filter of filters) {
      const { shareGroups } = test.broker.admin;
      const changed = shareGroups.declare(
        { group: 'q', filter },
        { replacesFilter: shareGroups.declaration('q')?.filter },
      );
      await Promise.all([changed, passSeconds(2)]);
    }
    await test.restart();
    await Promise.all([test.broker.admin.shareGroups.delete('q'), passSeconds(2)]);
    const records = await new DeletionStore(test.meta).list();
    expect(records.map(({ messages, cause }) => `${messages}: ${cause}`).sort()).toEqual([
      '1: the filter of the queue was changed',
      '2: the queue was deleted',
    ]);
  },
);

it('writes nothing for jobs that succeed, and deletes the record of one that has failed', async () => {
  await work(({ payload }, { attempt }) => String(payload) === 'x' && attempt === 1 && fail());
  await publish('a');
  const written = watchRecords();
  await publish('bcd');
  expect(written()).toEqual([]);
  await publish('x');
  await passSeconds(25);
  expect(written().map(({ payload }) => payload.length > 0)).toEqual([true, true, false]);
});

it.each([
  ['restart', false],
  ['kill', true],
] as const)('records starts only in the first minute after a crash: %s()', async (stop, isRecorded) => {
  await work(() => {});
  await publish('a');
  await test[stop]();
  const written = watchRecords();
  const starts = () => written().filter(({ payload }) => String(payload).includes('started')).length;
  await work(() => {});
  await publish('b');
  const early = starts();
  await test.advance('61s');
  await publish('c');
  expect([early > 0, starts()]).toEqual([isRecorded, early]);
});

it('retries while the disk is full, and stores the attempts afterwards', async () => {
  const attempts: number[] = [];
  const handler: WorkHandler = (_, { attempt }) => attempts.push(attempt) && fail();
  await test.broker.queues.add('q', { filter: 'q/#', retryDelayMs: 5000 });
  await publish('a');
  test.failAppends('DISK_FULL');
  await work(handler);
  await passSeconds(6);
  expect(JSON.stringify(warn.mock.calls)).toContain('the attempts of jobs cannot be stored');
  test.failAppends(undefined);
  await passSeconds(3);
  await test.kill();
  await work(handler);
  await passSeconds(8);
  expect(attempts).toEqual([1, 2, 3]);
});

it.each(['round_robin', 'hash_topic'] as const)('lets a job pass 20 MiB of waiting jobs with %s', async (strategy) => {
  const done: string[] = [];
  await work(({ topicName }) => (topicName === 'q/down' ? fail() : done.push(topicName)), { strategy });
  await publish(Array(20).fill('x'.repeat(2 ** 20)), 'q/down');
  await publish('a', 'q/up');
  expect(done).toEqual(['q/up']);
});

it('alternates between due retries and new jobs', async () => {
  let started = '';
  await work(({ payload }, { attempt }) => {
    if (String(payload) === 'r' && attempt === 1) return fail();
    started += payload;
    return pause(test.clock, 2000);
  });
  await publish('rrrrrnnnnnn');
  await passSeconds(30);
  expect(started).toMatch(/^nn?(rn){4}rn?$/);
});

it.each([1, 2, 3])('keeps the order of each key through failures, restarts and new options (seed %i)', async (seed) => {
  const prng = createPrng(seed);
  const done = new Map<string, number[]>(['q/0', 'q/1', 'q/2'].map((topic) => [topic, []]));
  const handler: WorkHandler = ({ topicName, payload }, { attempt }) => {
    if (attempt < 3 && prng.between(0, 3) === 0) return fail();
    done.get(topicName)?.push(Number(payload));
    return prng.between(0, 9) === 0 && Promise.reject(new PermanentJobError('given up'));
  };
  await work(handler, { strategy: 'hash_topic', concurrency: 2 });
  for (let job = 0; job < 20; job++) {
    for (const topic of done.keys()) await publish([String(job)], topic);
    await test.advance(prng.between(0, 500));
    if (job === 17) await work(handler, { strategy: 'hash_client' });
    if (job % 5 !== 4) continue;
    await test.restart();
    await work(handler, { concurrency: 2, retryDelayMs: job < 9 ? 1000 : 900 });
  }
  await passSeconds(100);
  expect([...done.values()]).toEqual(Array(3).fill([...Array(20).keys()]));
});

describe('a job that ends the process', () => {
  /** Runs two queues, and restarts the broker whenever a job `!` has run for `crashMs`. Returns the finished jobs. */
  async function supervise(jobs: { q: string; r: string }, options: WorkOptions, crashMs: number): Promise<string> {
    const done = new Set<string>();
    for (const [queue, payloads] of Object.entries(jobs)) {
      await test.broker.queues.add(queue, { filter: `${queue}/#` });
      await publish(payloads, `${queue}/1`);
    }
    for (let start = 0; start < 15; start++) {
      let hasCrashed = false;
      const handler: WorkHandler = async ({ payload }) => {
        await pause(test.clock, String(payload) === '!' ? crashMs : 2 * crashMs);
        hasCrashed ||= String(payload) === '!';
        if (hasCrashed) await new Promise(() => {});
        done.add(String(payload));
      };
      for (const queue of ['r', 'q']) await work(handler, { ...options, retryDelayMs: 10 }, queue);
      for (let step = 0; step < 100 && !hasCrashed; step++) await test.advance(crashMs);
      if (!hasCrashed) return [...done].sort().join('');
      await test.kill();
    }
    throw new Error('the process still crashes');
  }

  it.each([
    ['one at a time', 'a!bcdefgh', { deliveriesMax: 2 }, 500],
    ['among others', 'abcde!fgh', { deliveriesMax: 1, concurrency: 16 }, 500],
    ['with a second one', 'ab!cde!fgh', { deliveriesMax: 1, concurrency: 16 }, 500],
    ['at the head of its key', 'ab!cdefgh', { deliveriesMax: 1, strategy: 'hash_topic' }, 500],
    ['after running for long [alone: hours pass]', 'abcde!fgh', { deliveriesMax: 1, concurrency: 16 }, 70_000],
  ] as const)('becomes the only dead letter: %s', async (_, q, options, crashMs) => {
    expect(await supervise({ q, r: 'xyz' }, options, crashMs)).toBe('abcdefghxyz');
    const letter = { attempts: options.deliveriesMax, reason: expect.stringContaining('process ended') };
    expect(await deadLetters()).toMatchObject(Array.from(q.matchAll(/!/g), () => letter));
    expect(await deadLetters('r')).toEqual([]);
  });
});
