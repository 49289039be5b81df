import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, expect, it, jest } from '@jest/globals';
import type { Sink, SinkMessage, SinkWork } from '../src/index.js';
import { BridgeError } from '../src/index.js';
import { TwoBrokers, texts } from './two-brokers.js';

const text = ({ payload }: { payload: Buffer }) => String(payload);

/** Stores messages in memory. */
class MemorySink implements Sink {
  batchMax = 3;
  readonly batches: string[][] = [];
  readonly ids: string[] = [];
  closed = 0;
  answer: (batch: readonly SinkMessage[], work: SinkWork) => Promise<void> = async () => {};

  async write(batch: readonly SinkMessage[], work: SinkWork): Promise<void> {
    this.ids.push(...batch.map(({ id }) => id));
    await this.answer(batch, work);
    this.batches.push(batch.map(text));
  }

  async close(): Promise<void> {
    this.closed++;
  }
}

const refuse =
  (payloads: string[]) =>
  (batch: readonly SinkMessage[], { storeRejected }: SinkWork) =>
    storeRejected(
      new Map(batch.flatMap((one, at) => (payloads.includes(text(one)) ? [[at, { why: 'too hot' }] as const] : []))),
    );

describe('messages for a sink', () => {
  const start = async (
    sink: Sink,
    { out = ['alarms/#'], streams = [] }: { out?: string[]; streams?: string[] } = {},
  ) => {
    const two = await TwoBrokers.start({ edge: { engine: { streams } } });
    await two.startBridge({ url: ['http://erp'], out }, { createSink: () => sink });
    const device = await two.edge.connect();
    const publish = async (...payloads: string[]) => {
      for (const payload of payloads) device.publish({ topicName: 'alarms/a', payload, qos: 1 });
      await two.idle();
    };
    return { two, publish };
  };

  it('arrive in batches and in order, and are resent after an error', async () => {
    const sink = new MemorySink();
    const { two, publish } = await start(sink);
    await using _ = two;
    await publish('1');
    sink.answer = () => Promise.reject(new BridgeError('UNREACHED', 'status 503', { afterMs: 200_000 }));
    await publish('2', '3', '4', '5', '6', '7', '8');
    expect(two.bridge.state).toMatchObject({ kind: 'waiting', why: 'status 503' });
    sink.answer = async () => {};
    await two.advance(199_000);
    expect(sink.batches.flat()).toEqual(['1']);
    await two.advance(2_000);
    expect(sink.batches.flat()).toEqual(['1', '2', '3', '4', '5', '6', '7', '8']);
    expect(sink.batches.map(({ length }) => length)).toEqual([1, 1, 2, 3, 1]);
    expect(new Set(sink.ids).size).toBe(8);
    expect(sink.ids.length).toBeGreaterThan(8);
    expect(two.bridge.stats).toMatchObject({ sent: 8, refused: 0 });
    await two.bridge.close();
    expect(sink.closed).toBe(2);
    expect((await two.edge.running.admin.client('$bridge/cloud'))?.waiting).toBe(0);
  });

  it('count as dropped at QoS 0 if their session ends first', async () => {
    const sink = new MemorySink();
    const { two } = await start(sink);
    await using _ = two;
    const publish = (payload: string) => two.edge.broker.publish({ topicName: 'alarms/a', payload, qos: 0 });
    await publish('sent');
    await two.idle();
    sink.answer = () => Promise.reject(new BridgeError('UNREACHED', 'status 401'));
    await Promise.all(['1', '2', '3'].map(publish));
    await two.idle();
    expect([sink.batches.flat(), two.bridge.shortfall?.droppedQos0Messages]).toEqual([['sent'], 3]);
  });

  it('have unique ids, even if they are identical, and keep them after a kill', async () => {
    const sink = new MemorySink();
    const { two, publish } = await start(sink);
    await using _ = two;
    sink.answer = () => Promise.reject(new BridgeError('UNREACHED', 'status 503'));
    await publish('1', '1', '1');
    const first = sink.ids.splice(0);
    expect([...new Set(first)]).toHaveLength(first.length);
    sink.answer = async () => {};
    await two.edge.kill();
    await two.advance(10_000);
    expect(sink.ids.slice(0, first.length)).toEqual(first);
    expect(new Set(sink.ids).size).toBe(3);
  });

  it('are dead letters if the target rejects them', async () => {
    const sink = new MemorySink();
    sink.answer = refuse(['hot']);
    const { two, publish } = await start(sink);
    await using _ = two;
    const reader = await two.edge.connect();
    await reader.subscribe('$refused/#', { qos: 1 });
    await publish('1', 'hot', '2');
    const letters = reader.take().flatMap((packet) => (packet.type === 'publish' ? [packet] : []));
    expect(letters.map((letter) => [letter.topicName, text(letter), letter.properties?.userProperties])).toEqual([
      [
        '$refused/cloud/alarms/a',
        'hot',
        [
          ['accepted-at', String(two.clock.wallTime())],
          ['reason', 'too hot'],
        ],
      ],
    ]);
    expect(two.bridge.stats).toMatchObject({ sent: 2, refused: 1 });
    expect(two.logged.at(-1)).toBe('a message was rejected: too hot');
  });

  it('are redelivered if the local broker cannot store their dead letter at first', async () => {
    const sink = new MemorySink();
    const { two, publish } = await start(sink);
    await using _ = two;
    const persistent = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 600 } };
    const reader = await two.edge.connect(persistent);
    await reader.subscribe('$refused/#', { qos: 1 });
    reader.link.cut();
    await two.idle();
    sink.answer = (batch, work) => {
      two.edge.failAppends('DISK_FULL');
      return refuse(['hot'])(batch, work);
    };
    await publish('hot');
    sink.answer = refuse(['hot']);
    two.edge.failAppends(undefined);
    await two.advance(60_000);
    const reconnected = await two.edge.connect(persistent);
    await two.idle();
    expect(texts(reconnected)).toContain('hot');
  });

  it('use the disk reserve for their dead letter, so that the backlog behind them can drain', async () => {
    const sink = new MemorySink();
    const { two, publish } = await start(sink);
    await using _ = two;
    const reader = await two.edge.connect({
      clientId: 'r',
      cleanStart: false,
      properties: { sessionExpiryInterval: 600 },
    });
    await reader.subscribe('$refused/#', { qos: 1 });
    const append = jest.spyOn(two.edge.storage, 'append');
    sink.answer = refuse(['hot']);
    await publish('hot');
    expect(append.mock.calls.map(([, , options]) => options?.priority)).toEqual([undefined, 'reclaim']);
  });

  it('keep flowing when the target rejects part of each large batch', async () => {
    const sink = Object.assign(new MemorySink(), { batchMax: 60 });
    const all = Array.from({ length: 120 }, (_, number) => String(number));
    sink.answer = refuse(all.filter((_, number) => number % 2 === 0));
    const { two, publish } = await start(sink);
    await using _ = two;
    await publish(...all);
    expect(two.bridge.state).toMatchObject({ kind: 'connected' });
    expect(two.bridge.stats).toMatchObject({ sent: 60, refused: 60 });
  });

  it('stay queued when the target rejects all of them', async () => {
    const sink = new MemorySink();
    const { two, publish } = await start(sink);
    await using _ = two;
    const all = Array.from({ length: 40 }, (_, number) => String(number));
    sink.answer = refuse(all);
    await publish(...all);
    expect(two.bridge.state).toMatchObject({
      kind: 'held',
      why: 'the target rejects every message: too hot',
    });
    const refused = two.bridge.stats.refused;
    expect(refused).toBeLessThan(20);
    sink.answer = async () => {};
    sink.batches.length = 0;
    await two.advance(1000);
    expect(sink.batches.flat()).toEqual(all.slice(refused));
  });

  /** A target that accepts messages individually, and defers those for which `fails` returns true. */
  const concurrent = async (fails: (payload: string) => boolean) => {
    const accepted: string[] = [];
    const gate = { open: Promise.resolve(), inFlight: 0 };
    const { two } = await start({
      batchMax: 1,
      concurrency: 2,
      window: 2000,
      write: async (batch) => {
        const payload = batch.map(text).join();
        gate.inFlight++;
        await gate.open;
        gate.inFlight--;
        if (fails(payload)) return new Map([[0, { why: 'status 500', isSuspect: true }]]);
        accepted.push(payload);
        return new Map();
      },
      close: async () => {},
    });
    const device = await two.edge.connect();
    const publish = async (...payloads: string[]) => {
      for (const payload of payloads) device.publish({ topicName: `alarms/${payload[0]}`, payload, qos: 1 });
      await two.idle();
    };
    const pass = async (seconds: number) => {
      for (let second = 0; second < seconds; second++) await two.advance(1000);
    };
    return { two, accepted, gate, publish, pass };
  };

  it('are in flight together for different topics, and in order within a topic', async () => {
    const { two, accepted, gate, publish } = await concurrent(() => false);
    await using _ = two;
    await publish('d1'); // a success opens the window
    accepted.length = 0;
    let open = () => {};
    gate.open = new Promise((resolve) => {
      open = resolve;
    });
    await publish('a1', 'a2');
    expect(gate.inFlight).toBe(1);
    await publish('b1', 'c1', 'b2');
    expect(gate.inFlight).toBe(2);
    open();
    await two.idle();
    expect(accepted.sort((one, other) => one.charCodeAt(0) - other.charCodeAt(0))).toEqual([
      'a1',
      'a2',
      'b1',
      'b2',
      'c1',
    ]);
  });

  it('overtake a deferred topic, which is reported and loses nothing', async () => {
    let isDown = true;
    const { two, accepted, publish, pass } = await concurrent((payload) => isDown && payload.startsWith('a'));
    await using _ = two;
    await publish('a1', 'b1', 'a2', 'b2');
    expect(accepted).toEqual(['b1', 'b2']);
    await pass(60);
    expect(two.bridge.state).toMatchObject({
      kind: 'waiting',
      why: expect.stringMatching(/^status 500; .* alarms\/a of/),
    });
    isDown = false;
    two.bridge.retryNow();
    await two.idle();
    expect(accepted).toEqual(['b1', 'b2', 'a1', 'a2']);
    expect([two.bridge.state.kind, two.bridge.stats.refused]).toEqual(['connected', 0]);
  });

  it('overtake more deferred messages than a client may have in flight', async () => {
    const { two, accepted, publish } = await concurrent((payload) => payload.startsWith('a'));
    await using _ = two;
    for (let round = 0; round < 11; round++) await publish(...Array.from({ length: 100 }, () => 'a'));
    await publish('b');
    expect(accepted).toEqual(['b']);
  });

  it('are dead letters if they keep failing while later ones of their topic succeed', async () => {
    const { two, accepted, publish, pass } = await concurrent((payload) => payload === 'a2');
    await using _ = two;
    await publish('a1', 'a2', 'a3', 'a4');
    await pass(45);
    expect(accepted).toEqual(['a1', 'a3', 'a4']);
    expect(two.bridge.stats).toMatchObject({ sent: 3, refused: 1 });
  });

  it('have offsets in a stream, and arrive once if filters overlap', async () => {
    const sink = new MemorySink();
    const { two, publish } = await start(sink, { out: ['alarms/+', '+/a'], streams: ['all #'] });
    await using _ = two;
    const seen: unknown[] = [];
    sink.answer = async (batch) => {
      for (const { filter, offset, properties } of batch) seen.push([filter, offset, properties.userProperties]);
    };
    const device = await two.edge.connect();
    const userProperties = [['stream-offset', '1000000']] as const;
    device.publish({ topicName: 'other/a', payload: 'not numbered by its publisher', properties: { userProperties } });
    await publish('1', '2');
    expect(seen).toEqual([
      ['+/a', 0, userProperties],
      ['alarms/+', 1, undefined],
      ['alarms/+', 2, undefined],
    ]);
  });

  it("resume at the target's checkpoint, regardless of the session's cursor", async () => {
    const sink = Object.assign(new MemorySink(), { resumeOffset: async (): Promise<number | undefined> => undefined });
    const { two, publish } = await start(sink, { streams: ['alarms alarms/#'] });
    await using _ = two;
    await publish('0', '1', '2', '3');
    sink.resumeOffset = async () => 2; // a backup was restored
    await two.edge.kill();
    await two.advance(5_000);
    expect(sink.batches.flat()).toEqual(['0', '1', '2', '3', '2', '3']);
  });

  it('are queued for a target that was never reached', async () => {
    const sink = Object.assign(new MemorySink(), {
      resumeOffset: (): Promise<number | undefined> => Promise.reject(new BridgeError('UNREACHED', 'no route to host')),
    });
    const { two, publish } = await start(sink, { streams: ['alarms alarms/#'] });
    await using _ = two;
    const oldest = async () => (await two.edge.running.admin.client('$bridge/cloud'))?.oldestMs;
    const begunMs = two.clock.wallTime();
    expect(await oldest()).toBeUndefined();
    await publish('0', '1');
    expect(two.bridge.state).toMatchObject({ kind: 'waiting', why: 'no route to host' });
    expect(await oldest()).toBe(begunMs);
    const offsets: unknown[] = [];
    sink.answer = async (batch) => void offsets.push(...batch.map(({ offset }) => offset));
    sink.resumeOffset = async () => undefined;
    await two.advance(5_000);
    expect([sink.batches.flat(), offsets]).toEqual([
      ['0', '1'],
      [0, 1],
    ]);
    expect(await oldest()).toBeUndefined();
  });
});

it.each(['http', 'kafka'])('a bridge closes while it connects to an unresponsive %s target', async (scheme) => {
  await using two = await TwoBrokers.start();
  const target = createServer().listen(0, '127.0.0.1');
  await once(target, 'listening');
  const connected = once(target, 'connection');
  const url = `${scheme}://127.0.0.1:${(target.address() as AddressInfo).port}`;
  const bridge = await two.startBridge({ url: [url], out: ['alarms'] });
  const [socket] = await connected;
  await once(socket, 'data');
  await bridge.close(); // the clock does not advance, so no timeout ends the request
  await once(socket, 'close');
  target.close();
  expect(two.logged).toEqual([]);
});
