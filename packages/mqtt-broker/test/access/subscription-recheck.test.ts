import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { until } from '@robustmq/stdx/internal/waits';
import { AccessStore } from '../../src/access/access-store.js';
import type { Authorizer } from '../../src/access/authorizer.js';
import { REVOCATION_WRITES_MAX } from '../../src/engine/subscribe/subscription-recheck.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { TestBroker } from '../../src/testing/index.js';

const turn = () => new Promise((resolve) => setImmediate(resolve));

it('A session with very many subscriptions is reauthorized in time slices, and reads nothing denied in between [alone: counts turns]', async () => {
  let asked = 0;
  let questionMs = 0;
  const authorizer: Authorizer = {
    mayPublish: () => 'allow',
    maySubscribe: () => {
      asked++;
      broker.clock.advance(questionMs);
      return 'allow';
    },
  };
  const meta = createMemoryMeta();
  await using broker = await TestBroker.start({ meta, hooks: { authorizer } });
  const reader = await broker.connect({ clientId: 'reader' });
  const others = await Promise.all(Array.from({ length: 8 }, () => broker.connect())); // enough for a batch
  const filters = Array.from({ length: 2000 }, (_, i) => `open/${i}`);
  await reader.subscribe([...filters, 'secret/#']);
  for (const other of others) await other.subscribe('secret/#');
  const publish = (topicName: string) => broker.broker.publish({ topicName, payload: '', qos: 0 });
  const seen = () => reader.take().map((packet) => (packet.type === 'publish' ? packet.topicName : packet.type));
  const member = await broker.connect();
  for (const client of [reader, member]) await client.subscribe('$share/group/secret/shared', { qos: 1 });
  await publish('secret/before');
  await broker.idle();
  expect(seen()).toEqual(['secret/before']);

  asked = 0;
  questionMs = 0.1;
  await new AccessStore(meta).setRules('10', ['deny subscribe client=reader secret/#', 'allow all #']);
  let most = 0;
  let shared = 0;
  for (let turns = 0, before = 0; asked < filters.length; turns++, before = asked) {
    if (turns > 10_000) throw new RangeError('it does not come to an end');
    await turn();
    most = Math.max(most, asked - before);
    if (asked === 0) continue;
    await publish('secret/between');
    await publish('open/1');
    await broker.broker.publish({ topicName: 'secret/shared', payload: '', qos: 1 });
    shared++;
  }
  expect(most).toBeLessThan(filters.length / 2);
  await broker.idle();
  await publish('secret/after');
  await publish('open/after');
  await publish('open/2');
  await broker.idle();
  const topics = seen();
  expect(new Set(topics)).toEqual(new Set(['open/1', 'open/2']));
  expect(topics.length).toBeGreaterThan(4);
  expect(member.take()).toHaveLength(shared); // nothing is lost to the group
  expect(broker.broker.stats.subscriptions).toBe(filters.length + others.length + 2);
});

it('A second rule change between two batches leaves a wildcard subscription filtered [alone: counts turns]', async () => {
  let asked = 0;
  const authorizer: Authorizer = {
    mayPublish: () => 'allow',
    maySubscribe: () => {
      asked++;
      broker.clock.advance(0.1);
      return 'allow';
    },
  };
  const meta = createMemoryMeta();
  const rules = new AccessStore(meta);
  await rules.setRules('10', ['allow all acme/#']);
  await using broker = await TestBroker.start({ meta, hooks: { authorizer } });
  const reader = await broker.connect();
  const filters = ['#', ...Array.from({ length: 2000 }, (_, i) => `acme/${i}`)];
  await reader.subscribe(filters);
  const other = await broker.connect(); // its check separates the reader's two checks
  await other.subscribe(filters.slice(1));

  asked = 0;
  await rules.setRules('20', ['allow subscribe firmware/1']);
  await until(() => asked > 0, { step: turn });
  await rules.setRules('30', ['allow subscribe firmware/2']);
  expect(asked).toBeLessThan(filters.length / 2);
  let published = 0;
  const step = async () => {
    await broker.broker.publish({ topicName: 'globex/payroll', payload: `${published++}`, qos: 0 });
    await turn();
  };
  await until(() => asked >= 3 * filters.length, { step });
  await broker.broker.publish({ topicName: 'acme/last', payload: 'own', qos: 0 });
  await broker.idle();
  expect(reader.take()).toMatchObject([{ topicName: 'acme/last' }]);
});

it('A reconnecting client with very many subscriptions is reauthorized in time slices before it is sent anything', async () => {
  let asked = 0;
  let questionMs = 0;
  const authorizer: Authorizer = {
    mayPublish: () => 'allow',
    maySubscribe: () => {
      asked++;
      broker.clock.advance(questionMs);
      return 'allow';
    },
  };
  const meta = createMemoryMeta();
  const rules = new AccessStore(meta);
  await using broker = await TestBroker.start({ meta, hooks: { authorizer } });
  const durable = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;
  const reader = await broker.connect(durable);
  const filters = ['early', ...Array.from({ length: 4000 }, (_, i) => `open/${i}`), 'secret/#'];
  await reader.subscribe(filters, { qos: 1 });
  reader.disconnect();
  await broker.idle();
  for (const topicName of ['early', 'secret/1', 'open/1'])
    await broker.broker.publish({ topicName, payload: '', qos: 1 });
  await rules.setRules('10', ['deny subscribe secret/#', 'allow all #']);
  await broker.idle();

  asked = 0;
  questionMs = 0.1;
  let isBack = false;
  const returned = broker.connect(durable).finally(() => {
    isBack = true;
  });
  let most = 0;
  for (let before = 0; !isBack; before = asked) {
    await turn();
    most = Math.max(most, asked - before);
    if (before === 0 && asked > 0)
      await rules.setRules('10', ['deny subscribe secret/#', 'deny subscribe early', 'allow all #']);
  }
  const again = await returned;
  questionMs = 0;
  await broker.idle();
  expect(asked).toBeGreaterThanOrEqual(filters.length - 1); // the rules deny one without calling the authorizer
  expect(most).toBeLessThan(1000);
  expect(again.take().map((packet) => (packet.type === 'publish' ? packet.topicName : packet.type))).toEqual([
    'open/1',
  ]);
  expect(broker.broker.stats.subscriptions).toBe(filters.length);
});

/** Revokes a subscription of each of many persistent sessions, while no write of a session completes. */
async function revokeFleet() {
  const broker = await TestBroker.start();
  const durable = { cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  const fleet = await Promise.all(
    Array.from({ length: 2 * REVOCATION_WRITES_MAX + 10 }, () => broker.connect(durable)),
  );
  await Promise.all(fleet.map((client, i) => client.subscribe(`$share/group-${i}/secret`, { qos: 1 })));
  await broker.idle();
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const writes = { begun: 0, ended: 0, most: 0 };
  const { write } = SessionStore.prototype;
  jest.spyOn(SessionStore.prototype, 'write').mockImplementation(async function (this: SessionStore, ...args) {
    writes.most = Math.max(writes.most, ++writes.begun - writes.ended);
    await released;
    return await write.apply(this, args).finally(() => writes.ended++);
  });
  await new AccessStore(broker.meta).setRules('10', ['deny subscribe secret', 'allow all #']);
  await broker.idle();
  const close = () => {
    release();
    jest.restoreAllMocks();
    return broker.close();
  };
  return { broker, fleet, writes, release, [Symbol.asyncDispose]: close };
}

it('A rule change cuts off a whole fleet at once, and writes a bounded number of its sessions at a time [alone: counts writes]', async () => {
  await using revoked = await revokeFleet();
  const { broker, fleet, writes, release } = revoked;
  expect(broker.broker.stats.subscriptions).toBe(0);
  await broker.broker.publish({ topicName: 'secret', payload: '', qos: 1 });
  await broker.idle();
  expect(fleet.flatMap((client) => client.take())).toEqual([]);

  release();
  await until(() => writes.ended === fleet.length);
  expect(writes.most).toBe(REVOCATION_WRITES_MAX);
  await broker.kill();
  expect(broker.broker.stats).toMatchObject({ sessions: fleet.length, subscriptions: 0 });
});

it('A shutdown stores the revocations that still wait for their write [alone: counts writes]', async () => {
  await using revoked = await revokeFleet();
  const { broker, fleet, release } = revoked;
  const closed = broker.broker.close();
  await broker.idle();
  release();
  await closed;
  await broker.restart();
  expect(broker.broker.stats).toMatchObject({ sessions: fleet.length, subscriptions: 0 });
});
