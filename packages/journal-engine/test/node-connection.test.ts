// Tests calls to a journal node that is busy with a large record, or cut off meanwhile.

import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { NodeConnection } from '../src/client/node-connection.js';
import { resolveRemoteStorageOptions } from '../src/client/remote-options.js';
import { ReadResponse, ReadSlicedResponse } from '../src/gen/robustmq/journal/v1/journal.js';

const TIMEOUT_MS = 5000;
const READ = { shard: 's', from: 0, maxRecords: 1, maxBytes: 1 };
const NEEDS_SLICES = ReadResponse.encode({ page: Buffer.alloc(0), next: 0, end: 0, needsSlices: true }).finish();

let close = (): void => {};
afterEach(() => close());

const framed = (message: Uint8Array) => Buffer.of(0, 0, 0, 0, message.length, ...message);

function finish(stream: ServerHttp2Stream, message: Uint8Array = Buffer.alloc(0)): void {
  stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(framed(message));
}

/** Starts a read, and announces a response of 16 bytes. */
async function startRead() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const clock = new ManualClock();
  const node = { node: 1, address: `127.0.0.1:${(server.address() as AddressInfo).port}` };
  const connection = new NodeConnection(node, resolveRemoteStorageOptions({}), { clock, prng: createPrng('busy') });
  const accept = async (): Promise<ServerHttp2Stream> => {
    const stream: ServerHttp2Stream = (await once(server, 'stream'))[0];
    stream.resume().respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    return stream;
  };
  const page = connection.read(READ, TIMEOUT_MS);
  finish(await accept(), NEEDS_SLICES);
  const stream = await accept();
  close = () => {
    stream.destroy();
    connection.close();
    server.close();
  };
  /** Returns when the client has the slice. */
  const send = async (frame: Buffer) => {
    await new Promise((resolve) => stream.write(framed(ReadSlicedResponse.encode({ frame }).finish()), resolve));
    await Promise.all([connection.call('describe', {}, TIMEOUT_MS), accept().then(finish)]);
  };
  await send(Buffer.of(0, 0, 0, 16));
  return { clock, connection, accept, page, stream, send };
}

it('a page whose slices keep arriving may outlast the timeout', async () => {
  const { clock, page, send } = await startRead();
  for (let i = 0; i < 4; i++) {
    clock.advance(TIMEOUT_MS - 1);
    await send(Buffer.alloc(4));
  }
  await expect(page).resolves.toMatchObject({ next: 0 });
  expect(clock.pendingTimers).toBe(1); // the check of the connection
});

it.each([
  ['outlasts the timeout while its bytes keep arriving', 1_000, 'resolved'],
  ['times out if only as much as a ping arrives', 17, 'rejected'],
])('a response in one message %s', async (_, bytes, expected) => {
  const { clock, connection, accept, page, send } = await startRead();
  await Promise.all([page, send(Buffer.alloc(16))]);
  const read = connection.call('read', READ, TIMEOUT_MS).then(
    () => 'resolved',
    () => 'rejected',
  );
  const stream = await accept();
  stream.on('error', () => {});
  const message = ReadResponse.encode({ page: Buffer.alloc(20 * bytes), next: 0, end: 0, needsSlices: false }).finish();
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  stream.write(prefix);
  for (let at = 0; at < message.length && !stream.closed; at += bytes) {
    clock.advance(500);
    await new Promise((resolve) => stream.write(message.subarray(at, at + bytes), resolve));
    await new Promise((resolve) => stream.session?.ping(resolve) ?? resolve(undefined)); // the client has the bytes
  }
  if (!stream.closed) stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end();
  expect(await read).toBe(expected);
});

it('a silent connection is closed within six seconds, whatever the timeout of its calls', async () => {
  const { clock, connection, accept, page, send } = await startRead();
  await Promise.all([page, send(Buffer.alloc(16))]);
  const call = connection.call('describe', {}, 60_000);
  (await accept()).on('error', () => {});
  for (let check = 0; check < 12; check++) clock.advance(500);
  await expect(call).rejects.toMatchObject({ error: { code: 'UNAVAILABLE' } });
});

it('a partition in the middle of a page fails the read and the probe within their usual timeouts', async () => {
  const { clock, connection, accept, page, send } = await startRead();
  await send(Buffer.alloc(8));
  const probe = connection.probe(2000);
  await accept();
  clock.advance(2000);
  await expect(probe).rejects.toMatchObject({ fate: 'lost' });
  clock.advance(TIMEOUT_MS - 2000);
  await expect(page).rejects.toMatchObject({ fate: 'lost' });
});

it('a probe does not share its socket with pages', async () => {
  const { connection, accept, page, stream, send } = await startRead();
  const answered = connection.probe(TIMEOUT_MS);
  const probe = await accept();
  const isShared = probe.session === stream.session;
  finish(probe);
  await Promise.all([answered, page, send(Buffer.alloc(16))]);
  expect(isShared).toBe(false);
});

it('appends do not share their socket with pages', async () => {
  const { connection, accept, page, stream, send } = await startRead();
  connection.append.want({ shard: 'a', pump() {}, progressed() {}, settled() {}, lost() {} });
  const appends = await accept();
  const isShared = appends.session === stream.session;
  finish(appends);
  await Promise.all([page, send(Buffer.alloc(16))]);
  expect(isShared).toBe(false);
});
