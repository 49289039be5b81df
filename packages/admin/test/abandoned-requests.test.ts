// A node that resumes after a hang finds requests in its sockets, each followed by the end of its connection.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

it.each([
  ['closed', (socket: Socket) => socket.destroy()],
  ['half-closed', (socket: Socket) => socket.end()],
  ['reset', (socket: Socket) => socket.resetAndDestroy()],
])('a request does not start if its caller has %s the connection', async (_, leave) => {
  await using fixture = await DashboardFixture.start();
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
});
