import dns from 'node:dns';
import http from 'node:http';
import { type AddressInfo, createServer, getDefaultAutoSelectFamilyAttemptTimeout, Socket } from 'node:net';
import { expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { connectOnce } from '../src/index.js';
import { HttpPost } from '../src/webhook/http-post.js';

const SETTINGS = {
  out: ['t'],
  in: [],
  path: true,
  published_at: false,
  preset: 'none',
  keep_alive_seconds: 60,
  notify: false,
  table: 'readings',
  columns: { note: `\${payload}` },
} as const;

it.each(['mqtt', 'mqtts', 'ws', 'wss', 'http', 'https', 'kafka', 'kafkas', 'postgres'])(
  'a connection to %s waits 2.5 s for each address, and leaves the default of the process alone',
  async (scheme) => {
    await using server = createServer((socket) => socket.destroy());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const standard = getDefaultAutoSelectFamilyAttemptTimeout();
    using connect = jest.spyOn(Socket.prototype, 'connect');
    const { port } = server.address() as AddressInfo;
    const url = [`${scheme}://127.0.0.1:${port}`];
    await expect(
      connectOnce('cloud', { ...SETTINGS, url }, { clock: systemClock, clusterId: 'edge' }),
    ).rejects.toThrow();
    // `net.connect()` passes its arguments on as one array. The spy also sees the other sockets of the process.
    const own = connect.mock.calls
      .map((call) => Object(call.flat()[0]))
      .filter((one) => Number(one.port ?? one) === port);
    const timeouts = own.map((options) => options.autoSelectFamilyAttemptTimeout);
    expect([new Set(timeouts), getDefaultAutoSelectFamilyAttemptTimeout()]).toEqual([new Set([2500]), standard]);
  },
);

it('a webhook waits only once for an address that fails', async () => {
  await using server = http.createServer((_, response) => response.writeHead(200, { connection: 'close' }).end());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const found = ['127.0.0.2', '127.0.0.1'].map((address) => ({ address, family: 4 }));
  const resolve = (_host: string, _options: object, done: (error: null, all: object) => void) => done(null, found);
  using _lookup = jest.spyOn(dns, 'lookup').mockImplementation(resolve as never);
  using connect = jest.spyOn(Socket.prototype, 'connect');
  const post = new HttpPost(new URL(`http://hook.test:${(server.address() as AddressInfo).port}`), {}, systemClock);
  for (let i = 0; i < 3; i++) await post.head({}, new AbortController().signal);
  post.close();
  const attempts = connect.mock.contexts.map((socket) => Object(socket).autoSelectFamilyAttemptedAddresses.length);
  expect(attempts).toEqual([2, 1, 1]);
});
