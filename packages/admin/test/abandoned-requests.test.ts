// A node that resumes after a hang finds requests in its sockets, each followed by the end of its connection.

import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { readBody } from '../src/http-api/request-validation.js';
import { DashboardFixture } from './dashboard-fixture.js';

const CLOSES = [
  ['closed', (socket: Socket) => socket.destroy()],
  ['half-closed', (socket: Socket) => socket.end()],
] as const;

it.each([...CLOSES, ['reset', (socket: Socket) => socket.resetAndDestroy()]])(
  'a change does not start, and is logged, if its caller has %s the connection',
  async (_, leave) => {
    const warnings: unknown[] = [];
    const log = { ...nullLogger, warn: (fields: unknown) => void warnings.push(fields) };
    await using fixture = await DashboardFixture.start({
      prepare: (node) => Object.assign(node.log, { child: () => log }),
    });
    await fixture.logIn();
    const { host, hostname, port, origin } = new URL(fixture.url(''));
    const headers = { cookie: fixture.cookie ?? '', 'content-type': 'application/json' };
    const api = (method: string, path: string, body?: object) =>
      fetch(`${origin}/api/v2${path}`, { method, headers, body: body ? JSON.stringify(body) : null });
    for (const value of ['awaited', 'abandoned'])
      expect((await api('POST', '/bans', { kind: 'client', value })).ok).toBe(true);
    const socket = connect(Number(port), hostname);
    const unban = (id: string) =>
      socket.write(`DELETE /api/v2/bans/client/${id} HTTP/1.1\r\nhost: ${host}\r\ncookie: ${headers.cookie}\r\n\r\n`);
    unban('awaited');
    expect(String(await once(socket, 'data'))).toMatch(/^HTTP\/1.1 200/);

    // The server runs in this thread, so it cannot read between these two steps.
    unban('abandoned');
    await once(leave(socket), 'close');

    await api('GET', '/bans'); // a round trip, in which the deletion would have ended
    expect(await (await api('GET', '/bans')).json()).toMatchObject({ items: [{ value: 'abandoned' }] });
    expect(warnings).toMatchObject([{ method: 'DELETE', path: '/api/v2/bans/client/abandoned' }]);
  },
);

it.each(CLOSES)('a complete publish runs although its caller has %s the connection', async (_, leave) => {
  await using fixture = await DashboardFixture.start();
  await fixture.logIn();
  const subscriber = await fixture.broker.connect();
  await subscriber.subscribe('readings');
  const { host, hostname, port } = new URL(fixture.url(''));
  const body = JSON.stringify({ topic: 'readings', payload: 'last' });
  const socket = connect(Number(port), hostname);
  await once(socket, 'connect');
  socket.write(
    `POST /api/v2/publish HTTP/1.1\r\nhost: ${host}\r\ncookie: ${fixture.cookie}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
  );
  leave(socket);
  expect(String((await subscriber.receive('publish')).payload)).toBe('last');
});

it('a complete body is read after its connection has closed, as after a slow login', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const bodyOf = async (length: number) => {
    connect((server.address() as AddressInfo).port, '127.0.0.1')
      .end(`POST / HTTP/1.1\r\nhost: a\r\ncontent-length: ${length}\r\n\r\nlast`)
      .resume();
    const [request] = await once(server, 'request');
    await new Promise((resolve) => request.once('close', resolve));
    return String(await readBody(request, { grow: () => {} }));
  };
  try {
    expect(await bodyOf(4)).toBe('last');
    await expect(bodyOf(5)).rejects.toThrow('incomplete');
  } finally {
    server.close();
  }
});
