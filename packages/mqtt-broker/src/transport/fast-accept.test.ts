import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { expect, it } from '@jest/globals';
import { acceptQuickly } from './fast-accept.js';
import { boundPort } from './tcp-listener.js';

async function listening(allowHalfOpen = false) {
  const server = createServer({ allowHalfOpen }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  acceptQuickly(server);
  const visit = async (): Promise<{ readonly client: Socket; readonly accepted: Socket }> => {
    const client = connect(boundPort(server, 0), '127.0.0.1');
    const [accepted] = await once(server, 'connection');
    return { client, accepted };
  };
  return { server, visit };
}

it('gives the server sockets that carry bytes both ways, and counts them until they are closed', async () => {
  const { server, visit } = await listening();
  const { client, accepted } = await visit();
  accepted.pipe(accepted);
  client.write('there and back');
  expect(String((await once(client, 'data'))[0])).toBe('there and back');
  const closed = once(server, 'close');
  server.close();
  expect(await new Promise((resolve) => server.getConnections((_, count) => resolve(count)))).toBe(1);
  client.end(); // the accepted socket responds automatically
  await once(accepted, 'close');
  await closed;
});

it('keeps a socket half-open if the server allows that', async () => {
  const { server, visit } = await listening(true);
  const { client, accepted } = await visit();
  client.end();
  await once(accepted.resume(), 'end');
  accepted.end('said after the end');
  expect(String((await once(client, 'data'))[0])).toBe('said after the end');
  server.close();
});

it("exposes each socket to Node's socket instrumentation", async () => {
  const { server, visit } = await listening();
  const seen: unknown[] = [];
  const follow = (message: unknown) => seen.push(message);
  subscribe('net.server.socket', follow);
  const { client, accepted } = await visit();
  unsubscribe('net.server.socket', follow);
  expect(seen).toEqual([{ socket: accepted }]);
  client.destroy();
  server.close();
});
