// Durable sessions for which nothing comes: a fleet has tens of thousands of them, most of the time.

import { describe, expect, it } from '@jest/globals';
import type { ShardId } from '@robustmq/storage-adapter';
import { durable, ENGINE_OPTIONS, settle, useEngine, will } from './engine-fixture.js';

const run = useEngine();
const TRIM_MS = 60_000;

/** Messages that are still kept. */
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

describe('a durable session for which nothing comes', () => {
  it('does not hold the log while its client is away, and one for which something waits does', async () => {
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

  it('does not hold it after a kill either, although its place was never committed [alone: a cluster trims later]', async () => {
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
    await run.clock.advanceAndSettle(1000); // for the search, which rests between its pages
    await run.clock.advanceAndSettle(TRIM_MS);
    expect(await kept()).toBe(1);
    const back = await run.connect(durable('waiting'));
    await settle();
    expect(back.payloads).toEqual(['at last']);
  });

  // Depending on when the scan reads the shard during an append, it may see a message that is not dispatched yet.
  it.each([0, 1, 2, 3])('gets what is published while a start looks for what waits, %i turns apart', async (turns) => {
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
  });

  it.each(['at QoS 0', 'in a share group'])(
    'does not hold it after a kill when it subscribed %s [alone: a cluster trims later]',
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

  it('gets nothing again that it had at QoS 0 before it asked for more', async () => {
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

  it('is not committed with every message of others: only where something was acknowledged', async () => {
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

  it('gets nothing that was published before it subscribed, although a kill sets its place far back', async () => {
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

it('a session whose client was connected for longer than it may be away does not end while the client leaves [alone: hours pass]', async () => {
  const hourMs = 3_600_000;
  const options = durable('dev', { expirySeconds: 7200, will: { ...will('gone'), retain: true } });
  await (await run.connect(options)).drop(); // the time of the session is set, and looked at once an hour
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

describe('a durable session that has had its messages of QoS 2', () => {
  /** How long the session log is after its next snapshot. */
  async function entriesOfSnapshot(): Promise<number> {
    await run.clock.advanceAndSettle(1000); // places are committed
    await run.clock.advanceAndSettle(10_000); // a snapshot is due
    const [log] = await run.disk.listShards('mqtt/default/session-log');
    const { logStart, end } = await run.disk.describeShard(log as ShardId); // made by the first start
    return end - logStart;
  }

  it.each([
    ['stays away', 1000],
    ['is back, and its place was not committed', 0],
  ])('is not in the session log any more after a kill: its client %s', async (_, committedMs) => {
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

  it('is not in the session log any more when PUBCOMP comes after its place was committed', async () => {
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
      await run.clock.advanceAndSettle(1000); // its place is committed
    }
    const busy = await run.connect(durable('busy'));
    busy.subscribe('elsewhere', { qos: 2 }); // in another shard
    for (let i = 0; i < 100; i++) publisher.publish('elsewhere', `${i}`, { qos: 2 });
    await settle();
    expect(await entriesOfSnapshot()).toBe(1);
  });
});
