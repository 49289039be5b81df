import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { afterEach, expect, it } from '@jest/globals';
import { StreamTransport } from './stream-transport.js';

const server = createServer();
afterEach(() => {
  server.close();
});

it('does not report a drain after the client has disconnected', async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').pause();
  const [socket] = (await once(server, 'connection')) as [Socket];
  const transport = new StreamTransport(socket, 'tcp', { address: '127.0.0.1', port: 1, scope: 'loopback' });
  const heard: string[] = [];
  const closed = new Promise<void>((resolve) => {
    transport.open({
      onBytes: () => {},
      onEnd: () => {},
      onDrain: () => heard.push('drained'),
      onClose: () => {
        heard.push('closed');
        resolve();
      },
    });
  });
  while (transport.pendingBytes === 0) transport.write(Buffer.alloc(1000));
  transport.reportDrain();
  client.resetAndDestroy();
  await closed;
  expect(heard).toEqual(['closed']);
});
