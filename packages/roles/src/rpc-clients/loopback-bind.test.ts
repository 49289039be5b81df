import { expect, it } from '@jest/globals';
import { loopbackBindWarning } from './loopback-bind.js';

it('warns if a host name binds only loopback while a peer is on another machine', async () => {
  const hosts = {
    resolve: async (host: string) => [{ address: host === 'node2' ? '10.0.0.2' : '127.0.1.1', family: 4 }],
  };
  const warning = (bind: string, ...peers: string[]) =>
    loopbackBindWarning(
      { host: bind, port: 1228 },
      peers.map((host) => ({ host, port: 1228 })),
      hosts,
    );
  expect(await warning('node1', 'node1', 'node2')).toMatch(/127\.0\.1\.1 .* so node2:1228 cannot .* 0\.0\.0\.0:1228$/);
  expect([await warning('node1', 'node1', 'alias'), await warning('0.0.0.0', 'node2')]).toEqual([undefined, undefined]);
});
