import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { repositoryRoot, ServerProcess } from '../src/server-process.js';

it('an accept error on any listening socket does not end the server', async () => {
  const preload = join(repositoryRoot, 'tests/e2e/failing-accept.mjs');
  const server = new ServerProcess({ env: { NODE_OPTIONS: `--import=${preload}` } });
  await using _server = { [Symbol.asyncDispose]: async () => void (await server.end('SIGKILL')) };
  await server.ready();
  server.signal('SIGUSR2');
  const { count } = await server.waitFor(({ msg }) => msg === 'accepts failed');
  expect(count).toBeGreaterThanOrEqual(5); // MQTT, WebSocket, HTTP, gRPC and the locks
  expect(await server.end()).toBe(0);
}, 120_000);
