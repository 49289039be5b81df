// Clients that send their own WebSocket pings while they receive messages.

import { expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { WebSocket } from 'ws';
import { createBroker } from '../../src/index.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const server = await authority.issue({ commonName: 'server', hosts: ['localhost'] });
const { cert, key } = await toFiles({ cert: server.cert, key: server.key });
const loopback = { host: '127.0.0.1', port: 0 } as const;
const turn = () => new Promise<void>((resolve) => setImmediate(resolve));

it('A TLS client that pings while it is sent large messages gets all later messages', async () => {
  const tls = { certificates: [{ cert, key }] };
  const broker = await createBroker({ logger: {}, listeners: [{ kind: 'wss', ...loopback, tls }] });
  const url = (broker.addresses[0]?.url ?? '').replace('127.0.0.1', 'localhost');
  const sockets: WebSocket[] = [];
  const createWebsocket = (address: string, protocols: string[]) => {
    const socket = new WebSocket(address, protocols, { ca: authority.cert });
    sockets.push(socket);
    return socket;
  };
  const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, createWebsocket } as mqtt.IClientOptions, false);
  await client.subscribeAsync('t', { qos: 1 });
  const last = new Promise<string>((resolve) =>
    client.on('message', (_topic, payload) => {
      if (payload.length < 60_000) resolve(String(payload));
    }),
  );
  sockets[0]?.pause();
  for (let i = 0; i < 200; i++) {
    await broker.publish({ topicName: 't', qos: 0, payload: Buffer.alloc(60_000) });
    sockets[0]?.ping(); // one arrives while the kernel's send buffer is full
    for (let turns = 0; turns < 5; turns++) await turn();
  }
  sockets[0]?.resume();
  await broker.publish({ topicName: 't', qos: 1, payload: 'the last' });
  expect(await last).toBe('the last');
  await client.endAsync();
  await broker.close();
});
