import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { afterEach, expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { Health } from '../src/health.js';
import { type HttpServer, startHttpServer } from '../src/http-server.js';
import { createMetrics } from '../src/metrics.js';

let server: HttpServer;
afterEach(() => server.close());

/** Answers `/STATUS/NAME` with that status, once `held` has resolved. */
async function start(spareDescriptors = () => 0) {
  const state = { ran: [] as string[], sockets: new Set<Socket>(), held: Promise.resolve() };
  server = await startHttpServer(
    { bind: { host: '127.0.0.1', port: 0 } },
    {
      health: new Health({ checks: [] }),
      metrics: createMetrics(),
      status: () => ({}),
      spareDescriptors,
      others: async ({ url = '', socket }, response) => {
        state.ran.push(url);
        state.sockets.add(socket);
        await state.held;
        response.statusCode = Number(url.split('/')[1]);
        if (socket.writable) await once(response.end(), 'close');
        return true;
      },
    },
  );
  const hold = (): (() => void) => {
    let release = () => {};
    state.held = new Promise((resolve) => {
      release = resolve;
    });
    return release;
  };
  return { ran: state.ran, sockets: state.sockets, hold };
}

const call = (path: string, agent: Agent | false = false): Promise<unknown> =>
  new Promise((resolve) => {
    request({ host: '127.0.0.1', port: server.address.port, path, agent }, (response) =>
      response.resume().once('end', () => resolve(response.statusCode)),
    )
      .on('error', resolve)
      .end();
  });

const times = <Result>(count: number, make: (index: number) => Result): Result[] =>
  Array.from({ length: count }, (_, index) => make(index));

/** Resolves with the statuses when the server has closed the connection. */
function pipeline(paths: readonly string[], headers = ''): Promise<number[]> {
  const socket = connect(server.address.port, '127.0.0.1').on('error', () => {});
  socket.write(paths.map((path) => `POST ${path} HTTP/1.1\r\nhost: a\r\n${headers}content-length: 0\r\n\r\n`).join(''));
  let text = '';
  socket.on('data', (chunk) => {
    text += chunk;
  });
  const statuses = () => Array.from(text.matchAll(/HTTP\/1.1 (\d+)/g), ([, status]) => Number(status));
  return new Promise((resolve) => socket.once('close', () => resolve(statuses())));
}

it('serves four pools of 100 connections with spare descriptors, and returns these when they are needed', async () => {
  let spare = 1000;
  const { ran, sockets, hold } = await start(() => spare);
  const pools = times(4, () => new Agent({ keepAlive: true, maxSockets: 100 }));
  const round = () => Promise.all(pools.flatMap((pool) => times(100, () => call('/200', pool))));
  const release = hold();
  const first = round();
  await until(() => ran.length === 400);
  expect(await call('/health/live')).toBe(200);
  release();
  expect(new Set(await first)).toEqual(new Set([200]));
  spare = 0;
  expect((await round()).filter((status) => status !== 200 && status !== 429)).toEqual([]);
  expect([...sockets].filter(({ writable }) => writable).length).toBeLessThanOrEqual(64);
});

it('refuses requests with 429 before they could lock out a health probe', async () => {
  const { ran, hold } = await start();
  const release = hold();
  const slow = times(60, () => call('/200'));
  await until(() => ran.length === 60);
  for (let i = 0; i < 10; i++) expect(await call('/200')).toBe(429);
  expect(await call('/health/live')).toBe(200);
  release();
  expect(new Set(await Promise.all(slow))).toEqual(new Set([200]));
});

it('keeps a connection that times out while it waits for the server', async () => {
  const { ran, sockets, hold } = await start();
  const release = hold();
  const slow = call('/200');
  await until(() => ran.length === 1);
  for (const socket of sockets) socket.emit('timeout');
  await call('/health/live');
  release();
  expect(await slow).toBe(200);
});

it('closes a connection that times out while it is idle', async () => {
  const { sockets } = await start();
  await call('/200', new Agent({ keepAlive: true }));
  for (const socket of sockets) socket.emit('timeout');
  await call('/health/live');
  expect([...sockets].map(({ destroyed }) => destroyed)).toEqual([true]);
});

it('runs no pipelined change after one that is refused', async () => {
  const { ran } = await start();
  expect(await pipeline(['/200/a', '/429/b', '/200/c'])).toEqual([200, 429]);
  expect(ran).toEqual(['/200/a', '/429/b']);
});

it('answers the pipelined requests that it has accepted, and then closes the connection', async () => {
  const { ran } = await start();
  const paths = times(1000, (index) => `/200/${index}`);
  expect(await pipeline(paths)).toEqual(Array(256).fill(200));
  expect(ran).toEqual(paths.slice(0, 256));
});

it('limits the memory of the pipelined requests of all connections', async () => {
  const { ran, sockets, hold } = await start();
  const release = hold();
  const headers = `padding: ${'x'.repeat(200_000)}\r\n`;
  const answers = times(4, () => pipeline(Array(30).fill('/200'), headers));
  await until(() => [...sockets].filter((socket) => socket.isPaused()).length >= 3);
  release();
  await until(() => [...sockets].filter(({ destroyed }) => destroyed).length >= 3);
  await server.close();
  await Promise.all(answers);
  expect(ran.length).toBeLessThan(90);
});
