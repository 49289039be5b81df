import { Duplex } from 'node:stream';
import { expect, it } from '@jest/globals';
import { StreamTransport } from '../transport/stream-transport.js';
import { ClientRelay } from './client-relay.js';
import { SENT_STEP_BYTES } from './flow-control-limits.js';
import { IpcChannel } from './ipc-channel.js';
import { FrameKind, FrameParser } from './ipc-frames.js';

it('reports all written bytes, including those that arrived under backpressure', async () => {
  const taken: (() => void)[] = [];
  const socket = new Duplex({
    read: () => {},
    write: (_chunk, _encoding, written) => void taken.push(written),
    highWaterMark: 10 * SENT_STEP_BYTES,
  });
  let reported = 0;
  const parser = new FrameParser({
    onBytes: () => {},
    onBody: () => {},
    onValue: (kind, _client, value) => {
      if (kind === FrameKind.taken) reported += value;
    },
  });
  const server = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, written) => {
      parser.push(chunk);
      written();
    },
  });
  const receiver = { onBytes: () => {}, onBody: () => {}, onValue: () => {} };
  const link = new IpcChannel(server, { later: queueMicrotask, onClose: () => {}, receiver });
  const transport = new StreamTransport(socket, 'tcp', { address: '192.0.2.1', port: 1, scope: 'remote' });
  const client = new ClientRelay(transport, { link, number: 1, onGone: () => {} });
  transport.open(client);

  client.write(Buffer.alloc(SENT_STEP_BYTES));
  client.flush(); // the client is now under backpressure
  client.write(Buffer.alloc(10));
  client.flush();
  while (taken.length > 0) {
    taken.shift()?.();
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(reported).toBe(SENT_STEP_BYTES + 10);
});
