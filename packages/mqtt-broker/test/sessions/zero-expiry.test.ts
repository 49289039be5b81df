import { describe, expect, it } from '@jest/globals';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const persistent = (clientId: string) => ({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 600 } });
const texts = (client: TestClient) => client.take().flatMap((one) => (one.type === 'publish' ? `${one.payload}` : []));
const NOW = { topicName: 'a/1', payload: 'x', qos: 1, properties: { messageExpiryInterval: 0 } } as const;

describe('The write of a message', () => {
  it.each([
    [0, 1, 10, ['x']],
    [0, 2, 8000, ['x']],
    [1, 1, 2000, ['x']],
    [1, 1, 8000, []],
  ] as const)('with expiry %d and QoS %d takes %d ms, and connected clients get %j', async (seconds, qos, ms, got) => {
    const queues = { keyed: { filter: 'a/#', strategy: 'hash_topic' }, jobs: { filter: 'a/#' } } as const;
    await using test = await TestBroker.start({ engine: { streams: ['a a/#'], queues } });
    const clients: TestClient[] = [];
    for (const filter of ['a/#', '$share/g/a/#', '$share/keyed/a/#', '$replay/latest/a/#', '']) {
      const client = await test.connect(filter === '' ? {} : persistent(`c${clients.length}`));
      await client.subscribe(filter || 'a/#', { qos });
      clients.push(client);
    }
    const [worked, consumed]: [string[], string[]] = [[], []];
    await test.broker.work('jobs', 'a/#', ({ payload }) => void worked.push(`${payload}`));
    const next = test.broker.consume('a/#')[Symbol.asyncIterator]().next();
    void next.then(({ value }) => consumed.push(`${value?.payload}`));
    const publisher = await test.connect();
    const release = test.holdAppends();
    publisher.publish({ ...NOW, qos, properties: { messageExpiryInterval: seconds } });
    await test.idle();
    await test.advance(ms);
    release();
    await test.advance(100);
    expect([...clients.map(texts), worked, consumed]).toEqual(Array(7).fill(got));
  });

  it('expires neither a will nor a delayed message, but a queue does', async () => {
    await using test = await TestBroker.start();
    const [online, offline] = [await test.connect(persistent('online')), await test.connect(persistent('offline'))];
    for (const client of [online, offline]) await client.subscribe('a/#', { qos: 1 });
    offline.disconnect();
    const device = await test.connect({ will: { ...NOW, payload: Buffer.from('will'), retain: false } });
    device.publish({ ...NOW, topicName: '$delayed/1/a/1', payload: 'delayed' });
    await device.receive('puback');
    device.link.cut();
    await test.idle();
    await test.advance(2000);
    const returned = await test.connect(persistent('offline'));
    await test.idle();
    expect([texts(online), texts(returned)]).toEqual([['will', 'delayed'], []]);
    expect(test.broker.stats.messagesDropped.expired).toBe(2);
  });
});
