import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from '@jest/globals';
import { systemClock } from './clock.js';
import { findListener, stillListens } from './port-liveness-probe.js';

it('a listener is found by host name, and its exit is detected at its last address', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo; // it listens
  const taken = await findListener({ host: 'localhost', port }, systemClock);
  expect(taken).toEqual({ ip: '127.0.0.1', port }); // even if the name also resolves to ::1
  if (taken === undefined) return;
  expect(await stillListens(taken, systemClock)).toBe('yes');
  server.close();
  await once(server, 'close');
  expect(await stillListens(taken, systemClock)).toBe('no');
  expect(await findListener({ host: 'localhost', port }, systemClock)).toBeUndefined();
});
