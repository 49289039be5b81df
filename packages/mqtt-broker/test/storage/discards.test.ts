// Every acknowledged message that leaves a queue undelivered is recorded, with its cause.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { at } from '@robustmq/stdx/at';
import { StorageError } from '@robustmq/storage-adapter';
import type { Discard } from '../../src/index.js';
import { BacklogCounter } from '../../src/operations/backlog/backlog-counter.js';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { Qos2SessionLog } from '../../src/sessions/state/qos2-session-log.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/test-broker.js';
import type { ConnectFields, TestClient } from '../../src/testing/test-client.js';

const GROUP = '$share/g/jobs/#';

let test: TestBroker;
let heard: Discard[];

async function start(options: TestBrokerOptions = {}): Promise<void> {
  heard = [];
  test = await TestBroker.start({ ...options, hooks: { onDiscard: (one) => void heard.push(one), ...options.hooks } });
}

afterEach(() => test.close());

const resume = (clientId: string, { properties, ...fields }: ConnectFields = {}) =>
  test.connect({
    clientId,
    cleanStart: false,
    keepAlive: 0,
    properties: { sessionExpiryInterval: 3600, ...properties },
    ...fields,
  });

async function online(clientId: string, filters: string | string[], fields?: ConnectFields): Promise<TestClient> {
  const client = await resume(clientId, fields);
  await client.subscribe(filters, { qos: 1 });
  return client;
}

async function offline(...given: Parameters<typeof online>): Promise<void> {
  (await online(...given)).disconnect();
  await test.idle();
}

async function publish(count: number, topics: string[], properties = {}): Promise<void> {
  const publisher = await test.connect();
  for (let n = 0; n < count; n++)
    for (const topicName of topics) {
      publisher.publish({ topicName, payload: Buffer.alloc(200), qos: 1, properties });
      await publisher.receive('puback');
    }
}

async function pass(seconds: number): Promise<void> {
  await test.idle();
  for (let second = 0; second < seconds; second++) await test.advance('1s');
}

/** Returns the number of messages. */
async function respond(client: TestClient, reason: ReasonCode = ReasonCode.success): Promise<number> {
  await pass(1);
  const messages = client.take().filter((packet) => packet.type === 'publish');
  for (const { packetId } of messages) client.ack(PacketType.puback, packetId, reason);
  await pass(1);
  return messages.length;
}

/** `!` marks an entry that needs confirmation, and `~` an estimate. */
async function recorded(): Promise<string[]> {
  await pass(7);
  const records = await new DeletionStore(test.meta).list('all');
  return records
    .flatMap(({ code, isRoutine, queues }) =>
      queues.map(
        (one) => `${one.name} ${one.isExact === false ? '~' : ''}${one.messages} ${code}${isRoutine ? '' : '!'}`,
      ),
    )
    .sort();
}

async function restartAfter(downtime: `${number}s`, meanwhile = async () => {}): Promise<void> {
  await test.close();
  test.clock.advance(downtime);
  await meanwhile();
  await test.restart();
}

async function emptyLog(): Promise<void> {
  for (const shard of await test.storage.listShards('mqtt/default/'))
    if (/\/(messages|streams)\//.test(shard))
      await test.storage.trim(shard, (await test.storage.describeShard(shard)).end);
}

const expiring = (sessionExpiryInterval: number) => ({ properties: { sessionExpiryInterval } });

it('records the queued messages that a new rule denies to a persistent replay', async () => {
  await start({ engine: { streams: ['orders orders/#'] } });
  await offline('billing', '$replay/earliest/orders/#');
  await publish(3, ['orders/eu', 'orders/us']);
  const rules = ['deny subscribe orders/us', 'allow all #'];
  expect(await test.running.access.previewRules(undefined, rules)).toMatchObject({ messages: 3, isExact: true });
  await test.broker.reconfigure({ rules, limits: {} });
  expect(await respond(await resume('billing'))).toBe(3);
  expect(await recorded()).toEqual(['billing 3 revoked!']);
});

it.each([
  ['is recorded before a crash can forget it', false, ['c ~1 unsubscribed']],
  ['is no discard if it is acknowledged at once', true, []],
])('a message in flight after UNSUBSCRIBE %s', async (_, acknowledges, expected) => {
  await start();
  const client = await online('c', ['ended', 'kept']);
  await publish(1, ['ended', 'kept']);
  const { packetId } = await client.receive('publish');
  await client.receive('publish');
  await client.unsubscribe('ended');
  if (acknowledges) client.ack(PacketType.puback, packetId);
  await pass(3);
  await test.kill();
  expect(await respond(await resume('c'))).toBe(1);
  expect(await recorded()).toEqual(expected);
});

it('each UNSUBSCRIBE gives its messages in flight a second to be acknowledged', async () => {
  await start();
  const client = await online('c', ['first', 'second']);
  for (const topic of ['first', 'second']) {
    await publish(1, [topic]);
    const { packetId } = await client.receive('publish');
    await client.unsubscribe(topic);
    await test.advance('700ms');
    client.ack(PacketType.puback, packetId);
  }
  expect(await recorded()).toEqual([]);
});

describe('The record of a deleted session', () => {
  it.each([
    ['cleanStart', () => test.connect({ clientId: 'c' })],
    ['sessionExpired', () => test.advance('5s')],
    ['operator!', () => Promise.all([void test.broker.admin.disconnectClient('c', 'session'), test.idle()])],
  ])('survives a crash before its messages are counted: %s', async (cause, end) => {
    await start();
    await offline('c', 'a', expiring(5));
    await publish(3, ['a']);
    const count = jest.spyOn(BacklogCounter.prototype, 'count').mockReturnValue(new Promise(() => {}));
    await end();
    await test.idle();
    await test.kill();
    count.mockRestore();
    const records = await new DeletionStore(test.meta).list('all');
    expect(records).toMatchObject([{ isExact: false, queues: [{ name: 'c', messages: 3 }] }]);
    expect(await recorded()).toEqual([`c 3 ${cause}`]);
  });

  it('is stored before the session is deleted, and withdrawn if that fails', async () => {
    await start();
    await offline('c', 'a', expiring(5));
    await publish(3, ['a']);
    const before: unknown[] = [];
    const remove = jest.spyOn(SessionStore.prototype, 'remove').mockImplementation(async () => {
      before.push(...(await new DeletionStore(test.meta).list('all')));
      throw new MetaError('UNAVAILABLE', 'down');
    });
    await pass(7);
    expect([before, await new DeletionStore(test.meta).list('all')]).toMatchObject([[{ messages: 3 }], []]);
    remove.mockRestore();
    expect(await recorded()).toEqual(['c 3 sessionExpired']);
  });

  it('does not prevent the deletion if it cannot be stored', async () => {
    await start();
    await offline('c', 'a');
    await publish(3, ['a']);
    const replace = jest.spyOn(DeletionStore.prototype, 'replace').mockRejectedValue(new MetaError('NO_SPACE', 'full'));
    await test.connect({ clientId: 'c' });
    replace.mockRestore();
    expect(await recorded()).toEqual(['c 3 cleanStart']);
  });
});

it('names both possible causes for queued messages that vanish while their broker is down', async () => {
  await start();
  await offline('billing', 'orders/#');
  await publish(2, ['orders/us']);
  await restartAfter('10s', emptyLog);
  await pass(7);
  expect(heard).toMatchObject([{ cause: 'retention', details: expect.stringMatching(/retention.*unless.*full disk/) }]);
});

it('says that it is unknown whether a message from before a restart was readable when it was queued', async () => {
  await start();
  await offline('billing', 'orders/#');
  await publish(2, ['orders/us']);
  await test.close();
  const { meta, storage, clock } = test;
  await start({ meta, storage, clock, auth: { acl: { rules: ['deny subscribe orders/us', 'allow all #'] } } });
  await respond(await resume('billing'));
  expect(heard).toMatchObject([{ cause: 'notAuthorized', details: expect.stringContaining('unknown'), messages: 2 }]);
});

it('records the unacknowledged messages of an ended replay, if a shutdown cannot save them', async () => {
  await start({ engine: { streams: ['orders orders/#'] } });
  const client = await online('billing', ['$replay/earliest/orders/eu', '$replay/earliest/orders/us']);
  await publish(2, ['orders/eu', 'orders/us']);
  await test.idle();
  expect(client.take()).toHaveLength(4);
  await client.unsubscribe('$replay/earliest/orders/us');
  jest.spyOn(Qos2SessionLog.prototype, 'appendSaved').mockRejectedValueOnce(new Error('down'));
  await test.restart();
  expect(await respond(await resume('billing'))).toBe(2);
  expect(await recorded()).toEqual(['billing ~2 unsubscribed']);
});

describe('A replay', () => {
  const engine = { streams: ['jobs jobs/#'] };

  it.each([
    ['latest', 0, []],
    ['3s', 0, []],
    ['offset-1000', 0, ['c 7 unsubscribed', 'c ~1 unsubscribed']],
    ['earliest', 0, []],
    ['3s', 1, []],
  ] as const)(
    'from %s records what a SUBSCRIBE with Retain Handling %i skips',
    async (from, retainHandling, expected) => {
      await start({ engine });
      const filter = `$replay/${from}/jobs/#`;
      const client = await online('c', filter, { properties: { receiveMaximum: 1 } });
      await publish(5, ['jobs/1']);
      await pass(5);
      await publish(3, ['jobs/1']);
      await client.receive('publish');
      await client.subscribe(filter, { qos: 1, retainHandling });
      expect(await recorded()).toEqual(expected);
      await test.restart();
      const delivered = await respond(await resume('c'));
      const repeated = from === 'earliest' ? 1 : 0; // the message in flight is also the first of the new replay
      const exact = heard.filter(({ isExact }) => isExact);
      expect(exact.reduce((sum, { messages }) => sum + messages, delivered)).toBe(8 + repeated);
    },
  );

  it('keeps its backlog if its restart cannot be stored [alone: mocks the stores]', async () => {
    await start({ engine });
    const client = await online('c', '$replay/offset-1000/jobs/#', { properties: { receiveMaximum: 1 } });
    await publish(5, ['jobs/1']);
    await client.receive('publish');
    await pass(2);
    jest.spyOn(test.storage, 'commitOffsets').mockRejectedValueOnce(new StorageError('UNAVAILABLE', 'down'));
    await client.subscribe('$replay/offset-1000/jobs/#', { qos: 1 });
    expect([await respond(await resume('c')), await recorded()]).toEqual([5, []]);
  });

  it('that has ended records the messages in flight that retention deletes', async () => {
    await start({ engine });
    const client = await online('c', '$replay/latest/jobs/#');
    await publish(2, ['jobs/1']);
    await pass(1);
    client.take();
    await client.unsubscribe('$replay/latest/jobs/#');
    client.disconnect();
    await emptyLog();
    await pass(7);
    await test.restart();
    expect([await respond(await resume('c')), await recorded()]).toEqual([0, ['c ~2 retention!', 'c ~2 unsubscribed']]);
  });

  it('records its backlog if no stream covers it any more [alone: changes a stream]', async () => {
    await start({ engine });
    await offline('c', '$replay/latest/jobs/#');
    await publish(3, ['jobs/1']);
    await test.close();
    const { meta, storage, clock } = test;
    await meta.put('mqtt/default/streams', JSON.stringify({ step: 9, active: { streams: [], storages: [] } }));
    await start({ meta, storage, clock });
    expect(await recorded()).toEqual(['c 3 operator!']);
  });
});

it('messages in flight that retention has deleted are not recorded again with their session', async () => {
  await start();
  const client = await online('c', 'a', expiring(10));
  await publish(3, ['a']);
  await pass(1);
  client.disconnect();
  await emptyLog();
  await pass(10);
  expect(await recorded()).toEqual(['c ~3 retention!']);
});

it('a lower retention records the dead letters that it deletes [alone: changes a stream]', async () => {
  await start({ engine: { queues: { g: { deliveriesMax: 1 } }, streams: ['refused $refused/#'] } });
  const worker = await online('c', GROUP);
  await publish(3, ['jobs/1']);
  await respond(worker, ReasonCode.unspecifiedError);
  await pass(2);
  await Promise.all([test.broker.streams.set(['refused keep=1s $refused/#']), pass(1)]);
  expect(await recorded()).toEqual([`${GROUP} ~3 deadLetterDeleted!`, 'refused 3 operator!']);
});

it.each([0, 2])(
  'a trim during a metadata outage is no retention, unlike the loss of %i later messages [alone: mocks the stores]',
  async (later) => {
    await start({ engine: { trimIntervalMs: 1_000 } });
    await offline('c', 'a');
    await publish(3, ['a']);
    await offline('late', 'b');
    await publish(later, ['b']);
    await pass(2);
    const outage = jest.spyOn(test.meta, 'put').mockRejectedValue(new MetaError('UNAVAILABLE', 'no leader'));
    expect(await respond(await resume('c'))).toBe(3);
    await pass(3);
    expect(await test.storage.describeShard('mqtt/default/messages/0')).toMatchObject({ logStart: 3 });
    await emptyLog();
    outage.mockRestore();
    await test.kill();
    // The outdated checkpoint cannot tell whose the later ones were.
    expect(await recorded()).toEqual(later === 0 ? [] : ['c ~2 retention!', 'late ~2 retention!']);
  },
);

it.each([
  ['unknown', undefined, 0],
  ['low', { bytes: 0, freeBytes: 0 }, 0],
  ['unknown', undefined, 1],
])(
  'a trim before the last checkpoint could be read is no retention, if the free space is %s [alone: mocks the stores]',
  async (_, space, lost) => {
    await start({ engine: { trimIntervalMs: 1_000 } });
    await offline('c', 'a');
    await publish(3, ['a']);
    await pass(2);
    jest.spyOn(test.storage, 'describeSpace').mockResolvedValue(space);
    const range = test.meta.range.bind(test.meta);
    const outage = jest.spyOn(test.meta, 'range').mockImplementation(async (request) => {
      if ('prefix' in request && request.prefix.includes('/retention/'))
        throw new MetaError('UNAVAILABLE', 'no leader');
      return await range(request);
    });
    await restartAfter('1s', () => test.storage.trim('mqtt/default/messages/0', lost));
    expect(await respond(await resume('c'))).toBe(3 - lost);
    await pass(3);
    // A mark would hide what retention has deleted, so that trim waits.
    expect(await test.storage.describeShard('mqtt/default/messages/0')).toMatchObject({ logStart: lost || 3 });
    await test.close();
    outage.mockRestore();
    await test.restart();
    expect(await recorded()).toEqual(lost === 0 ? [] : ['c ~1 retention!']);
  },
);

describe('The end of a session', () => {
  it('is counted exactly among other queues, is reported to the application, and survives a crash', async () => {
    await start({ engine: { sessionExpirySecondsMax: 4 } });
    await offline('expires', 'a', expiring(3));
    await offline('capped', ['a', '+']);
    await online('restarts', 'b', { properties: { receiveMaximum: 2 } });
    await publish(5, ['a', 'b']);
    await test.connect({ clientId: 'restarts' });
    const expected = ['capped 10 sessionExpiryLimit!', 'expires 5 sessionExpired', 'restarts 5 cleanStart'];
    expect(await recorded()).toEqual(expected);
    expect(test.broker.stats).toMatchObject({ lossesUnconfirmed: 0, messagesDiscarded: { cleanStart: 5 } });
    expect(heard).toHaveLength(3);
    expect(heard[0]).toMatchObject({ queue: 'restarts', cause: 'cleanStart', messages: 5, isRoutine: true });
    await test.kill();
    expect(await recorded()).toEqual(expected);
  });

  it('is a takeover if another user causes it', async () => {
    await start({
      auth: { sessionTakeover: 'any', anonymous: 'everywhere' },
      hooks: { authenticators: [{ authenticate: ({ username }) => ({ kind: 'accepted', username }) }] },
    });
    await offline('backend', 'a', { username: 'ann' });
    await publish(3, ['a']);
    await resume('backend', { username: 'bob' });
    expect(await recorded()).toEqual(['backend 3 takeover!']);
  });

  it('during a downtime is recorded only for the queues that had messages', async () => {
    await start();
    for (const id of ['a', 'b', 'c']) await offline(id, id, expiring(5));
    await publish(300, ['b']);
    await restartAfter('10s');
    expect(await recorded()).toEqual(['b 300 sessionExpired']);
  });

  it('is recorded by a shutdown that follows at once, even if the hook throws', async () => {
    await start({ hooks: { onDiscard: () => JSON.parse('') } });
    await offline('c', 'a');
    await publish(3, ['a']);
    await test.connect({ clientId: 'c' });
    await test.restart();
    expect(await recorded()).toEqual(['c 3 cleanStart']);
  });

  it('is only counted for a clean session, whose full queue is recorded', async () => {
    await start({ engine: { queuedMessagesMax: 4 } });
    const client = await online('c', 'a', { properties: { sessionExpiryInterval: 0, receiveMaximum: 1 } });
    for (let n = 0; n < 7; n++)
      await test.running.publishAsBroker({ topicName: 'a', payload: Buffer.alloc(1), qos: 1 });
    client.disconnect();
    expect(await recorded()).toEqual(['c 2 queueFull!']);
    expect(test.broker.stats.messagesDiscarded.sessionEnded).toBe(4);
  });
});

describe.each([
  ['a session', 'jobs/#', 'c', ''],
  ['a replay', '$replay/latest/jobs/#', 'c', ''],
  ['a share group', GROUP, GROUP, '!'],
])('The queue of %s records', (_, filter, queue, mark) => {
  const engine = { streams: filter.startsWith('$replay') ? ['jobs keep=20s jobs/#'] : [], messageRetentionMs: 20_000 };

  it('the expiry of the session, and of its messages', async () => {
    await start({ engine });
    await offline('c', filter, expiring(3));
    await publish(3, ['jobs/1']);
    await publish(2, ['jobs/1'], { messageExpiryInterval: 1 });
    expect(await recorded()).toEqual([`${queue} 2 expired${mark}`, `${queue} 3 sessionExpired${mark}`]);
  });

  it('expired, oversized, blocked and rejected messages', async () => {
    await start({ engine, hooks: { onDeliver: ({ topicName }) => (topicName === 'jobs/blocked' ? 'drop' : 'send') } });
    await offline('c', filter);
    await publish(1, ['jobs/1'], { messageExpiryInterval: 1 });
    await publish(2, ['jobs/1'], { contentType: 'x'.repeat(500) });
    await publish(3, ['jobs/blocked']);
    await publish(4, ['jobs/1']);
    await pass(2);
    await respond(await resume('c', { properties: { maximumPacketSize: 400 } }), ReasonCode.unspecifiedError);
    const causes = [`1 expired${mark}`, '2 tooLarge!', `3 hook${mark}`, `4 rejected${mark}`];
    expect(await recorded()).toEqual(causes.map((cause) => `${queue} ${cause}`));
  });

  it.each(['stays offline', 'returns at once', 'returns after a restart'])(
    'retention once if the client %s',
    async (how) => {
      await start({ engine });
      await offline('c', filter);
      await offline('idle', 'other');
      await publish(6, ['jobs/1']);
      await pass(how === 'returns after a restart' ? 15 : 22);
      if (how === 'returns after a restart') await restartAfter('10s', emptyLog);
      await publish(1, ['jobs/1']); // memory storage applies retention on append
      if (how === 'stays offline') expect(await recorded()).toEqual([`${queue} ~6 retention!`]);
      expect(await respond(await resume('c'))).toBe(1);
      await test.restart();
      expect(await recorded()).toEqual([`${queue} ~6 retention!`]);
    },
  );

  it('what a stream received just before a crash, and deleted before the restart [alone: one checkpoint]', async () => {
    await start({ engine: { streams: ['jobs jobs/#'] } });
    await offline('c', filter);
    await publish(6, ['jobs/1']);
    await pass(7);
    const { key, value } = at((await test.meta.range({ prefix: 'mqtt/default/retention/' })).kvs, 0);
    await publish(2, ['jobs/1']);
    await restartAfter('10s', async () => {
      await test.meta.put(key, value); // a crash writes no last checkpoint
      await emptyLog();
    });
    expect(await recorded()).toEqual([`${queue} ~8 retention!`]);
  });

  it('retention, and does not deliver the messages from a cached page', async () => {
    await start({ engine });
    await offline('c', filter);
    await offline('other', 'jobs/#');
    await publish(6, ['jobs/1']);
    await respond(await resume('other'));
    await emptyLog();
    expect(await recorded()).toEqual([`${queue} ~6 retention!`]);
    expect(test.running.admin.events({ kind: 'limit', limit: 1 })).toMatchObject([{ reason: 'retention' }]);
    expect(await respond(await resume('c'))).toBe(0);
  });

  it('a lower retention of its stream, which deletes at once [alone: changes a stream]', async () => {
    await start({ engine: { streams: ['jobs jobs/#'] } });
    await offline('c', filter);
    await publish(6, ['jobs/1']);
    await pass(30);
    await publish(1, ['jobs/1']);
    const createShard = test.storage.createShard.bind(test.storage);
    test.storage.createShard = (name, { retentionMs: _ms, ...config } = {}) => createShard(name, config); // the journal deletes much later
    await Promise.all([test.broker.streams.set(['jobs keep=20s jobs/#']), pass(1)]);
    await test.restart();
    expect(await respond(await resume('c'))).toBe(1);
    expect(await recorded()).toEqual([`${queue} 6 operator!`, 'jobs 6 operator!']);
  });

  it('nothing for messages that were delivered and then deleted', async () => {
    await start({ engine: { ...engine, trimIntervalMs: 2000 } });
    await offline('c', filter);
    await offline('idle', 'other');
    await publish(6, ['jobs/1']);
    await pass(7);
    await respond(await resume('c'));
    await pass(15);
    await test.kill();
    expect(await recorded()).toEqual([]);
  });
});

it('a declared queue records retention without a member, and expiry', async () => {
  await start({
    engine: {
      queues: { g: { filter: 'jobs/#', deliveriesMax: null, retryDelayMs: null } },
      messageRetentionMs: 20_000,
    },
  });
  await publish(6, ['jobs/1']);
  await pass(25);
  await publish(2, ['jobs/1'], { messageExpiryInterval: 1 }); // memory storage applies retention on append
  expect(await recorded()).toEqual([`${GROUP} ~6 retention!`]);
  expect(await respond(await online('c', GROUP))).toBe(0);
  expect(await recorded()).toEqual([`${GROUP} 2 expired!`, `${GROUP} ~6 retention!`]);
});

it.each([
  ['delivers', 3, []],
  ['loses in a restart', 0, [`${GROUP} ~3 retention!`]],
  ['is deleted with', 0, [`${GROUP} 3 operator!`]],
])('a queue %s the returned jobs that retention has deleted from the log', async (what, delivered, records) => {
  await start();
  await Promise.all([test.broker.admin.shareGroups.declare('g filter=jobs/#'), pass(1)]);
  const worker = await online('c', GROUP, expiring(0));
  await publish(3, ['jobs/1']);
  worker.disconnect();
  await emptyLog();
  expect(await recorded()).toEqual([]);
  if (what === 'loses in a restart') await test.restart();
  if (what === 'is deleted with') await Promise.all([test.broker.admin.shareGroups.delete('g'), pass(1)]);
  expect(await respond(await online('c', GROUP))).toBe(delivered);
  await test.restart();
  expect(await recorded()).toEqual(records);
});

it('a stream that starts again at offset 0 is recorded, even if it grows at once [alone: reuses offsets]', async () => {
  await start({ engine: { streams: ['jobs jobs/#'] } });
  await offline('c', 'jobs/#');
  await publish(3, ['jobs/1']);
  await restartAfter('1s', () => test.storage.deleteShard('mqtt/default/streams/0-jobs'));
  await publish(5, ['jobs/1']);
  expect(await recorded()).toEqual(['c ~3 retention!']);
  expect(await respond(await resume('c'))).toBe(5);
});

it('a queue among others is counted exactly, and is marked as an upper bound if there is no time to read it', async () => {
  await start();
  for (const id of ['a', 'b']) await offline(id, id);
  await publish(3, ['a', 'b', 'b']);
  const { admin } = test.running;
  const [one, all, hurried] = await Promise.all([
    admin.client('a', 1000),
    admin.clients({ countMs: 1000 }),
    admin.client('a', 0),
    test.idle(),
  ]);
  expect(one).toMatchObject({ waiting: 3, isWaitingExact: true });
  expect(all.clients.filter(({ state }) => state === 'away')).toMatchObject([{ waiting: 3 }, { waiting: 6 }]);
  expect(hurried).toMatchObject({ waiting: 7, isWaitingExact: false });
});

it('a message that expires during a stalled append is an upper bound, because a read can count it again', async () => {
  await start();
  await offline('c', 'a');
  const release = test.holdAppends();
  const published = test.broker.publish({ topicName: 'a', payload: Buffer.alloc(1), qos: 1, messageExpiryInterval: 1 });
  await pass(6);
  release();
  await published;
  expect(await recorded()).toEqual(['c ~1 expired']);
});

it.each([
  ['jobs/#', ['c 1 rejected', 'c 2 expired']],
  [GROUP, [`${GROUP} 1 rejected!`, `${GROUP} 2 expired!`]],
  ['$replay/earliest/jobs/#', ['c ~1 rejected', 'c ~2 expired']],
])('a restart repeats no exact count behind an unacknowledged message of %s', async (filter, expected) => {
  await start({ engine: { streams: ['jobs jobs/#'] } });
  await offline('c', filter);
  await publish(2, ['jobs/1']);
  await publish(2, ['jobs/1'], { messageExpiryInterval: 1 });
  await pass(2);
  const client = await resume('c');
  await client.receive('publish');
  client.ack(PacketType.puback, (await client.receive('publish')).packetId, ReasonCode.unspecifiedError);
  await pass(2);
  await test.restart();
  expect(await respond(await resume('c'))).toBe(1);
  expect(await recorded()).toEqual(expected);
});

it('the expired messages that a session cannot remember are an upper bound', async () => {
  await start({ engine: { inflightMax: 2 } });
  await offline('c', 'a');
  await publish(1, ['a']);
  await publish(65, ['a'], { messageExpiryInterval: 1 });
  await pass(2);
  await resume('c');
  expect(await recorded()).toEqual(['c ~65 expired']);
});

it('a change of the filter and a restart repeat no job that is recorded or delivered', async () => {
  await start();
  await test.broker.admin.shareGroups.declare('g filter=jobs/1');
  await publish(2, ['jobs/1']);
  await publish(2, ['jobs/1'], { messageExpiryInterval: 1 });
  await pass(2);
  const worker = await online('old', '$share/g/jobs/1', expiring(0));
  await worker.receive('publish');
  worker.puback((await worker.receive('publish')).packetId);
  await pass(1);
  await test.broker.admin.shareGroups.declare('g filter=jobs/#', { replacesFilter: 'jobs/1' });
  await test.restart();
  expect(await respond(await online('new', GROUP))).toBe(1);
  expect(await recorded()).toEqual(['$share/g/jobs/1 2 expired!']);
});

it('a waiting retry that retention deletes is recorded once', async () => {
  await start({ engine: { queues: { g: { deliveriesMax: 3, retryDelayMs: 20_000 } } } });
  const worker = await online('c', GROUP);
  await publish(1, ['jobs/1']);
  await respond(worker, ReasonCode.unspecifiedError);
  await emptyLog();
  await pass(30);
  expect(test.broker.stats.messagesDiscarded.retention).toBe(1);
});

it('retention removes a waiting retry and the jobs behind it at once, which frees their key', async () => {
  await start({
    engine: { queues: { g: { filter: 'jobs/#', strategy: 'hash_topic', deliveriesMax: 3, retryDelayMs: 3_600_000 } } },
  });
  const worker = await online('c', GROUP);
  await publish(5, ['jobs/1']);
  expect(await respond(worker, ReasonCode.unspecifiedError)).toBe(1);
  await emptyLog();
  expect(await recorded()).toEqual([`${GROUP} ~5 retention!`]);
  await publish(1, ['jobs/1']);
  expect(await respond(worker)).toBe(1);
  await test.restart();
  expect(await recorded()).toEqual([`${GROUP} ~5 retention!`]);
});

it('retention is recorded for a message in flight whose subscription to a stream has ended', async () => {
  await start({ engine: { streams: ['jobs jobs/#'] } });
  const client = await online('c', 'jobs/#');
  await publish(1, ['jobs/1']);
  await client.receive('publish');
  await client.unsubscribe('jobs/#');
  client.disconnect();
  await emptyLog();
  expect(await recorded()).toEqual(['c ~1 retention!', 'c ~1 unsubscribed']);
});

it('a backlog is recorded if the rules at startup deny it, and are reloaded before its client returns', async () => {
  await start();
  await offline('c', 'a');
  await publish(3, ['a']);
  await test.close();
  const { meta, storage, clock } = test;
  const rules = ['deny subscribe a', 'allow all #'];
  await start({ meta, storage, clock, auth: { acl: { rules } } });
  await test.broker.reconfigure({ rules: ['deny subscribe b', ...rules], limits: {} });
  await resume('c');
  expect(await recorded()).toEqual(['c 3 revoked!']);
});

it.each([
  ['cleanStart', () => test.connect({ clientId: 'c' })],
  ['retention', emptyLog],
])('an offline replay whose stream was renamed records %s [alone: changes a stream]', async (cause, discard) => {
  await start({ engine: { streams: ['old jobs/#'] } });
  await offline('c', '$replay/latest/jobs/#');
  await publish(3, ['jobs/1']);
  await test.close();
  const { meta, storage, clock } = test;
  await start({ meta, storage, clock, engine: { streams: ['new jobs/#'] } });
  await publish(2, ['jobs/1']);
  await discard();
  await pass(7);
  expect(test.broker.stats.messagesDiscarded).toMatchObject({ [cause]: 5 });
});

it('a session that expires during a metadata outage keeps its cause', async () => {
  await start({ engine: { sessionExpirySecondsMax: 2 } });
  await offline('c', 'a');
  await publish(3, ['a']);
  const outage = jest.spyOn(test.meta, 'transact').mockRejectedValue(new MetaError('UNAVAILABLE', 'no leader'));
  await pass(4);
  expect(heard).toEqual([]);
  outage.mockRestore();
  expect(await recorded()).toEqual(['c 3 sessionExpiryLimit!']);
});

it.each([
  ['waits', 2 ** 40, 0],
  ['frees a full disk', 0, 3],
])('without its retention checkpoint, a trim %s [alone: mocks the stores]', async (_, freeBytes, expected) => {
  await start({ engine: { trimIntervalMs: 1_000 } });
  const logStart = async () => (await test.storage.describeShard('mqtt/default/messages/0')).logStart;
  await offline('c', 'a');
  await publish(3, ['a']);
  await pass(2);
  jest.spyOn(test.storage, 'describeSpace').mockResolvedValue({ bytes: 0, freeBytes });
  const outage = jest.spyOn(test.meta, 'put').mockRejectedValue(new MetaError('UNAVAILABLE', 'no leader'));
  expect(await respond(await resume('c'))).toBe(3);
  await pass(3);
  expect(await logStart()).toBe(expected);
  outage.mockRestore();
  await pass(3);
  expect(await logStart()).toBe(3);
});

it('a restored message in flight that was compacted during the backup is no loss to retention [alone: reads no cache]', async () => {
  await start();
  await online('c', 'a');
  await publish(1, ['a']);
  const { shard, end } = await test.storage.describeShard('mqtt/default/messages/0');
  await test.storage.reclaimRecords(shard, { bounds: [0, end], examinedTo: end, urgency: 'urgent' });
  expect(await respond(await resume('c'))).toBe(0);
  expect(await recorded()).toEqual([]);
});

it('an operator deletes a session at once, even if its disconnect time is in the future [alone: sets the clock]', async () => {
  await start();
  await offline('c', 'a');
  await publish(3, ['a']);
  test.clock.setWallTime(test.clock.wallTime() - 1_500);
  await test.broker.admin.disconnectClient('c', 'session');
  await test.restart();
  expect((await resume('c')).connack.sessionPresent).toBe(false);
  expect(await recorded()).toEqual(['c 3 operator!']);
});

it('a job is queued once if it arrives while a filter waits for the deletion of its earlier cursor [alone: queues in memory]', async () => {
  await start();
  const { shareGroups } = test.broker.admin;
  await shareGroups.declare('g filter=jobs/#');
  let finishDeletion = () => {};
  jest.spyOn(test.storage, 'deleteGroup').mockReturnValueOnce(new Promise((resolve) => (finishDeletion = resolve)));
  await shareGroups.declare('g filter=jobs/1', { replacesFilter: 'jobs/#' });
  await pass(1);
  const changed = shareGroups.declare('g filter=jobs/#', { replacesFilter: 'jobs/1' });
  await test.idle();
  await publish(1, ['jobs/1']);
  finishDeletion();
  await changed;
  expect(await respond(await online('c', GROUP))).toBe(1);
});

it('UNSUBSCRIBE records the unsent messages that no other filter keeps', async () => {
  await start();
  const client = await online('c', ['a/#', 'a/kept'], { properties: { receiveMaximum: 1 } });
  await publish(4, ['a/lost', 'a/kept']);
  await client.receive('publish');
  await client.unsubscribe('a/#');
  expect(await recorded()).toEqual(['c 3 unsubscribed', 'c ~1 unsubscribed']);
  await test.restart();
  expect([await respond(await resume('c')), await recorded()]).toEqual([5, ['c 3 unsubscribed', 'c ~1 unsubscribed']]);
});

it('a lower limit that invalidates a stored subscription records its backlog', async () => {
  await start();
  await offline('c', 'a/b/c/d/e/f/g/h/i/#');
  await publish(3, ['a/b/c/d/e/f/g/h/i']);
  await test.close();
  const { meta, storage, clock } = test;
  await start({ meta, storage, clock, engine: { topicLevelsMax: 8 } });
  expect(await recorded()).toEqual(['c 3 operator!']);
});

it('dead letters are recorded when retention deletes them, unless they were resent', async () => {
  await start({
    engine: { queues: { g: { deliveriesMax: 1 }, h: { deliveriesMax: 1 } }, streams: ['refused keep=20s $refused/#'] },
  });
  const [first, second] = [await online('g', GROUP), await online('h', '$share/h/jobs/#')];
  await publish(3, ['jobs/1']);
  for (const worker of [first, second]) await respond(worker, ReasonCode.unspecifiedError);
  await test.broker.admin.shareGroups.resend(GROUP);
  expect(await respond(first)).toBe(3);
  expect(await recorded()).toEqual([]);
  await pass(15);
  await publish(1, ['jobs/1']);
  await respond(first, ReasonCode.unspecifiedError);
  expect(await recorded()).toEqual(['$share/h/jobs/# ~3 deadLetterDeleted!']);
});

it('resends nothing to a listed group without a subscription', async () => {
  await start({ engine: { queues: { g: { deliveriesMax: 1 } } } });
  const { shareGroups } = test.broker.admin;
  const resent = (await shareGroups.list()).map(({ name }) => shareGroups.resend(name));
  expect(await Promise.all(resent)).toEqual([{ deadLetters: 0, isComplete: true }]);
  await expect(shareGroups.resend('$share/other/')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});
