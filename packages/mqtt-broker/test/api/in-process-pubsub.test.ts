import { describe, expect, it, jest } from '@jest/globals';
import { TestBroker, type TestBrokerOptions } from '@robustmq/mqtt-broker/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import type { ApplicationMessage, Broker } from '../../src/index.js';

const untyped = (message: unknown) => message as ApplicationMessage;

it.each([
  [{ topicName: '', payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: 'a/#', payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: 'nul\0x', payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: 'bell\u0007', payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: 'half\ud800', payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: 'a/'.repeat(300), payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: '$delayed/x/a', payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ payload: '1' }, 'TOPIC_NAME_INVALID'],
  [{ topicName: 'a', payload: '1', qos: 3 }, 'INVALID_OPTION'],
  [{ topicName: 'a', payload: '1', retain: 1 }, 'INVALID_OPTION'],
  [{ topicName: 'a', payload: { no: 'text' } }, 'INVALID_OPTION'],
  [{ topicName: 'a' }, 'INVALID_OPTION'],
  [{ topicName: 'a', payload: '1', messageExpiryInterval: -1 }, 'INVALID_OPTION'],
  [{ topicName: 'a', payload: '1', properties: { responseTopic: 'a/#' } }, 'INVALID_OPTION'],
  ['a', 'INVALID_OPTION'],
])('publish(%j) is rejected with %s, and nothing is delivered', async (message, code) => {
  await using broker = await TestBroker.start({});
  const watcher = await broker.connect();
  await watcher.subscribe('#');
  await expect(broker.broker.publish(untyped(message))).rejects.toMatchObject({ code });
  await broker.idle();
  expect(watcher.take()).toEqual([]);
  expect(broker.broker.stats.retainedMessages).toBe(0);
});

it.each(['', 'a/#/b', 'a+', 'nul\0', '$share/group/a'])(
  'subscribe(%j) receives nothing, and logs a warning',
  async (topicFilter) => {
    const warn = jest.fn();
    await using broker = await TestBroker.start({ logger: { ...nullLogger, warn } });
    const heard = jest.fn();
    const stop = broker.broker.subscribe(topicFilter, heard);
    await broker.broker.publish({ topicName: 'a', payload: '1' });
    expect(heard).not.toHaveBeenCalled();
    stop();
    const [fields, line] = warn.mock.calls.at(-1) ?? [];
    expect(line).toMatch(/^subscribe\(\) was called with an invalid argument/);
    expect(fields).toMatchObject({ error: expect.stringContaining(`subscribe(${JSON.stringify(topicFilter)}): `) });
  },
);

it('subscribe() is rejected without a topic filter', async () => {
  await using broker = await TestBroker.start({});
  const subscribe = () => broker.broker.subscribe(undefined as unknown as string, () => {}); // as JavaScript may call it
  expect(subscribe).toThrow(expect.objectContaining({ code: 'TOPIC_FILTER_INVALID' }));
});

it('A rejected message is logged, and does not crash an application that ignores the promise', async () => {
  const logError = jest.fn();
  await using broker = await TestBroker.start({ logger: { ...nullLogger, error: logError } });
  const unhandled = jest.fn();
  process.on('unhandledRejection', unhandled);
  try {
    void broker.broker.publish({ topicName: 'devices/a#', payload: '1' });
    await new Promise((resolve) => setImmediate(resolve)); // Node reports rejections after the microtasks
    expect(unhandled).not.toHaveBeenCalled();
  } finally {
    process.off('unhandledRejection', unhandled);
  }
  const error = expect.stringMatching(/^publish\(\) to "devices\/a#": /);
  expect(logError).toHaveBeenCalledWith({ error, times: 1 }, expect.stringMatching(/^publish\(\) was called with/));
});

it.each<[string, (broker: Broker, message: ApplicationMessage) => unknown]>([
  ['ignores', (broker, message) => void broker.publish(message)],
  ['returns', (broker, message) => broker.publish(message)],
  ['awaits', async (broker, message) => await broker.publish(message)],
])('A listener that republishes on a full disk, and %s the promise, only causes a log line', async (_, republish) => {
  const logError = jest.fn();
  await using test = await TestBroker.start({ logger: { ...nullLogger, error: logError } });
  const { broker } = test;
  await broker.queues.add('copies', { filter: 'copy' });
  broker.subscribe('original', ({ payload }) => republish(broker, { topicName: 'copy', payload }));
  test.failAppends('DISK_FULL');
  await broker.publish({ topicName: 'original', payload: 'first' });
  await test.idle(); // jest fails a test with an unhandled rejection
  expect(logError).toHaveBeenCalledWith({ error: expect.any(String), times: 1 }, 'publish() failed');
  await expect(broker.publish({ topicName: 'copy', payload: 'second' })).rejects.toMatchObject({ code: 'DISK_FULL' });
});

it('The aedes API publishes at QoS 0 by default', async () => {
  await using test = await TestBroker.start();
  const levels: number[] = [];
  test.broker.subscribe('a', ({ qos }) => void levels.push(qos));
  for (const qos of [undefined, null]) test.broker.aedes.publish(Object({ topic: 'a', payload: `${qos}`, qos }));
  await test.idle();
  expect(levels).toEqual([0, 0]);
});

it('null is an absent value', async () => {
  await using broker = await TestBroker.start({});
  const watcher = await broker.connect();
  await watcher.subscribe('a');
  const given = { qos: null, retain: null, properties: null, messageExpiryInterval: null };
  await broker.broker.publish(untyped({ topicName: 'a', payload: '1', ...given }));
  expect(await watcher.receive('publish')).toMatchObject({ qos: 0, retain: false });
});

it('Messages have defaults, and payloads may be text or bytes', async () => {
  await using broker = await TestBroker.start({});
  const watcher = await broker.connect();
  await watcher.subscribe('#', { qos: 2 });
  for (const payload of ['ü', new Uint8Array([0xc3, 0xbc]), Buffer.from('ü')]) {
    await broker.broker.publish({ topicName: 'a', payload });
    const message = await watcher.receive('publish');
    expect([message.payload.toString(), message.qos, message.retain]).toEqual(['ü', 1, false]);
  }
});

describe('close() with a publish() that nobody has awaited', () => {
  /** A persistent session matches, so the message is delivered only when it is stored. */
  async function subscribed() {
    const broker = await TestBroker.start({});
    const session = await broker.connect({ clientId: 'kept', properties: { sessionExpiryInterval: 3600 } });
    await session.subscribe('status', { qos: 1 });
    const watcher = await broker.connect();
    await watcher.subscribe('status');
    return { broker, watcher };
  }

  it('delivers the message before it disconnects the clients', async () => {
    const { broker, watcher } = await subscribed();
    const release = broker.holdAppends();
    void broker.broker.publish({ topicName: 'status', payload: 'offline' });
    const closed = broker.broker.close();
    await broker.idle();
    release();
    expect(String((await watcher.receive('publish')).payload)).toBe('offline');
    await closed;
    await broker.close();
  });

  it('disconnects the clients although storage does not answer', async () => {
    const { broker, watcher } = await subscribed();
    const release = broker.holdAppends();
    void broker.broker.publish({ topicName: 'status', payload: 'offline' });
    const closed = broker.broker.close();
    await broker.advance(2000);
    await watcher.receive('disconnect');
    release();
    await closed;
    await broker.close();
  });

  it('ends although storage fails', async () => {
    const { broker } = await subscribed();
    broker.failAppends('UNAVAILABLE');
    const published = broker.broker.publish({ topicName: 'status', payload: 'offline' });
    await broker.close();
    await expect(published).rejects.toThrow();
  });
});

describe('After close()', () => {
  /** Returns a closed broker with an offline session. */
  async function closedBroker(options: TestBrokerOptions = {}) {
    const lines: unknown[] = [];
    const logger = { ...nullLogger, warn: (line: unknown) => lines.push(line) };
    const broker = await TestBroker.start({ ...options, logger });
    const session = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;
    const reader = await broker.connect(session);
    await reader.subscribe('kept/#', { qos: 1 });
    await broker.close();
    return { broker, session, lines };
  }

  it('publish() resolves, and storage that is still open persists the message for the next start', async () => {
    const { broker, session, lines } = await closedBroker();
    await broker.broker.publish({ topicName: 'kept/0', payload: 'not heard', qos: 0 });
    await broker.broker.publish({ topicName: 'kept/1', payload: 'late', qos: 1 });
    await broker.broker.publish({ topicName: 'state', payload: 'down', qos: 1, retain: true });
    expect(lines).toEqual([expect.stringMatching(/^publish\(\) was called after close\(\)/)]);
    await broker.restart();
    const reader = await broker.connect(session);
    expect(String((await reader.receive('publish')).payload)).toBe('late');
    await reader.subscribe('state');
    expect(String((await reader.receive('publish')).payload)).toBe('down');
    await broker.close();
  });

  it('a message that cannot be stored is rejected, without an unhandled rejection', async () => {
    const storage = new MemoryShardStorage({ clock: systemClock });
    Object.assign(storage, { capabilities: { ...storage.capabilities, durability: 'single-fsync' } });
    const { broker } = await closedBroker({ storage });
    await storage.close();
    void broker.broker.publish({ topicName: 'kept/1', payload: 'lost', qos: 1 }); // jest fails a test with an unhandled rejection
    await broker.broker.publish({ topicName: 'kept/1', payload: 'fleeting', qos: 0 });
    await expect(broker.broker.publish({ topicName: 'kept/1', payload: 'lost', qos: 1 })).rejects.toMatchObject({
      code: 'ENGINE_CLOSED',
      message: expect.stringContaining('the storage is closed'),
    });
  });

  it('nothing needs to be stored if the broker kept its messages in memory', async () => {
    const { broker } = await closedBroker();
    await broker.storage.close();
    await broker.broker.publish({ topicName: 'kept/1', payload: '1', qos: 1, retain: true });
  });

  it('subscribe() does not throw', async () => {
    const { broker, lines } = await closedBroker();
    broker.broker.subscribe('a', () => {})();
    expect(lines).toEqual([expect.stringMatching(/^subscribe\(\) was called after close\(\)/)]);
  });
});
