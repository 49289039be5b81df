import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { PeerExitDetector } from './peer-exit-detector.js';

it('a previously reachable node whose port is closed counts as exited, but not permanently', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo; // it listens
  const clock = new ManualClock();
  let address = `localhost:${port}`;
  const [known, stranger] = [0, 1].map(() => new PeerExitDetector(clock, async () => address));
  await known?.markListening(2);
  expect(await known?.hasExited(2)).toBe(false);
  server.close();
  await once(server, 'close');
  await stranger?.markListening(2); // a firewall may be refusing the connection
  expect([await known?.hasExited(2), await stranger?.hasExited(2)]).toEqual([true, false]);
  clock.advance(10_000);
  expect(await known?.hasExited(2)).toBe(false); // it still has its lease, so it is live
  address = 'localhost:1';
  expect(await known?.hasExited(2)).toBe(false);
});
