// aedes.handle with streams that are not Node's streams of bytes.

import { once } from 'node:events';
import { createRequire } from 'node:module';
import { Duplex, type DuplexOptions } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, jest } from '@jest/globals';
import { MqttClient } from 'mqtt';
import { ForeignStreamDuplex } from '../../src/network/transport/foreign-stream-duplex.js';
import { nextMessage, opened, start } from '../support/aedes-fixture.js';
import { nextEvent } from '../support/next-event.js';

const requireOfMqtt = createRequire(createRequire(import.meta.url).resolve('mqtt'));
const LibraryDuplex: typeof Duplex = requireOfMqtt('readable-stream').Duplex;

/** Like the streams of websocket-stream, it has no writableLength. */
const libraryStream = (options: DuplexOptions = {}): Duplex =>
  Object.defineProperty(new LibraryDuplex({ read() {}, ...options }), 'writableLength', { value: undefined });

describe.each([
  ['of readable-stream', libraryStream],
  ['in object mode', (options: DuplexOptions) => new Duplex({ read() {}, objectMode: true, ...options })],
])('A stream %s', (_, create) => {
  async function connected() {
    const aedes = await start();
    const here = new Duplex({ read() {}, write: (chunk, _, done) => done(void stream.push(new Uint8Array(chunk))) });
    const stream: Duplex = create({ write: (chunk, _, done) => void setImmediate(() => done(void here.push(chunk))) });
    const served = aedes.handle(stream);
    const client = new MqttClient(() => here, { reconnectPeriod: 0, keepalive: 0 });
    opened.push({ close: (done) => client.end(true, () => done()) });
    here.once('close', () => stream.destroy());
    await nextEvent(client, 'connect');
    return { aedes, stream, served, client };
  }

  it('carries a message that exceeds its buffers', async () => {
    const { client } = await connected();
    await client.subscribeAsync('t', { qos: 1 });
    const payload = 'abc'.repeat(100_000);
    client.publish('t', payload, { qos: 1 });
    expect(await nextMessage(client)).toBe(`t ${payload}`);
  });

  it('and its client refer to each other', async () => {
    const { stream, served } = await connected();
    expect([served.conn === stream, Reflect.get(stream, 'client') === served]).toEqual([true, true]);
  });

  it('that ends disconnects its client, and is closed', async () => {
    const { aedes, stream } = await connected();
    stream.push(null);
    await once(stream, 'close');
    expect(aedes.connectedClients).toBe(0);
  });

  it('that fails causes clientError', async () => {
    const { aedes, stream } = await connected();
    stream.destroy(new Error('reset'));
    expect((await once(aedes, 'clientError'))[1].message).toBe('reset');
  });
});

it.each([null, 1, { socket: null }])('handle() accepts %j as the request', async (request) => {
  const aedes = await start();
  const stream = new Duplex({ read() {} });
  expect(aedes.handle(stream, request as never).closed).toBe(false);
  stream.destroy();
});

describe('Backpressure', () => {
  function overWebSocket(options?: DuplexOptions) {
    const socket = { readyState: 1, pause: jest.fn(), resume: jest.fn(), terminate: jest.fn() };
    const stream = Object.assign(libraryStream(options), { socket });
    return { socket, stream, adapter: new ForeignStreamDuplex(stream) };
  }
  const LARGE = Buffer.alloc(100_000);

  it('pauses the WebSocket until its input is read', async () => {
    const { socket, stream, adapter } = overWebSocket();
    adapter.read();
    stream.push(LARGE);
    await nextTurn();
    expect([socket.pause.mock.calls.length > 0, socket.resume.mock.calls.length]).toEqual([true, 1]);
    expect([adapter.read().length, socket.resume.mock.calls.length]).toEqual([LARGE.length, 2]);
  });

  it('loses no unread input when the stream closes', () => {
    const { stream, adapter } = overWebSocket();
    stream.push('last');
    stream.emit('close');
    expect([adapter.destroyed, String(adapter.read(4))]).toEqual([true, 'last']);
  });

  it('counts the bytes that the peer does not read, and does not wait for it to close', async () => {
    const { socket, adapter } = overWebSocket({ write() {} });
    for (let i = 0; i < 3; i++) adapter.write(LARGE);
    await nextTurn();
    expect(adapter.writableLength).toBe(3 * LARGE.length);
    adapter.destroy();
    expect(socket.terminate).toHaveBeenCalled();
  });
});
