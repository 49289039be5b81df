import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib';
import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { fetchJson } from './fetch-json.js';

/** Ports that fetch() refuses. Other tests may run at the same time, so the first free one is used. */
const BLOCKED_PORTS = [10080, 6000, 6566, 6665, 6666, 6667, 6668, 6669];

async function serve(respond: RequestListener, ports = [0]) {
  const server = createServer(respond);
  for (const port of ports) {
    server.listen(port, '127.0.0.1');
    if (await once(server, 'listening').then(Boolean, () => false)) break;
  }
  const url = new URL(`http://127.0.0.1:${Object(server.address()).port}/login`);
  return {
    ask: () => fetchJson(url, { body: '"é"', timeoutMs: 30_000, bytesMax: 100, clock: systemClock }),
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}

it('reaches a service on a port that fetch() refuses', async () => {
  using service = await serve((request, response) => request.pipe(response), BLOCKED_PORTS);
  expect(await service.ask()).toBe('é');
});

it('keeps its connection after a denial', async () => {
  const sockets = new Set<Socket>();
  using service = await serve(({ socket }, response) => {
    sockets.add(socket);
    response.writeHead(403).end('denied');
  });
  for (let i = 0; i < 6; i++) await expect(service.ask()).rejects.toMatchObject({ status: 403 });
  expect(sockets.size).toBeLessThanOrEqual(2); // a request may start before the previous socket is released
});

it('repeats a request whose idle connection the service has closed', async () => {
  const used = new Set<Socket>();
  let resets = 0;
  using service = await serve(({ socket }, response) => {
    if (used.has(socket)) {
      resets++;
      socket.destroy();
    } else response.end(`${used.add(socket).size}`);
  });
  for (let i = 1; i <= 4; i++) expect(await service.ask()).toBe(i);
  expect(resets).toBeGreaterThan(0);
});

it.each([
  ['gzip', gzipSync],
  ['X-Gzip', gzipSync],
  ['deflate', deflateSync],
  ['br', brotliCompressSync],
])('reads a response in %s, which it did not ask for, up to the size limit', async (encoding, compress) => {
  let body = Buffer.alloc(0);
  using service = await serve((_, response) => response.writeHead(200, { 'content-encoding': encoding }).end(body));
  body = compress('"allow"');
  expect(await service.ask()).toBe('allow');
  body = compress('"allow"'.padEnd(101));
  await expect(service.ask()).rejects.toMatchObject({ message: 'a response of more than 100 bytes' });
  body = Buffer.from('"allow"');
  await expect(service.ask()).rejects.toMatchObject({ message: 'a response that is not JSON' });
});
