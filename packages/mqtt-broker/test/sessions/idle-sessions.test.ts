// Persistent sessions that receive no messages. A fleet has tens of thousands of them most of the time.

import { describe, expect, it } from '@jest/globals';
import type { ShardId } from '@robustmq/storage-adapter';
import { durable, ENGINE_OPTIONS, settle, useEngine, will } from '../support/engine-fixture.js';

const run = useEngine();
const TRIM_MS = 60_000;

/** Counts the messages that are still stored. */
async function kept(): Promise<number> {
  const shards = await run.disk.listShards('mqtt/default/messages/');
  const found = await Promise.all(shards.map((id: ShardId) => run.disk.describeShard(id)));
  return found.reduce((total, { logStart, end }) => total + end - logStart, 0);
}

async function publishToOthers(count: number): Promise<void> {
  const other = await run.connect(durable('other'));
  other.subscribe('other/#');
  const publisher = await run.connect({ clientId: 'p' });
  for (let i = 0; i < count; i++) publisher.publish(`other/${i}`, `${i}`);
  await settle();
  expect(other.payloads).toHaveLength(count);
}

describe('an idle persistent session', () => {
  it('does not pin the log while its client is offline, unlike a session with queued messages', async () => {
    const away = await run.connect(durable('away'));
    away.subscribe('mine');
    await away.drop();
    await publishToOthers(200);
    await run.clock.advanceAndSettle(TRIM_MS);
    expect(await kept()).toBe(0);
    const publisher = await run.connect({ clientId: 'p' });
    publisher.publish('mine', 'at last');
    await publishToOthers(50);
    await run.clock.advanceAndSettle(TRIM_MS);
    expect(await kept()).toBeGreaterThan(0);
    const back = await run.connect(durable('away'));
    await settle();
    expect(back.payloads).toEqual(['at last']);
  });

  it('does not pin the log after a crash either, although its cursor was never committed [alone: a cluster trims later]', async () => {
    for (const [clientId, filter] of [
      ['idle', 'none'],
      ['waiting', 'mine'],
    ] as const) {
      const client = await run.connect(durable(clientId));
      client.subscribe(filter);
      await client.drop();
    }
    await publishToOthers(200);
    const publisher = await run.connect({ clientId: 'p' });
    publisher.publish('mine', 'at last');
    await settle();
    await run.killAndRestart();
    await run.clock.advanceAndSettle(1000); // for the scan, which pauses between pages
    await run.clock.advanceAndSettle(TRIM_MS);
    expect(await kept()).toBe(1);
    const back = await run.connect(durable('waiting'));
    await settle();
    expect(back.payloads).toEqual(['at last']);
  });

  // Depending on when the scan reads the shard during an append, it may see a message that is not dispatched yet.
  it.each([0, 1, 2, 3])(
    'gets messages published during the startup scan for queued messages, %i iterations apart',
    async (turns) => {
      const away = await run.connect(durable('away'));
      away.subscribe('mine/#');
      await away.drop();
      await publishToOthers(200);
      await run.killAndRestart();
      const publisher = await run.connect({ clientId: 'p' });
      const sent = Array.from({ length: 40 }, (_, i) => `${i}`);
      for (const payload of sent) {
        publisher.publish(`mine/${payload}`, payload);
        for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
        run.clock.advance(2);
      }
      await run.clock.advanceAndSettle(1000);
      await settle();
      const back = await run.connect(durable('away'));
      expect(back.payloads.sort()).toEqual(sent.sort());
    },
  );

  it.each(['at QoS 0', 'in a share group'])(
    'does not pin the log after a crash when it subscribed %s [alone: a cluster trims later]',
    async (how) => {
      const idle = await run.connect(durable('idle'));
      if (how === 'at QoS 0') idle.subscribe('other/#', { qos: 0 });
      else idle.subscribe('$share/g/none');
      await idle.drop();
      await publishToOthers(200);
      await run.killAndRestart();
      await run.clock.advanceAndSettle(1000);
      await run.clock.advanceAndSettle(TRIM_MS);
      expect(await kept()).toBe(0);
    },
  );

  it('does not get messages again that it received at QoS 0 before it raised the QoS', async () => {
    const one = await run.connect(durable('one'));
    one.subscribe('other/#', { qos: 0 });
    await publishToOthers(20);
    expect(one.payloads).toHaveLength(20);
    one.subscribe('other/#', { qos: 1 });
    await settle();
    await run.engine.close();
    await run.start(ENGINE_OPTIONS);
    expect((await run.connect(durable('one'))).payloads).toEqual([]);
  });

  it('commits its cursor only after an acknowledgement, not for messages of other sessions', async () => {
    const one = await run.connect(durable('one'));
    one.subscribe('mine');
    await publishToOthers(200);
    const publisher = await run.connect({ clientId: 'p' });
    publisher.publish('mine', 'm');
    await settle();
    await run.clock.advanceAndSettle(TRIM_MS);
    expect(one.payloads).toEqual(['m']);
    expect(await run.disk.committedOffsets('mqtt/default/sessions/one')).toHaveLength(1);
  });

  it('gets nothing published before it subscribed, although a crash rewinds its cursor', async () => {
    const one = await run.connect(durable('one'));
    one.subscribe('mine');
    await publishToOthers(20);
    one.subscribe('other/#');
    await settle();
    await run.killAndRestart();
    const back = await run.connect(durable('one'));
    await settle();
    expect(back.payloads).toEqual([]);
  });
});

it('a session that was connected for longer than its expiry interval does not expire during the disconnect [alone: hours pass]', async () => {
  const hourMs = 3_600_000;
  const options = durable('dev', { expirySeconds: 7200, will: { ...will('gone'), retain: true } });
  await (await run.connect(options)).drop(); // the session's expiry timer is set, and checked once an hour
  const device = await run.connect(options);
  await run.clock.advanceAndSettle(3 * hourMs - 100);
  let store = () => {};
  run.storage.appendsWaitFor = new Promise((resolve) => {
    store = resolve;
  });
  const left = device.drop();
  await run.clock.advanceAndSettle(200);
  store();
  await left;
  await settle();
  expect((await run.connect(options)).sessionPresent).toBe(true);
});

it('a session with an expiry interval of several hours is removed when the interval has passed [alone: hours pass]', async () => {
  await (await run.connect(durable('dev', { expirySeconds: 3.5 * 3600 }))).drop();
  const sessions: number[] = [];
  for (let hour = 1; hour <= 4; hour++) {
    await run.clock.advanceAndSettle(3_600_000);
    await settle();
    sessions.push(run.engine.stats.sessions);
  }
  expect(sessions).toEqual([1, 1, 1, 0]);
});

describe('a persistent session that has received its QoS 2 messages', () => {
  /** Returns the length of the session log after its next snapshot. */
  async function entriesOfSnapshot(): Promise<number> {
    await run.clock.advanceAndSettle(1000); // cursors are committed
    await run.clock.advanceAndSettle(10_000); // a snapshot is due
    const [log] = await run.disk.listShards('mqtt/default/session-log');
    const { logStart, end } = await run.disk.describeShard(log as ShardId); // created by the first start
    return end - logStart;
  }

  it.each([
    ['stays away', 1000],
    ['is back, and its place was not committed', 0],
  ])('is no longer in the session log after a crash: its client %s', async (_, committedMs) => {
    const options = { ...ENGINE_OPTIONS, sessionLogEntriesMax: 100 };
    const idle = await run.connect(durable('idle'));
    idle.subscribe('mine', { qos: 2 });
    const publisher = await run.connect(durable('p'));
    for (const payload of ['first', 'second']) {
      publisher.publish('mine', payload, { qos: 2 });
      await settle();
    }
    await run.clock.advanceAndSettle(committedMs);
    await run.killAndRestart(options);
    const back = committedMs === 0 ? await run.connect(durable('idle')) : undefined;
    const busy = await run.connect(durable('busy'));
    busy.subscribe('other', { qos: 2 });
    const next = await run.connect({ clientId: 'next' });
    for (let i = 0; i < 100; i++) next.publish('other', `${i}`, { qos: 2 });
    await settle();
    expect([await entriesOfSnapshot(), idle.payloads, back?.payloads ?? []]).toEqual([1, ['first', 'second'], []]);
  });

  it('is no longer in the session log when PUBCOMP arrives after its cursor was committed', async () => {
    await run.killAndRestart({ ...ENGINE_OPTIONS, sessionLogEntriesMax: 100 });
    const idle = await run.connect(durable('idle', { acks: 'manual' }));
    idle.subscribe('mine', { qos: 2 });
    const publisher = await run.connect(durable('p'));
    for (const payload of ['first', 'second']) publisher.publish('mine', payload, { qos: 2 });
    await settle();
    for (const { packetId } of idle.received) idle.link.onPubrec(packetId, 0);
    await settle();
    for (const { packetId } of idle.received) {
      idle.link.onPubcomp(packetId, 0);
      await run.clock.advanceAndSettle(1000); // its cursor is committed
    }
    const busy = await run.connect(durable('busy'));
    busy.subscribe('elsewhere', { qos: 2 }); // in another shard
    await settle();
    for (let i = 0; i < 100; i++) publisher.publish('elsewhere', `${i}`, { qos: 2 });
    await settle();
    expect(await entriesOfSnapshot()).toBe(1);
  });
});
