// Tests calls to a journal node whose connection is busy with large records.

import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { NodeConnection } from '../src/client/node-connection.js';
import { resolveRemoteStorageOptions } from '../src/client/remote-options.js';

const TIMEOUT_MS = 5000;
const READ = { shard: 's', from: 0, maxRecords: 1, maxBytes: 1 };
const EMPTY_MESSAGE = Buffer.alloc(5);

let close = (): void => {};
afterEach(() => close());

function finish(stream: ServerHttp2Stream): void {
  stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(EMPTY_MESSAGE);
}

/** Starts a read, and returns when the client has the headers of its response. */
async function startRead() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const clock = new ManualClock();
  const node = { node: 1, address: `127.0.0.1:${(server.address() as AddressInfo).port}` };
  const connection = new NodeConnection(node, resolveRemoteStorageOptions({}), { clock, prng: createPrng('busy') });
  close = () => {
    connection.close();
    server.close();
  };
  const accept = async (): Promise<ServerHttp2Stream> => {
    const stream: ServerHttp2Stream = (await once(server, 'stream'))[0];
    stream.resume().respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    return stream;
  };
  const page = connection.call('read', READ, TIMEOUT_MS);
  const stream = await accept();
  await Promise.all([connection.call('describe', {}, TIMEOUT_MS), accept().then(finish)]);
  return { clock, connection, accept, page, stream };
}

it('a page that has begun to arrive may outlast the timeout', async () => {
  const { clock, page, stream } = await startRead();
  clock.advance(2 * TIMEOUT_MS);
  finish(stream);
  await expect(page).resolves.toMatchObject({ next: 0 });
  expect(clock.pendingTimers).toBe(0);
});

it('a page that never ends times out', async () => {
  const { clock, page } = await startRead();
  clock.advance(60_000);
  await expect(page).rejects.toMatchObject({ fate: 'lost' });
});

it('a probe does not share its socket with pages', async () => {
  const { connection, accept, page, stream } = await startRead();
  const answered = connection.probe(TIMEOUT_MS);
  const probe = await accept();
  const isShared = probe.session === stream.session;
  for (const each of [probe, stream]) finish(each);
  await Promise.all([answered, page]);
  expect(isShared).toBe(false);
});
