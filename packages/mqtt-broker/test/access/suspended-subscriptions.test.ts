import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore, type Authorizer, type BrokerHooks } from '../../src/index.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const PERSISTENT = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

async function start(maySubscribe?: Authorizer['maySubscribe']) {
  const meta = createMemoryMeta();
  const discards: Record<string, number> = {};
  const hooks: BrokerHooks = {
    ...(maySubscribe && { authorizer: { maySubscribe, mayPublish: () => 'allow' } }),
    onDiscard: ({ cause, messages }) => {
      discards[cause] = (discards[cause] ?? 0) + messages;
    },
  };
  const test = await TestBroker.start({ meta, hooks, engine: { inflightMax: 1, streams: ['log log/#'] } });
  const setRule = async (permission: 'allow' | 'deny') => {
    await new AccessStore(meta).setRules('10', [`${permission} all #`]);
    await test.idle();
  };
  const publish = (payload: string) => test.broker.publish({ topicName: 'a/1', payload, qos: 1 });
  const read = async (client: TestClient): Promise<string[]> => {
    await test.idle();
    const [message] = client.take().filter((packet) => packet.type === 'publish');
    if (message === undefined) return [];
    client.puback(message.packetId);
    return [String(message.payload), ...(await read(client))];
  };
  return Object.assign(test, { setRule, publish, read, discards });
}

describe('A subscription that the access rules deny', () => {
  it.each([{}, PERSISTENT])('loses its queue, and resumes when they are corrected: %j', async (login) => {
    await using test = await start();
    const client = await test.connect(login);
    await client.subscribe('a/#', { qos: 1 });
    for (const payload of ['in flight', 'queued', 'queued']) await test.publish(payload);
    await test.setRule('deny');
    await test.setRule('allow');
    await test.publish('allowed');
    expect(await test.read(client)).toEqual(['in flight', 'allowed']);
    await test.setRule('deny');
    await test.publish('denied');
    expect(await test.read(client)).toEqual([]);
    await test.advance(5000);
    expect(test.discards['revoked']).toBe(3);
  });

  it.each(['online', 'offline'])('has one record of all that it misses while its client is %s', async (state) => {
    await using test = await start();
    const client = await test.connect(PERSISTENT);
    await client.subscribe('a/#', { qos: 1 });
    await test.setRule('deny');
    if (state === 'offline') client.disconnect();
    for (let n = 0; n < 3; n++) {
      await test.publish('missed');
      await test.advance(2000);
    }
    await test.broker.publish({ topicName: 'a/1', payload: 'never owed', qos: 0 });
    await test.connect(PERSISTENT);
    await test.advance(2000);
    await test.restart();
    await test.connect(PERSISTENT);
    await test.advance(2000);
    expect(test.discards).toEqual({ revoked: 3 });
    expect(await new DeletionStore(test.meta).list()).toMatchObject([
      { code: 'revoked', isRoutine: false, isExact: true, queues: [{ name: 'reader', messages: 3 }] },
    ]);
  });

  it('counts what was queued for an offline client between two changes that both deny it', async () => {
    await using test = await start();
    const client = await test.connect(PERSISTENT);
    await client.subscribe('a/#', { qos: 1 });
    client.disconnect();
    await test.setRule('deny');
    await test.publish('missed');
    await new AccessStore(test.meta).setRules('20', ['allow all b']);
    await test.idle();
    await test.connect(PERSISTENT);
    await test.advance(2000);
    expect(test.discards).toEqual({ revoked: 1 });
  });

  it('stays denied after a restart, and queues messages once it is allowed', async () => {
    await using test = await start();
    await (await test.connect(PERSISTENT)).subscribe('a/#', { qos: 1 });
    await test.setRule('deny');
    await test.restart();
    await test.publish('queued');
    const denied = await test.connect(PERSISTENT);
    await test.publish('denied');
    expect(await test.read(denied)).toEqual([]);
    expect((await denied.subscribe('b')).reasonCodes).toEqual([0x87]);
    denied.disconnect();
    await test.setRule('allow');
    await test.publish('allowed');
    expect(await test.read(await test.connect(PERSISTENT))).toEqual(['allowed']);
    expect(test.broker.stats.subscriptions).toBe(1);
  });

  it.each(['$share/g/a/#', '$exclusive/a/1', '$replay/latest/log/#'])('ends if it is %s', async (filter) => {
    await using test = await start();
    expect((await (await test.connect(PERSISTENT)).subscribe(filter, { qos: 1 })).reasonCodes).toEqual([1]);
    await test.setRule('deny');
    expect(test.broker.stats.subscriptions).toBe(0);
  });

  it.each([
    ['allow', ['later'], 1],
    ['deny', [], 0],
  ] as const)('waits for the authorizer, which may %s it', async (verdict, received, subscriptions) => {
    let answer: ReturnType<Authorizer['maySubscribe']> = 'allow';
    await using test = await start(() => answer);
    const client = await test.connect(PERSISTENT);
    await client.subscribe('a/#', { qos: 1 });
    await test.setRule('deny');
    answer = new Promise((resolve) => test.clock.setTimer(1000, () => resolve(verdict)));
    await test.setRule('allow');
    await test.publish('early');
    await test.advance(1000);
    await test.publish('later');
    expect([await test.read(client), test.broker.stats.subscriptions]).toEqual([received, subscriptions]);
  });
});
