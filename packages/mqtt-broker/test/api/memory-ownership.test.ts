// Memory that crosses a public API has one owner (docs/reference/embedding.md#memory-ownership).
//
// Every payload is random, so bytes of another message never pass for the right ones. Callers and handlers overwrite
// their Buffers as soon as they may, and readers look at their bytes as late as they can.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect as connectTcp } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { afterEach, describe, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { crc32 } from '@robustmq/stdx/crc32';
import { eventually, until } from '@robustmq/stdx/internal/waits';
import { createWebSocketStream, WebSocket } from 'ws';
import { connect } from '../../src/client/index.js';
import {
  type ApplicationMessage,
  type Broker,
  type CreateBrokerOptions,
  createBroker,
  type MessageProperties,
} from '../../src/index.js';
import { installPlugins, runAsPlugin } from '../../src/internal.js';
import { StreamTransport } from '../../src/network/transport/stream-transport.js';
import { WebStreamDuplex } from '../../src/network/transport/web-stream-duplex.js';
import { type ConnectFields, TestClient } from '../../src/testing/index.js';
import { MEMORY_PEER, type MemoryLink } from '../../src/testing/memory-transport.js';
import { simulateListenerProcess } from '../../src/testing/simulated-listener-process.js';
import { start as startAedes } from '../support/aedes-fixture.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

/** The sizes at which a payload takes another path: copied or referenced, pooled or not, whole or in slices. */
const THRESHOLDS = [64, 1024, 2048, 4096, 8192, 16_384, 32_768, 65_536, 131_072, 262_144];
const SIZES = [1, 100, ...THRESHOLDS.flatMap((bytes) => [bytes - 1, bytes, bytes + 1]), 300_000];

interface Content {
  readonly payload: Buffer;
  readonly properties?: MessageProperties | undefined;
}
type Message = Content & { readonly topicName: string };
type Aedes = Broker['aedes'];
type AedesPacket = Parameters<Aedes['publish']>[0];

const messagesOf = (sizes: readonly number[], topic = 't'): Message[] =>
  sizes.map((bytes, n) => ({
    topicName: `${topic}/${n}`,
    payload: randomBytes(bytes),
    properties: { correlationData: randomBytes(16), userProperties: [['n', `${n}`]] },
  }));

/** A line that differs if any byte does, and that is short enough for a failure message. */
const summaryOf = ({ payload, properties }: Content): string =>
  `${payload.length} ${crc32(payload)} ${properties?.correlationData?.toString('hex')} ${properties?.userProperties}`;
const summariesOf = (messages: readonly Content[]): string[] => messages.map(summaryOf);

function overwrite({ payload, properties }: Content): void {
  payload.fill(0);
  properties?.correlationData?.fill(0);
  for (const pair of properties?.userProperties ?? []) Reflect.set(pair, 1, 'overwritten');
}

const toAedes = ({ topicName, payload, properties }: Message): AedesPacket => ({
  topic: topicName,
  payload,
  qos: 1,
  properties: {
    correlationData: properties?.correlationData ?? Buffer.alloc(0),
    userProperties: Object.fromEntries(properties?.userProperties ?? []),
  },
});

/** Returns views of a packet's bytes. */
const fromAedes = ({ payload, properties }: Pick<AedesPacket, 'payload' | 'properties'>): Content => ({
  payload: payload as Buffer,
  properties: {
    correlationData: properties?.correlationData as Buffer,
    userProperties: Object.entries(properties?.userProperties ?? {}) as [string, string][],
  },
});

function overwriteAedes(packet: Pick<AedesPacket, 'payload' | 'properties'>): void {
  overwrite(fromAedes(packet));
  Object.assign(packet.properties?.userProperties ?? {}, { n: 'overwritten' });
}

/** Passes a copy of the message to `call`, and overwrites that copy when the call has returned. */
function lend<Result>({ topicName, payload, properties }: Message, call: (message: Message) => Result): Result {
  const correlationData = Buffer.from(properties?.correlationData ?? '');
  const userProperties = properties?.userProperties?.map(([name, value]) => [name, value] as const) ?? [];
  const message = { topicName, payload: Buffer.from(payload), properties: { correlationData, userProperties } };
  const result = call(message);
  overwrite(message);
  return result;
}

const lendToAedes = (message: Message, target: { publish(packet: AedesPacket, done: () => void): void }) =>
  lend(message, (lent) => {
    const packet = toAedes(lent);
    const published = new Promise<void>((resolve) => target.publish(packet, resolve));
    overwriteAedes(packet);
    return published;
  });

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function open(options: CreateBrokerOptions = {}): Promise<Broker> {
  const engine = { queuedBytesMax: 64 * MiB, ...options.engine }; // so that a stalled reader pauses no publisher
  const broker = await createBroker({ logger: {}, ...options, engine });
  cleanups.push(() => broker.close());
  return broker;
}

/** Two connected streams, as of a tunnel: a write completes in a later iteration, and its reader gets the same Buffer. */
function tunnel(): readonly [near: Duplex, far: Duplex] {
  const end = (other: () => Duplex): Duplex =>
    new Duplex({
      allowHalfOpen: false,
      read: () => {},
      final: (ended) => {
        other().push(null);
        ended();
      },
      writev: (chunks, written) => {
        for (const { chunk } of chunks) other().push(chunk);
        setImmediate(written);
      },
      destroy: (error, destroyed) => {
        other().destroy();
        destroyed(error);
      },
    });
  const near: Duplex = end(() => far);
  const far: Duplex = end(() => near);
  return [near, far];
}

/** A client that can keep the chunks of its stream, and decode them later. */
class Reader extends TestClient {
  readonly #stream: Duplex;

  constructor(stream: Duplex) {
    const link: Pick<MemoryLink, 'send' | 'onBytes' | 'closed'> = {
      send: (bytes) => void stream.write(bytes),
      onBytes: (listener) => void stream.on('data', listener),
      closed: new Promise((resolve) => stream.on('error', () => {}).once('close', resolve)),
    };
    super(link as MemoryLink, 5); // the members that a client without faults uses
    this.#stream = stream;
    cleanups.push(() => stream.destroy());
  }

  static async open(stream: Duplex, topicFilter?: string, fields: ConnectFields = {}): Promise<Reader> {
    const reader = new Reader(stream);
    await reader.connect({ clientId: randomBytes(8).toString('hex'), ...fields });
    if (topicFilter !== undefined) await reader.subscribe(topicFilter, { qos: 1 });
    return reader;
  }

  /** Leaves the chunks in the stream until read() is called. */
  stall(): this {
    this.#stream.pause();
    return this;
  }

  async read(count: number): Promise<string[]> {
    this.#stream.resume();
    const messages: Content[] = [];
    while (messages.length < count) {
      const message = await this.receive('publish');
      if (message.qos === 1) this.puback(message.packetId);
      messages.push(message);
    }
    return summariesOf(messages);
  }

  async publishAll(messages: readonly Message[]): Promise<void> {
    for (const message of messages) this.publish({ ...message, qos: 1 });
    for (const _ of messages) await this.receive('puback');
  }
}

function streamTo(broker: Broker): Duplex {
  const [near, far] = tunnel();
  broker.acceptStream(near, MEMORY_PEER);
  return far;
}

const portOf = (broker: Broker): number => broker.addresses[0]?.port ?? 0;

describe('a transport may keep what was written to it', () => {
  const host = '127.0.0.1';
  const certificate = (async () => {
    const authority = await newAuthority('test authority');
    const files = await toFiles(await authority.issue({ commonName: 'server', hosts: ['localhost'] }));
    return { ca: authority.cert, tls: { certificates: [files] } };
  })();

  /** Each starts a broker, and returns a function that connects to it. */
  const TRANSPORTS: Record<string, () => Promise<() => Duplex | Promise<Duplex>>> = {
    TCP: async () => {
      const broker = await open({ port: 0 });
      return () => connectTcp(portOf(broker), host);
    },
    TLS: async () => {
      const { ca, tls } = await certificate;
      const broker = await open({ listeners: [{ kind: 'tls', host, port: 0, tls }] });
      return () => connectTls({ host, port: portOf(broker), ca, servername: 'localhost' });
    },
    WebSocket: async () => {
      const broker = await open({ listeners: [{ kind: 'ws', host, port: 0 }] });
      return () => createWebSocketStream(new WebSocket(broker.addresses[0]?.url ?? '', 'mqtt'));
    },
    'acceptStream()': async () => {
      const broker = await open();
      return () => streamTo(broker);
    },
    'web streams, as of QUIC': async () => {
      const broker = await open();
      return () => {
        const [up, down] = [new TransformStream(), new TransformStream({}, {}, { highWaterMark: 10_000 })];
        const near = new WebStreamDuplex({ readable: up.readable, writable: down.writable });
        broker.acceptStream(near, MEMORY_PEER);
        return new WebStreamDuplex({ readable: down.readable, writable: up.writable });
      };
    },
    'attachWebSocket() on a tunnel': async () => {
      const broker = await open();
      const server = createServer();
      broker.attachWebSocket(server);
      return async () => {
        const [near, far] = tunnel();
        server.emit('connection', Object.assign(near, { remoteAddress: host, setKeepAlive: () => {} }));
        const socket = new WebSocket(`ws://${host}/mqtt`, 'mqtt', { createConnection: () => far as never });
        await once(socket, 'open');
        return createWebSocketStream(socket);
      };
    },
    'a listener process': async () => {
      const broker = await open();
      return () => {
        const [near, far] = tunnel();
        broker.accept(simulateListenerProcess(new StreamTransport(near, 'tcp', MEMORY_PEER), { later: setImmediate }));
        return far;
      };
    },
  };

  it.each(Object.entries(TRANSPORTS))('%s', async (_name, start) => {
    const dial = await start();
    // The first messages fill the kernel's buffers, so that the others wait in the broker's memory.
    const sizes = [...Array.from({ length: 80 }, () => 60_000), ...SIZES.flatMap((bytes) => [bytes, 100, 200])];
    const clients = [];
    for (const topic of ['a', 'b'])
      clients.push({ sent: messagesOf(sizes, topic), reader: (await Reader.open(await dial(), `${topic}/#`)).stall() });
    const publisher = await Reader.open(await dial());
    for (let n = 0; n < sizes.length; n += 3)
      await publisher.publishAll(clients.flatMap(({ sent }) => sent.slice(n, n + 3)));
    for (const { sent, reader } of clients) expect(await reader.read(sent.length)).toEqual(summariesOf(sent));
  });
});

describe('what an application passes in is its own again when the call returns', () => {
  type Publish = (message: Message) => Promise<unknown>;
  const native =
    (target: { publish(message: ApplicationMessage): Promise<void> }): Publish =>
    (message) =>
      lend(message, (lent) => target.publish({ ...lent, qos: 1 }));

  /** Runs `use` as a plug-in, whose calls from a listener wait for a later iteration. */
  async function deferred(broker: Broker, use: (aedes: Aedes) => Publish): Promise<Publish> {
    await installPlugins(broker.aedes, []);
    return (message) =>
      new Promise((resolve) => {
        const unsubscribe = broker.subscribe('trigger', () => {
          unsubscribe();
          resolve(runAsPlugin('plug-in', () => use(broker.aedes)(message)));
        });
        broker.aedes.publish({ topic: 'trigger' });
      });
  }

  const PUBLISHERS: Record<string, (broker: Broker) => Publish | Promise<Publish>> = {
    'broker.publish()': native,
    'publish() of the remote client': async (broker) => {
      const client = await connect({ url: broker.addresses[0]?.url ?? '', logger: {} });
      cleanups.push(() => client.close());
      return native(client);
    },
    'aedes.publish()': (broker) => (message) => lendToAedes(message, broker.aedes),
    'client.publish() of aedes': (broker) => (message) => lendToAedes(message, Object(broker.aedes.clients['reader'])),
    'aedes.publish() of a plug-in': (broker) => deferred(broker, (aedes) => (message) => lendToAedes(message, aedes)),
    'broker.publish() of a plug-in': (broker) => deferred(broker, (aedes) => native(aedes.broker)),
  };

  it.each(Object.entries(PUBLISHERS))('%s', async (name, publisherOf) => {
    const broker = await open({ port: 0 });
    const reader = await Reader.open(streamTo(broker), 't/#', { clientId: 'reader' });
    const publish = await publisherOf(broker);
    // The remote client sends the first calls of a burst at once, and the others wait for its window.
    const sent = messagesOf([...Array.from({ length: name.includes('remote') ? 1100 : 0 }, () => 1), ...SIZES]);
    if (name.endsWith('plug-in')) for (const message of sent) await publish(message);
    else await Promise.all(sent.map(publish));
    expect(await reader.read(sent.length)).toEqual(summariesOf(sent));
  });

  it.each(['authorizePublish', 'authorizeForward'] as const)('the payload that %s assigns', async (handler) => {
    const broker = await open();
    const sent = messagesOf(SIZES);
    const scratch = new Map(SIZES.map((bytes) => [bytes, Buffer.alloc(bytes)]));
    const assign = (packet: AedesPacket): void => {
      const { payload } = Object(sent[Number(packet.topic.slice(2))]);
      packet.payload = scratch.get(payload.length)?.fill(payload) ?? '';
      queueMicrotask(() => scratch.get(payload.length)?.fill(0));
    };
    if (handler === 'authorizePublish') broker.aedes.authorizePublish = (_, packet, done) => done(void assign(packet));
    else
      broker.aedes.authorizeForward = (_, packet) => {
        assign(packet);
        return packet;
      };
    const reader = await Reader.open(streamTo(broker), 't/#');
    await (await Reader.open(streamTo(broker))).publishAll(sent.map((one) => ({ ...one, payload: Buffer.from('?') })));
    expect(await reader.read(sent.length)).toEqual(summariesOf(sent));
  });

  it.each(['assigns', 'changes in place', 'only reads'] as const)('the will that preConnect %s', async (action) => {
    const [will, assigned] = [randomBytes(5000), randomBytes(5000)];
    let held: Buffer | undefined;
    const aedes = await startAedes({
      preConnect: (_, { will }, done) => {
        if (will && action === 'assigns') will.payload = Buffer.from(assigned);
        held = will?.payload as Buffer | undefined;
        if (action === 'changes in place') held?.set(assigned);
        done(null, true);
      },
      authenticate: (_client, _username, _password, done) => {
        held?.fill(0);
        done(null, true);
      },
    });
    const reader = await Reader.open(streamTo(aedes.broker), 'will');
    const stream = streamTo(aedes.broker);
    const fields = { topicName: 'will', payload: will, qos: 1, retain: false, properties: undefined } as const;
    await Reader.open(stream, undefined, { will: fields });
    stream.destroy();
    expect(await reader.read(1)).toEqual(summariesOf([{ payload: action === 'only reads' ? will : assigned }]));
  });
});

describe('what an application is handed is its own', () => {
  /** Registers a receiver, which passes each message to `take`. */
  type Receive = (broker: Broker, take: (content: Content) => void) => unknown;
  const RECEIVERS: Record<string, Receive> = {
    'subscribe()': (broker, take) => broker.subscribe('t/#', take),
    'consume()': (broker, take) =>
      void (async () => {
        for await (const message of broker.consume('t/#', { from: 'earliest' })) take(message);
      })(),
    'work()': (broker, take) => broker.work('queue', 't/#', take, { concurrency: 1 }),
    'aedes.subscribe()': ({ aedes }, take) => aedes.subscribe('t/#', (packet) => take(fromAedes(packet))),
    'the event publish': ({ aedes }, take) => aedes.on('publish', (packet) => take(fromAedes(packet))),
    'the event ack': ({ aedes }, take) =>
      aedes.on('ack', (packet, { id }) => id === 'live' && take(fromAedes(Object(packet)))),
    published: ({ aedes }, take) => {
      aedes.published = (packet, _, done) => done(void take(fromAedes(packet)));
    },
  };
  const cases = Object.entries(RECEIVERS).flatMap(([name, receive]) =>
    (name.includes('publish') ? ['a client', 'aedes.publish()'] : ['a client']).map(
      (publisher) => [name, publisher, receive] as const,
    ),
  );

  it.each(cases)('%s, from %s', async (_name, publisher, receive) => {
    const broker = await open({ engine: { streams: [{ name: 'all', topicFilter: 't/#' }] } });
    const sent = messagesOf(SIZES);
    const expected = summariesOf(sent);
    const taken: string[] = [];
    await receive(broker, (content) => {
      taken.push(summaryOf(content));
      overwrite(content);
    });
    const listened: Content[] = [];
    broker.subscribe('t/#', (message) => listened.push(message));
    const live = await Reader.open(streamTo(broker), 't/#', { clientId: 'live' });
    const slow = (await Reader.open(streamTo(broker), 't/#')).stall();

    if (publisher === 'a client') await (await Reader.open(streamTo(broker))).publishAll(sent);
    else await Promise.all(sent.map((message) => lendToAedes(message, broker.aedes)));
    expect(await live.read(sent.length)).toEqual(expected);
    await until(() => taken.length === sent.length);
    expect(taken).toEqual(expected);
    expect(await slow.read(sent.length)).toEqual(expected);
    expect(summariesOf(listened)).toEqual(expected);
    const stored: Content[] = [];
    for await (const message of broker.consume('t/#', { from: 'earliest', until: 'now' })) stored.push(message);
    expect(summariesOf(stored)).toEqual(expected);
  });

  it.each(Object.entries(RECEIVERS))('a small payload from %s retains no other memory', async (_name, receive) => {
    const broker = await open({ engine: { streams: [{ name: 'all', topicFilter: 't/#' }] } });
    const sizes = [40, 500, 4000];
    const retained: number[] = [];
    await receive(broker, ({ payload }) => retained.push(payload.buffer.byteLength));
    const live = await Reader.open(streamTo(broker), 't/#', { clientId: 'live' });
    await (await Reader.open(streamTo(broker))).publishAll(messagesOf(sizes));
    await live.read(sizes.length);
    await until(() => retained.length === sizes.length);
    expect(retained).toEqual(sizes);
  });

  it('the small chunks of a stream, which its reader may decode in place', async () => {
    const broker = await open();
    const sent = messagesOf([20, 1100, 2100, 4000]);
    const late = await Reader.open(streamTo(broker));
    await late.subscribe('t/#', { qos: 0 });
    late.stall();
    const stream = streamTo(broker);
    const decoder = await Reader.open(stream);
    await decoder.subscribe('t/#', { qos: 0 });
    stream.on('data', (chunk: Buffer) => chunk.fill(0));
    const publisher = await Reader.open(streamTo(broker));
    for (const message of sent) await publisher.publishAll([message]);
    await decoder.read(sent.length);
    expect(await late.read(sent.length)).toEqual(summariesOf(sent));
  });

  it('a clone of the packet in authorizePublish', async () => {
    const broker = await open();
    broker.aedes.authorizePublish = (_, packet, done) => {
      Object.create(packet).payload = 'redacted';
      done();
    };
    const sent = messagesOf([100, 5000]);
    const reader = await Reader.open(streamTo(broker), 't/#');
    await (await Reader.open(streamTo(broker))).publishAll(sent);
    expect(await reader.read(sent.length)).toEqual(summariesOf(sent));
  });

  it('queues.deadLetters()', async () => {
    const broker = await open();
    const sent = messagesOf(SIZES);
    await broker.work('queue', 't/#', () => Promise.reject(new Error('it fails')), {
      concurrency: 1,
      deliveriesMax: 1,
    });
    for (const message of sent) await broker.publish({ ...message, qos: 1 });
    const list = () => broker.queues.deadLetters('queue', { limit: sent.length });
    await eventually(async () => expect((await list()).total).toBe(sent.length));
    const { items } = await list();
    const expected = summariesOf(sent.slice(0, items.length));
    expect(summariesOf(items)).toEqual(expected);
    for (const item of items) overwrite(item);
    expect(summariesOf((await list()).items)).toEqual(expected);
  });

  it('published and the listeners of publish share one packet, also for a topic that begins with $', async () => {
    const broker = await open();
    const packets: unknown[] = [];
    broker.aedes.published = (packet, _, done) => {
      packets.push(packet);
      overwriteAedes(packet);
      done();
    };
    broker.aedes.on('publish', (packet) => packets.push(packet));
    const sent = messagesOf([5000], '$delayed/0/t');
    const reader = await Reader.open(streamTo(broker), 't/#');
    await (await Reader.open(streamTo(broker))).publishAll(sent);
    expect(await reader.read(1)).toEqual(summariesOf(sent));
    expect(packets).toHaveLength(2);
    expect(packets[1]).toBe(packets[0]);
  });

  it('authorizePublish may change the payload in place, but only before its callback', async () => {
    const broker = await open();
    broker.aedes.authorizePublish = (_, { payload }, done) => {
      (payload as Buffer).reverse();
      done();
      queueMicrotask(() => (payload as Buffer).fill(0));
    };
    const sent = messagesOf(SIZES);
    const reader = await Reader.open(streamTo(broker), 't/#');
    await (await Reader.open(streamTo(broker))).publishAll(sent);
    for (const { payload } of sent) payload.reverse();
    expect(await reader.read(sent.length)).toEqual(summariesOf(sent));
  });
});
