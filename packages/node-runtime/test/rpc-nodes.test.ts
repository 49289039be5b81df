import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from '@jest/globals';
import { NodeCalls } from '../src/rpc-nodes.js';

it('an unreachable node yields a readable error', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo; // it listens on TCP
  server.close();
  await once(server, 'close');
  const calls = new NodeCalls({ secret: undefined, credentials: undefined });
  await expect(calls.broker(`127.0.0.1:${port}`)).rejects.toMatchObject({
    code: 'NO_ANSWER',
    message: `no connection (connect ECONNREFUSED 127.0.0.1:${port})`,
  });
});
