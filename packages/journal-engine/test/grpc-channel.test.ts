// Tests a channel on real sockets.

import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { expect, it, jest } from '@jest/globals';
import { KiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { GrpcChannel } from '../src/transport/grpc-channel.js';
import { JOURNAL_SERVICE } from '../src/transport/grpc-service-definitions.js';

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

// A name with an IPv4 and an IPv6 address has two.
it('closes a silent connection although a later attempt has reached the other address', async () => {
  const first = createServer();
  const second = createServer();
  const address = `ipv4:${await listen(first)},${await listen(second)}`;
  const clock = new ManualClock();
  const channel = new GrpcChannel(address, { clock, credentials: undefined });
  const failure = new Promise<ServiceError | null>((resolve) => {
    channel.call(JOURNAL_SERVICE.describe, {}, new Metadata(), resolve);
  });

  // The first handshake takes so long that gRPC tries the second address too.
  const [[used], [unused]] = (await Promise.all([once(first, 'connection'), once(second, 'connection')])) as [
    [Socket],
    [Socket],
  ];
  await once(unused, 'data');
  const node = createHttp2Server();
  node.emit('connection', used);
  const [stream] = await once(node, 'stream');
  stream.on('error', () => {});
  unused.destroy();

  for (let check = 0; check < 12; check++) clock.advance(500);
  expect(await failure).toMatchObject({ code: status.UNAVAILABLE });
  channel.close();
  first.close();
  second.close();
});

it('leaves time for a read between the writes of a slow upload', async () => {
  const node = createHttp2Server();
  const clock = new ManualClock();
  const channel = new GrpcChannel(await listen(node), { clock, credentials: undefined });
  const asIs = (bytes: Buffer) => bytes;
  const method = { ...JOURNAL_SERVICE.append, requestSerialize: asIs, responseDeserialize: asIs };
  const call = channel.stream(method, new Metadata());
  call.on('error', () => {});
  using _cleanup = {
    [Symbol.dispose]: () => {
      call.cancel();
      channel.close();
      node.close();
    },
  };
  const setTimer = jest.spyOn(clock, 'setTimer');
  const written = jest.fn();
  call.write(Buffer.alloc(256 * KiB), written);

  const [stream] = await once(node, 'stream');
  clock.advance(300); // the write waits for the flow control window
  stream.on('error', () => {}).resume();
  const isPaused = () => setTimer.mock.calls.some(([delayMs]) => delayMs === 1);
  await until(() => isPaused() || written.mock.calls.length > 0);
  expect(written).not.toHaveBeenCalled();
  clock.advance(1);
  await until(() => written.mock.calls.length > 0);
});
