// Attack 16 in detail: messages in flight to a client when its read permission is revoked.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { until } from '@robustmq/stdx/internal/waits';
import { AccessStore, type Authorizer } from '../../src/index.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const durable = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

async function start() {
  const meta = createMemoryMeta();
  const broker = await TestBroker.start({ meta, engine: { inflightMax: 1 } });
  const writer = await broker.connect();
  return {
    broker,
    publish: async (topicName: string, qos: 1 | 2 = 1) => {
      const packetId = writer.publish({ topicName, qos, payload: topicName });
      await writer.receive(qos === 1 ? 'puback' : 'pubrec');
      if (qos === 2) {
        writer.ack(6, packetId);
        await writer.receive('pubcomp');
      }
      await broker.idle();
    },
    revoke: async () => {
      await new AccessStore(meta).setRules('10', ['deny subscribe secret/#', 'allow all #']);
      await broker.idle();
    },
    [Symbol.asyncDispose]: () => broker.close(),
  };
}

const seenBy = (client: TestClient) =>
  client.pending.map((packet) => (packet.type === 'publish' ? packet.topicName : packet.type));

describe('A message that a client may no longer read', () => {
  // [attack 16]
  it('is removed from its queue', async () => {
    await using at = await start();
    const reader = await at.broker.connect();
    await reader.subscribe(['secret/#', 'open/#'], { qos: 1 });
    for (const topicName of ['secret/1', 'secret/2', 'open/1']) await at.publish(topicName);
    await at.revoke();
    reader.puback((await reader.receive('publish')).packetId); // secret/1 was in flight
    await at.broker.idle();
    expect(seenBy(reader)).toEqual(['open/1']);
    expect(at.broker.broker.stats.queuedBytes).toBe(0);
    const events = at.broker.running.admin.events({ kind: 'refused', limit: 10 });
    expect(events).toMatchObject([
      { action: 'subscribe', topic: 'secret/#', reason: expect.stringContaining('gets no messages') },
    ]);
  });

  // [attack 16]
  it('is removed even if the client has already unsubscribed', async () => {
    await using at = await start();
    const reader = await at.broker.connect();
    await reader.subscribe('secret/#', { qos: 1 });
    for (const topicName of ['secret/1', 'secret/2']) await at.publish(topicName);
    const first = await reader.receive('publish');
    await reader.unsubscribe('secret/#');
    await at.revoke();
    reader.puback(first.packetId);
    await at.broker.idle();
    expect(seenBy(reader)).toEqual([]);
  });

  // [attack 16]
  it.each(['away', 'killed'] as const)('is not resent at QoS 1 to a client that was %s', async (how) => {
    await using at = await start();
    const reader = await at.broker.connect(durable);
    await reader.subscribe(['secret/#', 'open/#'], { qos: 1 });
    await at.publish('secret/1');
    reader.link.cut();
    await at.revoke();
    if (how === 'killed') await at.broker.kill();
    const back = await at.broker.connect(durable);
    await at.broker.idle();
    expect(seenBy(back)).toEqual([]);
  });

  // [attack 16]
  it('leaves no QoS 2 packet id that would make the next message a duplicate', async () => {
    await using at = await start();
    const reader = await at.broker.connect(durable);
    await reader.subscribe(['secret/#', 'open/#'], { qos: 2 });
    await at.publish('secret/1', 2);
    const { packetId } = await reader.receive('publish'); // the client has it, and the broker does not know
    reader.link.cut();
    await at.revoke();
    const back = await at.broker.connect(durable);
    expect(await back.receive('pubrel')).toMatchObject({ packetId });
    back.ack(7, packetId);
    await at.publish('open/1', 2);
    expect(await back.receive('publish')).toMatchObject({ topicName: 'open/1', dup: false });
  });
});

it('An in-flight message is resent to a client that has unsubscribed [MQTT-3.10.4-3]', async () => {
  await using at = await start();
  const reader = await at.broker.connect(durable);
  await reader.subscribe('secret/#', { qos: 1 });
  await at.publish('secret/1');
  await reader.receive('publish');
  await reader.unsubscribe('secret/#');
  reader.link.cut();
  const back = await at.broker.connect(durable);
  expect(await back.receive('publish')).toMatchObject({ topicName: 'secret/1', dup: true });
});

describe("A permission that the application's authorizer revokes", () => {
  // [attack 16]
  it.each(['synchronous', 'asynchronous'])(
    'ends with its queue after recheckPermissions() or a reconnect (%s)',
    async (kind) => {
      let denied = '';
      const authorizer: Authorizer = {
        mayPublish: () => 'allow',
        maySubscribe: (_client, topicFilter) => {
          const verdict = topicFilter === denied ? 'deny' : 'allow'; // matches filters literally
          return kind === 'synchronous' ? verdict : Promise.resolve(verdict);
        },
      };
      await using broker = await TestBroker.start({
        meta: createMemoryMeta(),
        hooks: { authorizer },
        engine: { inflightMax: 1, messageShards: 1 },
      });
      const reader = await broker.connect();
      const sleeper = await broker.connect(durable);
      for (const client of [reader, sleeper]) await client.subscribe(['secret/#', 'open/#', '+/both'], { qos: 1 });
      sleeper.link.cut();
      const publish = (topicName: string) =>
        broker.broker.publish({ topicName, payload: Buffer.alloc(0), qos: 1, retain: false });
      for (const topicName of ['open/1', 'secret/1', 'secret/both', 'open/2']) await publish(topicName);
      denied = 'secret/#';
      await broker.broker.recheckPermissions();
      await publish('secret/2');
      for (const client of [reader, await broker.connect(durable)]) {
        for (const topicName of ['open/1', 'secret/both', 'open/2']) {
          const message = await client.receive('publish');
          expect(message.topicName).toBe(topicName);
          client.puback(message.packetId);
        }
        await broker.idle();
        expect(seenBy(client)).toEqual([]);
      }
    },
  );

  it.each(['rejects', 'hangs'])(
    'is not assumed while the authorizer %s: the queue is kept, and not sent',
    async (how) => {
      let isDown = false;
      const fail = () => new Promise<never>((_, reject) => how === 'rejects' && reject(new Error('no database')));
      const authorizer: Authorizer = {
        mayPublish: () => 'allow',
        maySubscribe: () => (isDown ? fail() : Promise.resolve('allow')),
      };
      await using broker = await TestBroker.start({ hooks: { authorizer } });
      const first = await broker.connect(durable);
      await first.subscribe('t', { qos: 1 });
      isDown = true;
      const rechecked = broker.broker.recheckPermissions();
      await until(() => !first.isOpen, { step: () => broker.advance('1s') });
      await rechecked;
      await broker.broker.publish({ topicName: 't', payload: '', qos: 1 });
      const second = broker.open();
      second.sendConnect(durable);
      await until(() => !second.isOpen, { step: () => broker.advance('1s') });
      expect(seenBy(second)).not.toContain('t');
      isDown = false;
      expect(await (await broker.connect(durable)).receive('publish')).toMatchObject({ topicName: 't' });
    },
  );

  it.each([
    ['an invalid verdict', undefined],
    ['a denial that follows the end of the connection', 'deny'],
  ])('is not assumed from %s when a session resumes', async (_, verdict) => {
    let answer: Promise<unknown> = Promise.resolve('allow');
    const authorizer = { mayPublish: () => 'allow', maySubscribe: () => answer } as Authorizer;
    await using broker = await TestBroker.start({ hooks: { authorizer } });
    const first = await broker.connect(durable);
    await first.subscribe('t', { qos: 1 });
    first.disconnect();
    await first.closed;
    await broker.broker.publish({ topicName: 't', payload: '', qos: 1 });
    let respond = (_verdict: unknown) => {};
    answer = new Promise((resolve) => {
      respond = resolve;
    });
    const second = broker.open();
    second.sendConnect(durable);
    await broker.idle();
    if (verdict === 'deny') second.link.cut();
    await broker.idle();
    respond(verdict);
    await broker.idle();
    answer = Promise.resolve('allow');
    const third = await broker.connect(durable);
    await broker.idle();
    expect([seenBy(second), seenBy(third)]).toEqual([[], ['t']]);
  });

  it('is not granted by a verdict that was pending at that moment', async () => {
    const answers: ((verdict: 'allow' | 'deny') => void)[] = [];
    const authorizer: Authorizer = {
      mayPublish: () => 'allow',
      maySubscribe: () => new Promise((resolve) => answers.push(resolve)),
    };
    await using broker = await TestBroker.start({ hooks: { authorizer } });
    const granted = (await broker.connect()).subscribe('t');
    await broker.idle();
    await broker.broker.recheckPermissions();
    answers[0]?.('allow');
    await broker.idle();
    answers[1]?.('deny');
    expect((await granted).reasonCodes).toEqual([0x87]);
  });

  it('is rechecked for a few clients at a time', async () => {
    let [pending, most, isRevoked] = [0, 0, false];
    const maySubscribe = async () => {
      most = Math.max(most, ++pending);
      await new Promise(setImmediate);
      pending--;
      return isRevoked ? 'deny' : 'allow';
    };
    await using broker = await TestBroker.start({ hooks: { authorizer: { mayPublish: () => 'allow', maySubscribe } } });
    for (let i = 0; i < 40; i++) await (await broker.connect()).subscribe('t');
    isRevoked = true;
    await broker.broker.recheckPermissions();
    expect([broker.broker.stats.subscriptions, most < 20]).toEqual([0, true]);
  });

  it('also applies to a will when the result is invalid', async () => {
    let answer: unknown = 'allow';
    const mayPublish = () => answer as 'allow'; // possible in untyped JavaScript
    const authorizer: Authorizer = { mayPublish, maySubscribe: () => 'allow' };
    await using broker = await TestBroker.start({ meta: createMemoryMeta(), hooks: { authorizer } });
    const watcher = await broker.connect();
    await watcher.subscribe('w');
    const will = { topicName: 'w', payload: Buffer.alloc(0), qos: 0, retain: false, properties: undefined } as const;
    const device = await broker.connect({ will });
    answer = 'no';
    device.link.cut();
    await broker.idle();
    expect([seenBy(watcher), broker.broker.stats.messagesDropped.revoked]).toEqual([[], 1]);
  });
});

// [attack 16]
it('A subscription is granted under the current rules, not those in force when authorization started', async () => {
  const meta = createMemoryMeta();
  let answer = (_verdict: 'allow') => {};
  const maySubscribe = () => new Promise<'allow'>((resolve) => (answer = resolve));
  const authorizer: Authorizer = { mayPublish: () => 'allow', maySubscribe };
  await using broker = await TestBroker.start({ meta, hooks: { authorizer } });
  const reader = await broker.connect();
  const granted = reader.subscribe('secret/#');
  await broker.idle();
  await new AccessStore(meta).setRules('10', ['deny subscribe secret/#', 'allow all #']);
  await broker.idle();
  answer('allow');
  expect((await granted).reasonCodes).toEqual([0x87]);
});

it.each([
  ['refusal removes', null, []],
  ['error keeps', new Error('no database'), ['t']],
])('When a session resumes, a plug-in’s asynchronous %s its queue', async (_, error, kept) => {
  await using broker = await TestBroker.start();
  let isAllowed = true;
  broker.broker.aedes.authorizeSubscribe = (_client, asked, done) =>
    queueMicrotask(() => (isAllowed ? done(null, asked) : done(error, null)));
  const first = await broker.connect(durable);
  await first.subscribe('t', { qos: 1 });
  first.disconnect();
  await first.closed;
  await broker.broker.publish({ topicName: 't', payload: '', qos: 1 });
  isAllowed = false;
  const second = broker.open();
  second.sendConnect(durable);
  await broker.idle();
  expect(seenBy(second)).not.toContain('t');
  isAllowed = true;
  const third = await broker.connect(durable);
  await broker.idle();
  expect(seenBy(third)).toEqual(kept);
});
