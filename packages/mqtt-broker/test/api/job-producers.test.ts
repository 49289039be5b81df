// What a producer of jobs can rely on: keys, resends, truthful errors, and a warning if nothing takes a job.

import type { Duplex } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import { StorageError } from '@robustmq/storage-adapter';
import { connectOver } from '../../src/api/client/connect.js';
import type { ApplicationMessage, Client, WorkContext } from '../../src/client/index.js';
import { MqttError } from '../../src/protocol/errors.js';
import { TestBroker } from '../../src/testing/index.js';
import { settled } from '../support/remote-client.js';
import { TroubledStorage } from '../support/troubled-storage.js';

const warn = jest.fn<(text: unknown, fields?: unknown) => void>();
let test: TestBroker;
let storage: TroubledStorage;
let client: Client;
let streams: Duplex[];
let isReachable: boolean;
let login: 'allow' | 'deny';

beforeEach(async () => {
  [streams, isReachable, login, storage] = [[], true, 'allow', new TroubledStorage()];
  test = await TestBroker.start({
    storage,
    logger: { warn },
    engine: { receiveMaximum: 2 },
    hooks: { onConnect: () => login },
  });
  await test.broker.queues.add('billing', { filter: 'orders/#', deliveriesMax: 2, retryDelayMs: 10 });
  const dial = async () => {
    if (!isReachable) throw new Error('unreachable');
    const stream = test.openStream();
    streams.push(stream);
    return stream;
  };
  client = await connectOver({ clock: test.clock, dial }, { url: 'mqtt://a', logger: { warn } });
  warn.mockClear();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await settled(test, client.close());
  await test.close();
});

const job = (key?: string, topicName = 'orders/1'): ApplicationMessage => ({
  topicName,
  payload: 'job',
  qos: 1,
  idempotencyKey: key,
});
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'stored',
    ({ code, next }) => `${code} ${next}`,
  );
const warned = () =>
  warn.mock.calls.filter(([text]) => String(text).includes('no queue or')).map(([, fields]) => Object(fields).topic);

async function cut(): Promise<void> {
  streams.at(-1)?.destroy();
  await test.idle();
}

/** Runs `trouble` while the first two messages are being stored, and the others are unsent. */
async function publishThrough(messages: ApplicationMessage[], trouble: () => Promise<unknown>): Promise<string[]> {
  let release = () => {};
  storage.held = new Promise((resolve) => {
    release = resolve;
  });
  const outcomes = Promise.all(messages.map((message) => outcomeOf(client.publish(message))));
  await test.idle();
  await trouble();
  release();
  return await settled(test, outcomes);
}

describe.each(['embedded', 'remote'])('%s', (kind) => {
  const api = () => (kind === 'embedded' ? test.broker : client);
  const publish = (...messages: ApplicationMessage[]) =>
    settled(test, Promise.all(messages.map((one) => api().publish(one))));

  it('keeps a key through a delay, retries and a dead letter', async () => {
    const keys: string[] = [];
    await api().work('billing', 'orders/#', (_, { idempotencyKey }) => {
      if (keys.push(idempotencyKey) < 3) throw new Error('declined');
    });
    await publish({
      ...job('a', '$delayed/1/orders/1'),
      properties: { userProperties: [['robustmq-idempotency-key', 'old']] },
    });
    for (let i = 0; i < 4; i++) await test.advance('1s');
    expect(await test.broker.queues.retry('billing', 'all')).toMatchObject({ count: 1 });
    await test.advance('1s');
    expect(keys).toEqual(['a', 'a', 'a']);
  });

  it('does not pass a key on to the jobs that copy its properties', async () => {
    const properties = { userProperties: [['idempotency-key', 'of the application']] } as const;
    const children: unknown[] = [];
    await api().work('billing', 'orders/#', async (message, { idempotencyKey, jobId }) => {
      if (message.topicName === 'orders/item') children.push([idempotencyKey === jobId, message.properties]);
      else await api().publish({ ...message, topicName: 'orders/item' });
    });
    await publish({ ...job('a'), properties }, job('b'));
    await test.advance('1s');
    expect(children).toEqual([
      [true, properties],
      [true, undefined],
    ]);
  });

  it('uses the job id without a key, and refuses an invalid key', async () => {
    await publish(job());
    const context = await new Promise<WorkContext>((resolve) =>
      api().work('billing', 'orders/#', (_, given) => resolve(given)),
    );
    expect(context.idempotencyKey).toBe(context.jobId);
    for (const key of ['', 'a\0', 'x'.repeat(1025), JSON.parse('17')])
      expect(await outcomeOf(api().publish(job(key)))).toBe('INVALID_OPTION never');
  });

  it('warns only of jobs that nothing takes, also behind a stored one or with a delay', async () => {
    test.broker.subscribe('heard', () => {});
    const topics = ['orders/1', 'order/1', 'order/2', 'heard', '$delayed/9/orders/1', '$delayed/9/mail'];
    await publish(...topics.map((topic) => job(undefined, topic)));
    await publish({ ...job('a', 'state'), retain: true }, { ...job('a', 'reading'), qos: 0 });
    expect(warned()).toEqual(['order/1', '$delayed/9/mail']);
    await publish(...Array.from({ length: 20 }, (_, i) => job(undefined, `typo-${i}`)));
    expect(warned()).toHaveLength(5);
    await test.advance(600_000);
    await publish(job('a', 'order/3'));
    expect(warned().slice(5)).toEqual(['order/3']);
  });

  it('warns of a keyed job that nothing stores, despite a monitor and other warnings', async () => {
    await publish(...Array.from({ length: 5 }, (_, i) => job(undefined, `absent-${i}`)));
    warn.mockClear();
    test.broker.subscribe('#', () => {});
    const monitor = await test.connect();
    await monitor.subscribe('#', { qos: 1 });
    await publish(
      job('a'),
      job('b', 'order/1'),
      job('c', 'absent-0'),
      job('d', '$delayed/9/mail'),
      job(undefined, 'x'),
    );
    expect(warned()).toEqual(['order/1', 'absent-0', '$delayed/9/mail']);
    const properties = { userProperties: [['robustmq-idempotency-key', 'e'] as const] };
    const stock = await test.connect();
    stock.publish({ topicName: 'order/2', payload: 'job', qos: 1, properties });
    expect((await stock.receive('puback')).reasonCode).toBe(0);
  });

  it('warns of a mistyped job although other keyed messages have its first level', async () => {
    test.broker.subscribe('shop/events/#', () => {});
    await publish(...Array.from({ length: 30 }, (_, i) => job('a', `shop/events/${i}`)), job('b', 'shop/order/17'));
    expect(warned()).toEqual(['shop/events/0', 'shop/order/17']);
    await publish(...Array.from({ length: 30 }, (_, i) => job('a', `shop/${i}/paid`)));
    expect(warned()).toHaveLength(20);
  });

  it('stores a job without qos until a worker runs', async () => {
    await publish({ topicName: 'orders/1', payload: 'early' });
    expect((await settled(test, test.broker.queues.get('billing')))?.jobs?.waiting).toBe(1);
    expect(warn).not.toHaveBeenCalled();
  });

  it('warns of a keyed job at QoS 0', async () => {
    await publish({ ...job(undefined, 'reading'), qos: 0 }, { ...job('a', 'order/1'), qos: 0 });
    expect(warn.mock.calls).toEqual([[expect.stringContaining('has QoS 0'), { topic: 'order/1' }]]);
  });

  it("names a failed job's key in the log and in its dead letter", async () => {
    const worker = await settled(
      test,
      api().work('billing', 'orders/#', () => Promise.reject(new Error('bad'))),
    );
    await publish(job('order-17'));
    await test.advance('5s');
    expect(warn).toHaveBeenCalledWith('a handler failed', expect.objectContaining({ idempotencyKey: 'order-17' }));
    const { items } = await settled(test, test.broker.queues.deadLetters('billing'));
    expect(items).toMatchObject([{ idempotencyKey: 'order-17' }]);
    await settled(test, worker.close());
  });

  it('reports an unknown outcome if only one write of a retained message is refused', async () => {
    storage.trouble = 'refused';
    const code = kind === 'embedded' ? 'DISK_FULL' : 'QUOTA_EXCEEDED';
    expect(await settled(test, outcomeOf(api().publish({ ...job(), retain: true })))).toBe(`${code} unknown`);
    expect(await settled(test, outcomeOf(api().publish(job())))).toBe(`${code} later`);
  });
});

it('an embedded broker without queues warns only of messages with a key', async () => {
  await settled(test, test.broker.queues.delete('billing'));
  for (const message of [job(undefined, 'news'), job('a')]) await test.broker.publish(message);
  expect(warned()).toEqual(['orders/1']);
});

describe('after a lost connection', () => {
  const keyed = [job('a'), job('b'), job('c')];
  const FAILED = ['CONNECTION_CLOSED unknown', 'CONNECTION_CLOSED unknown', 'CONNECTION_CLOSED later'];

  it('sends jobs with keys again, in order', async () => {
    const keys: string[] = [];
    await test.broker.work('billing', 'orders/#', (_, { idempotencyKey }) => keys.push(idempotencyKey));
    await settled(test, client.publish(job(undefined, 'settled')));
    expect(await publishThrough(keyed, cut)).toEqual(['stored', 'stored', 'stored']);
    await test.advance('1s');
    expect(keys.join('')).toBe('ababc');
  });

  it.each([job(), { ...job('c'), qos: 0 as const }])('fails all calls if one is %j', async (last) => {
    expect(await publishThrough([job('a'), job('b'), last], cut)).toEqual(FAILED);
  });

  it('gives up after five resends', async () => {
    const cutOften = async () => {
      for (let i = 0; i < 8; i++) await cut();
    };
    expect([await publishThrough(keyed, cutOften), streams.length]).toEqual([FAILED, 6]);
  });

  it('keeps the outcome unknown if the server stays away', async () => {
    isReachable = false;
    expect(await publishThrough(keyed, cut)).toEqual(FAILED);
  });

  it('keeps it unknown if the login is refused', async () => {
    login = 'deny';
    expect(await publishThrough(keyed, cut)).toEqual([
      'NOT_AUTHORIZED unknown',
      'NOT_AUTHORIZED unknown',
      'NOT_AUTHORIZED never',
    ]);
  });

  it.each(['connected', 'connecting'])('keeps it unknown if close() times out while %s', async (state) => {
    isReachable = false;
    const close = async () => {
      if (state === 'connecting') await cut();
      await settled(test, client.close({ timeoutMs: 100 }));
    };
    expect(await publishThrough(keyed, close)).toEqual(FAILED);
  });
});

it('reports an unknown outcome if the storage of the server has failed', async () => {
  storage.trouble = 'not stored, answer lost';
  const error = await settled(
    test,
    client.publish(job()).catch((thrown: unknown) => thrown),
  );
  expect(error).toBeInstanceOf(MqttError);
  expect(error).toMatchObject({ code: 'REQUEST_REFUSED', next: 'unknown' });
});

it.each([
  ['DISK_FULL', 'orders/1'],
  ['OVERLOADED', 'orders/1'],
  ['DISK_FULL', '$delayed/9/orders/1'],
] as const)('reports %s for %s as a quota, whether or not the job may be stored', async (code, topic) => {
  const refused = new StorageError(code, 'failure injected by a test');
  for (const failure of [withUnknownOutcome(refused), refused]) {
    jest.spyOn(storage, 'append').mockRejectedValue(failure);
    const error = client.publish(job('a', topic)).catch((thrown: unknown) => thrown);
    expect(await settled(test, error)).toMatchObject({ code: 'QUOTA_EXCEEDED', reasonCode: 0x97, next: failure.next });
  }
});

it('reports no effect if a limit refuses a retained message', async () => {
  await using small = await TestBroker.start({ engine: { retainedMessagesMax: 1 } });
  const own = await connectOver(
    { clock: small.clock, dial: async () => small.openStream() },
    { url: 'mqtt://a', logger: { warn } },
  );
  const retain = (topic: string) => settled(small, outcomeOf(own.publish({ ...job('a', topic), retain: true })));
  expect([await retain('a'), await retain('b')]).toEqual(['stored', 'QUOTA_EXCEEDED later']);
  await settled(small, own.close());
});

it('reports an unknown outcome if a publish after close() may be stored', async () => {
  await settled(test, test.broker.close());
  const refused = new StorageError('DISK_FULL', 'failure injected by a test');
  const append = jest.spyOn(storage, 'append').mockRejectedValue(withUnknownOutcome(refused));
  expect(await settled(test, outcomeOf(test.broker.publish(job())))).toBe('ENGINE_CLOSED unknown');
  append.mockRejectedValue(refused);
  expect(await settled(test, outcomeOf(test.broker.publish(job())))).toBe('ENGINE_CLOSED elsewhere');
});
