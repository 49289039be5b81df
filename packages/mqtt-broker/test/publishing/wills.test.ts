// Wills that storage does not accept immediately, and wills during a graceful shutdown.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import type { Discard } from '../../src/index.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { ENGINE_OPTIONS, durable as engineClient, settle, useEngine, will } from '../support/engine-fixture.js';
import { SmallEpochStorage } from '../support/small-epoch-storage.js';

let meta: MemoryMeta;
let broker: TestBroker;
let discards: Discard[];

const durable = (clientId: string) => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 10_000 },
});

const transient = (clientId: string) => ({ clientId, cleanStart: false });

function payloads(client: TestClient): string[] {
  return client.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));
}

/** Returns the messages published since the last call, sorted alphabetically. */
async function published(): Promise<string[]> {
  const watcher = await broker.connect(durable('watcher'));
  await broker.idle();
  const packets = watcher.take().flatMap((packet) => (packet.type === 'publish' ? [packet] : []));
  for (const { packetId } of packets) watcher.puback(packetId);
  await broker.idle();
  watcher.link.cut();
  await broker.idle();
  return packets.map(({ payload }) => payload.toString()).sort();
}

async function lose(...clients: readonly TestClient[]): Promise<void> {
  for (const client of clients) client.link.cut();
  await broker.idle();
}

const sessionsKept = async () =>
  (await meta.range({ prefix: 'mqtt/default/sessions/' })).kvs.map(({ key }) => key.split('/').at(-1));

describe('On storage with the epoch limit of a version 0.1.0 journal', () => {
  beforeEach(async () => {
    meta = createMemoryMeta();
    broker = await TestBroker.start({ meta, storage: new SmallEpochStorage({ clock: systemClock }) });
  });
  afterEach(() => broker.close());

  it.each([0, 1, 2] as const)(
    'a will of QoS %i reaches connected subscribers, and offline sessions except at QoS 0',
    async (qos) => {
      const away = await broker.connect(durable('away'));
      await away.subscribe('wills', { qos: 2 });
      await lose(away);
      const here = await broker.connect(durable('here'));
      await here.subscribe('wills', { qos: 2 });
      const plain = await broker.connect();
      await plain.subscribe('wills', { qos: 2 });
      await lose(await broker.connect({ ...transient('device'), will: { ...will('gone'), qos } }));
      expect(payloads(here)).toEqual(['gone']);
      expect(payloads(plain)).toEqual(['gone']);
      const back = await broker.connect(durable('away'));
      await broker.idle();
      expect(payloads(back)).toEqual(qos === 0 ? [] : ['gone']);
    },
  );
});

describe('While the disk is full, a will', () => {
  beforeEach(async () => {
    meta = createMemoryMeta();
    discards = [];
    broker = await TestBroker.start({ meta, hooks: { onDiscard: (discard) => void discards.push(discard) } });
    const watcher = await broker.connect(durable('watcher'));
    await watcher.subscribe('wills', { qos: 1 });
    watcher.link.cut();
    await broker.idle();
  });
  afterEach(() => broker.close());

  it('of a connected client survives a graceful shutdown', async () => {
    await broker.connect({ ...transient('t'), will: will('transient') });
    await broker.connect({ ...durable('d'), will: will('durable') });
    broker.failAppends('DISK_FULL');
    await broker.restart();
    expect(await published()).toEqual(['durable', 'transient']);
    await broker.restart();
    expect(await published()).toEqual([]);
    expect(await sessionsKept()).toEqual(['d', 'watcher']);
  });

  it.each(['kill', 'restart'] as const)('that is being retried survives a restart: %s', async (end) => {
    const clients = [
      await broker.connect({ ...transient('t'), will: will('transient') }),
      await broker.connect({ ...durable('d'), will: will('durable') }),
    ];
    broker.failAppends('DISK_FULL');
    await lose(...clients);
    await broker.advance('12s');
    await broker[end]();
    expect(await published()).toEqual(['durable', 'transient']);
  });

  it('is kept, with its session, until storage accepts it', async () => {
    const client = await broker.connect({ ...transient('t'), will: will('gone') });
    broker.failAppends('DISK_FULL');
    await lose(client);
    expect(await sessionsKept()).toEqual(['t', 'watcher']);
    broker.failAppends(undefined);
    await broker.advance('5s');
    expect(await sessionsKept()).toEqual(['watcher']);
    await broker.kill();
    expect(await published()).toEqual(['gone']);
  });

  it('waits for as long as that lasts', async () => {
    const clients = [
      await broker.connect({ ...transient('t'), will: will('transient') }),
      await broker.connect({ ...durable('d'), will: will('durable') }),
    ];
    broker.failAppends('DISK_FULL');
    await lose(...clients);
    await broker.advance('10m');
    broker.failAppends(undefined);
    await broker.advance('5s');
    expect(await published()).toEqual(['durable', 'transient']);
    expect([await sessionsKept(), discards]).toEqual([['d', 'watcher'], []]);
  });

  it('is recorded if a newer message of its client supersedes it', async () => {
    broker.failAppends('DISK_FULL');
    await lose(await broker.connect({ ...transient('t'), will: will('offline') }));
    const back = await broker.connect(transient('t'));
    await broker.idle();
    broker.failAppends(undefined);
    back.publish({ topicName: 'wills', payload: 'online', qos: 1 });
    await broker.advance('5s');
    expect(await published()).toEqual(['online']);
    expect(discards).toMatchObject([{ queue: '$will/t', messages: 1, isRoutine: true }]);
  });

  it('replaces the older retained message of its client, also after a reconnect and a restart', async () => {
    const device = await broker.connect({ ...durable('d'), will: { ...will('offline'), retain: true } });
    device.publish({ topicName: 'wills', payload: 'online', qos: 1, retain: true });
    await broker.advance('1s');
    broker.failAppends('DISK_FULL');
    await lose(device);
    (await broker.connect(durable('d'))).disconnect();
    await broker.advance('1s');
    await broker.restart();
    await broker.advance('2s');
    expect(String(broker.running.admin.topic('wills').retained?.payload)).toBe('offline');
  });

  it('is recorded if the broker stops after a new session has replaced its own', async () => {
    broker.failAppends('DISK_FULL');
    await lose(await broker.connect({ ...transient('t'), will: will('offline') }));
    await broker.connect(transient('t'));
    await broker.restart();
    expect(discards).toMatchObject([{ queue: '$will/t', isRoutine: false }]);
  });

  it('is recorded if its client has too many newer ones', async () => {
    broker.failAppends('DISK_FULL');
    const names = Array.from('abcdefghijkl');
    for (const name of names) await lose(await broker.connect({ ...transient('t'), will: will(name) }));
    await broker.advance('5s');
    broker.failAppends(undefined);
    await broker.advance('5s');
    expect(await published()).toEqual(names.slice(3));
    expect(discards).toMatchObject(
      names.slice(0, 3).map(() => ({ queue: '$will/t', cause: 'queueFull', messages: 1 })),
    );
  });

  it('is published in addition to the will of the next connection, whichever is first', async () => {
    const first = await broker.connect({ ...durable('d'), will: will('of the first') });
    broker.failAppends('DISK_FULL');
    await lose(first);
    const second = await broker.connect({ ...durable('d'), will: will('of the second') });
    expect(second.connack.sessionPresent).toBe(true);
    broker.failAppends(undefined);
    await lose(second);
    await broker.advance('5s');
    expect(await published()).toEqual(['of the first', 'of the second']);
  });

  it.each(['kill', 'restart'] as const)('survives a restart although its client has reconnected: %s', async (end) => {
    const first = await broker.connect({ ...durable('d'), will: will('of the first') });
    broker.failAppends('DISK_FULL');
    await lose(first);
    await broker.connect({ ...durable('d'), will: will('of the second') });
    await broker[end]();
    expect(await published()).toEqual(['of the first', 'of the second']);
    await broker.kill();
    expect(await published()).toEqual([]);
  });

  it('does not revive a session that has ended', async () => {
    const [transientOne, durableOne] = [
      await broker.connect({ ...transient('t'), will: will('transient') }),
      await broker.connect({ ...durable('d'), will: will('durable') }),
    ];
    broker.failAppends('DISK_FULL');
    durableOne.disconnect({
      reasonCode: ReasonCode.disconnectWithWill,
      properties: { sessionExpiryInterval: 0 },
    });
    await lose(transientOne);
    expect((await broker.connect(transient('t'))).connack.sessionPresent).toBe(false);
    expect((await broker.connect(durable('d'))).connack.sessionPresent).toBe(false);
    broker.failAppends(undefined);
    await broker.advance('5s');
    expect(await published()).toEqual(['durable', 'transient']);
  });

  it('with the retain flag reaches connected subscribers once, and is retained when there is free space', async () => {
    const screen = await broker.connect();
    await screen.subscribe('state', { qos: 1 });
    const client = await broker.connect({
      ...transient('t'),
      will: { ...will('gone'), topicName: 'state', retain: true },
    });
    broker.failAppends('DISK_FULL');
    await lose(client);
    await broker.advance('30s');
    broker.failAppends(undefined);
    await broker.advance('5s');
    expect(payloads(screen)).toEqual(['gone']);
    const late = await broker.connect();
    await late.subscribe('state', { qos: 1 });
    await broker.idle();
    expect(payloads(late)).toEqual(['gone']);
    expect(await sessionsKept()).toEqual(['watcher']);
  });

  it('does not replace a message that its client retained after reconnecting', async () => {
    const state = { topicName: 'state', qos: 1, retain: true } as const;
    const client = await broker.connect({ ...durable('d'), will: { ...will('gone'), ...state } });
    broker.failAppends('DISK_FULL');
    await lose(client);
    await broker.advance('3s');
    broker.failAppends(undefined);
    (await broker.connect(durable('d'))).publish({ ...state, payload: 'back' });
    await broker.advance('5s');
    const late = await broker.connect();
    await late.subscribe('state', { qos: 1 });
    await broker.idle();
    expect(payloads(late)).toEqual(['back']);
  });

  it('is published at the next start without reviving an ended session', async () => {
    const client = await broker.connect({ ...durable('d'), will: will('gone') });
    broker.failAppends('DISK_FULL');
    client.disconnect({ reasonCode: ReasonCode.disconnectWithWill, properties: { sessionExpiryInterval: 0 } });
    await broker.idle();
    await broker.kill();
    expect(await sessionsKept()).toEqual(['watcher']);
    expect(await published()).toEqual(['gone']);
  });
});

describe('While storage does not respond, a will', () => {
  beforeEach(async () => {
    meta = createMemoryMeta();
    broker = await TestBroker.start({ meta });
    const watcher = await broker.connect(durable('watcher'));
    await watcher.subscribe('wills', { qos: 1 });
    await lose(watcher);
  });
  afterEach(() => broker.close());

  it.each([
    ['a session that lives on', durable, 1],
    ['a session that has ended', transient, 1],
    ['a message before it, and for no disk', durable, 0],
  ] as const)('does not block its client from reconnecting: it waits for %s', async (_, options, qos) => {
    const client = await broker.connect({ ...options('c'), will: { ...will('gone'), qos } });
    const publisher = await broker.connect();
    const release = broker.holdAppends();
    publisher.publish({ topicName: 'wills', payload: 'before', qos: 1 });
    await lose(client);
    const answers: boolean[] = [];
    void broker.connect(options('c')).then(({ connack }) => answers.push(connack.sessionPresent));
    await broker.advance('1s');
    const answered = [...answers];
    release();
    await broker.idle();
    expect(answered).toEqual([options === durable]);
    expect(await published()).toEqual(qos === 0 ? ['before'] : ['before', 'gone']);
  });

  it('does not block a graceful shutdown, and is published once if the response arrives after all', async () => {
    await broker.connect({ ...transient('t'), will: will('gone') });
    broker.clock.setTimer(5000, broker.holdAppends()); // restart() lets ten seconds pass
    await broker.restart();
    expect(await published()).toEqual(['gone']);
    expect(await sessionsKept()).toEqual(['watcher']);
  });
});

describe('A delayed will', () => {
  const run = useEngine();

  it('is not published by a closed engine, because the client reconnects to the next one', async () => {
    const watcher = await run.connect(engineClient('watcher'));
    watcher.subscribe('wills', { qos: 1 });
    await settle();
    await watcher.drop();
    const client = await run.connect(engineClient('d', { will: will('late', { willDelayInterval: 60 }) }));
    const left = client.drop(); // in progress while the engine closes
    await run.engine.close();
    await left;
    await run.start(ENGINE_OPTIONS);
    await run.connect(engineClient('d'));
    await run.clock.advanceAndSettle(120_000);
    await settle();
    await run.killAndRestart();
    const back = await run.connect(engineClient('watcher'));
    await settle();
    expect(back.payloads).toEqual([]);
  });

  it('stays in its record if storage accepts it while the engine closes, because another engine may own the sessions [alone: counts writes]', async () => {
    const watcher = await run.connect(engineClient('watcher'));
    watcher.subscribe('wills', { qos: 1 });
    await run.connect({ clientId: 't', will: will('gone') });
    let release = () => {};
    run.storage.appendsWaitFor = new Promise<void>((resolve) => {
      release = resolve;
    });
    const closed = run.engine.close();
    await settle();
    await run.clock.advanceAndSettle('1s');
    await settle();
    const sessions = async () => (await run.meta.range({ prefix: 'mqtt/default/sessions/' })).kvs;
    const before = await sessions();
    expect(before).toHaveLength(2);
    release();
    await closed;
    await settle();
    expect(await sessions()).toEqual(before);
    await run.start(ENGINE_OPTIONS);
    const back = await run.connect(engineClient('watcher'));
    expect(back.payloads).toEqual(['gone']);
  });
});
