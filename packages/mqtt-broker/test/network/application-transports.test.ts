// Clients on transports of the embedding application: its web server, its sockets, and in-memory streams.

import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { createServer as createTcpServer, type Server } from 'node:net';
import { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import mqtt from 'mqtt';
import { WebSocket, WebSocketServer } from 'ws';
import { type Broker, createBroker } from '../../src/index.js';
import { duplexPair } from '../support/duplex-pair.js';
import { nextEvent } from '../support/next-event.js';

const once0 = { reconnectPeriod: 0 } as const;

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  return typeof address === 'object' && address !== null ? address.port : 0;
}

let broker: Broker;
beforeEach(async () => {
  broker = await createBroker({ logger: {} });
});
afterEach(() => broker.close());

describe('attachWebSocket()', () => {
  it('serves MQTT on the port of a web application, which handles all other requests', async () => {
    const server = createServer((_request, response) => response.end('a page'));
    const detach = broker.attachWebSocket(server, { path: '/live' });
    const port = await portOf(server);
    const client = await mqtt.connectAsync(`ws://127.0.0.1:${port}/live?token=1`, once0);
    await client.subscribeAsync('a');
    await broker.publish({ topicName: 'a', payload: '1', qos: 0 });
    expect(String((await nextEvent(client, 'message'))[1])).toBe('1');
    expect(await (await fetch(`http://127.0.0.1:${port}/live`)).text()).toBe('a page');

    const other = new WebSocket(`ws://127.0.0.1:${port}/other`, 'mqtt');
    const [, answer] = await once(other, 'unexpected-response');
    expect(answer.statusCode).toBe(404);
    const left = once(server, 'upgrade');
    server.on('upgrade', (_request, socket) => socket.destroy()); // other handlers may serve their own paths
    const theirs = new WebSocket(`ws://127.0.0.1:${port}/other`, 'mqtt');
    await Promise.all([left, once(theirs, 'error')]);

    expect(() => broker.attachWebSocket(server, { path: '/live/' })).toThrow(/is attached to/);
    detach();
    broker.attachWebSocket(server, { path: '/live' });
    await broker.close();
    expect(server.listenerCount('upgrade')).toBe(1);
    await client.endAsync(true);
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });

  ('shouldUpgradeCallback' in createServer() ? it : it.skip)(
    'leaves a request that offers h2c to the application [needs Node 22.21]',
    async () => {
      await using server = createServer((_request, response) => response.end('a page'));
      broker.attachWebSocket(server);
      const port = await portOf(server);
      const post = async () => {
        const headers = { connection: 'Upgrade, close', upgrade: 'h2c' };
        const [response] = await once(request({ port, host: '127.0.0.1', method: 'POST', headers }).end(), 'response');
        return text(response);
      };
      expect(await post()).toBe('a page');
      await (await mqtt.connectAsync(`ws://127.0.0.1:${port}/mqtt`, once0)).endAsync();
      server.on('upgrade', (_request, socket) => socket.end('HTTP/1.1 200 OK\r\n\r\nits listener'));
      expect(await post()).toBe('its listener');
    },
  );

  it('lets another listener refuse its clients, unless it is exclusive', async () => {
    await using server = createServer();
    new WebSocketServer({ server, path: '/chat' }).on('connection', (socket) => socket.close(4000));
    const { emit } = server;
    const url = `ws://127.0.0.1:${await portOf(server)}`;
    const detach = broker.attachWebSocket(server);
    expect(String(await once(new WebSocket(`${url}/mqtt`, 'mqtt'), 'error'))).toContain('400');
    detach();

    broker.attachWebSocket(server, { exclusive: true });
    await (await mqtt.connectAsync(`${url}/mqtt`, once0)).endAsync();
    expect((await once(new WebSocket(`${url}/chat`), 'close'))[0]).toBe(4000);
    await broker.close();
    expect(server.emit).toBe(emit);
  });

  it('responds once on all its paths if no other handler does', async () => {
    const server = createServer();
    for (const path of ['/mqtt', '/ws']) broker.attachWebSocket(server, { path });
    const port = await portOf(server);
    const other = new WebSocket(`ws://127.0.0.1:${port}/other`, 'mqtt');
    const [, answer] = await once(other, 'unexpected-response');
    expect(answer.statusCode).toBe(404);
    expect(await text(answer)).toBe('MQTT is served at /mqtt and /ws, not at the path of this URL\n');
    for (const path of ['mqtt', 'ws'])
      await (await mqtt.connectAsync(`ws://127.0.0.1:${port}/${path}`, once0)).endAsync();
    await broker.close();
    await new Promise((resolve) => server.close(resolve));
  });

  it('does not treat a proxied client as local', async () => {
    const server = createServer();
    broker.attachWebSocket(server);
    const url = `ws://127.0.0.1:${await portOf(server)}/mqtt`;
    const headers = { 'x-forwarded-for': '203.0.113.7' };
    await expect(mqtt.connectAsync(url, { ...once0, wsOptions: { headers } })).rejects.toThrow(/[Nn]ot authorized/);
    await (await mqtt.connectAsync(url, once0)).endAsync();
    await broker.close();
    await new Promise((resolve) => server.close(resolve));
  });

  it('reports which arguments it accepts', () => {
    const express = Object.assign(() => {}, { on: () => {} });
    for (const wrong of [express, {}, undefined])
      expect(() => broker.attachWebSocket(wrong as never)).toThrow(/app\.server in Fastify/);
  });
});

describe('acceptStream()', () => {
  it('serves the sockets of another server', async () => {
    const server = createTcpServer(broker.acceptStream);
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${await portOf(server)}`, once0);
    await client.endAsync();
    await new Promise((resolve) => server.close(resolve));
  });

  it('serves any stream, and treats it as remote unless it is declared local', async () => {
    const connect = (peer?: { readonly scope: 'loopback' }) => {
      const [ours, theirs] = duplexPair();
      broker.acceptStream(theirs, peer);
      return new mqtt.MqttClient(() => ours, once0);
    };
    const client = connect({ scope: 'loopback' });
    await nextEvent(client, 'connect');
    await client.endAsync();
    const stranger = connect();
    const [error] = await nextEvent(stranger, 'error');
    stranger.end(true);
    expect(String(error)).toMatch(/[Nn]ot authorized/);
  });

  it('does not overwrite bytes that a stream holds for a slow reader', async () => {
    const held: Buffer[] = [];
    const unfinished: (() => void)[] = [];
    const stream = new Duplex({
      read: () => {},
      write: (chunk, _encoding, done) => {
        held.push(chunk);
        unfinished.push(done);
      },
    });
    const finishWrite = async () => {
      await nextTurn();
      unfinished.shift()?.();
    };
    broker.acceptStream(stream, { scope: 'loopback' });
    stream.push(Buffer.from('100c00044d5154540402000000008206000100016100', 'hex')); // CONNECT, and SUBSCRIBE to `a`
    while (!Buffer.concat(held).includes('9003000100', 'hex')) await finishWrite(); // SUBACK
    const payloads = Array.from({ length: 20 }, (_, n) => `<${n}>`);
    for (const [n, payload] of payloads.entries()) {
      await broker.publish({ topicName: 'a', payload, qos: 0 });
      await (n % 2 === 0 ? nextTurn() : finishWrite()); // the stream falls behind, so the broker queues bytes
    }
    while (!Buffer.concat(held).includes('<19>')) await finishWrite();
    expect(String(Buffer.concat(held)).match(/<\d+>/g)).toEqual(payloads);
    stream.destroy();
  });

  it('releases a stream that never emits close', async () => {
    const silent = new Duplex({ emitClose: false, read: () => {}, write: (_chunk, _encoding, done) => done() });
    broker.acceptStream(silent);
    expect(broker.connectionCount).toBe(1);
    await broker.close();
    expect(broker.connectionCount).toBe(0);
  });

  it('releases a stream that is already closed', async () => {
    const [, gone] = duplexPair();
    await once(gone.destroy(), 'close');
    broker.acceptStream(gone);
    expect(broker.connectionCount).toBe(0);
    await broker.close();
  });
});

it('MQTT.js connects to the test broker without a port', async () => {
  await using tested = await TestBroker.start({});
  const client = new mqtt.MqttClient(() => tested.openStream(), once0);
  await nextEvent(client, 'connect');
  await client.subscribeAsync('a', { qos: 1 });
  const large = 'x'.repeat(1_000_000);
  const message = nextEvent(client, 'message');
  await client.publishAsync('a', large, { qos: 1 });
  expect(String((await message)[1])).toBe(large);
  await client.endAsync();
});
