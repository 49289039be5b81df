// Each end of the broker stream works with what grpc-js generates from the .proto file.

import { once } from 'node:events';
import { connect, type Http2Stream } from 'node:http2';
import { credentials, Metadata, status } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { formatAddress } from '../config/address.js';
import {
  BrokerLinkServiceClient,
  type BrokerLinkServiceServer,
  BrokerLinkServiceService,
} from '../gen/robustmq/node/v1/broker_link.js';
import { startRpcServer } from '../rpc-server.js';
import { dialBrokerStream } from './rpc-stream-client.js';
import { BrokerStreamServer } from './rpc-stream-server.js';
import { type BrokerStream, decodeFrames, encodeFrames, INSTANCE_HEADER } from './stream-messages.js';

const [bind, secret] = ['127.0.0.1:0', 'secret'];

it.each([
  [secret, status.OK, ['', 'hello']],
  ['next', status.OK, ['', 'hello']],
  ['wrong', status.UNAUTHENTICATED, []],
  [undefined, status.UNAUTHENTICATED, []],
])('a generated client with the secret %s ends with status %i', async (given, code, responses) => {
  const rawMethod = new BrokerStreamServer(secret);
  await using rpc = await startRpcServer({ bind, secret, additionalSecret: 'next', services: [], rawMethod });
  const headers = new Metadata();
  const echo = rawMethod.begin(({ call }) => call.pipe(call));
  headers.set(INSTANCE_HEADER, echo);
  if (given) headers.set('authorization', `Bearer ${given}`);
  const options = { 'grpc.enable_http_proxy': 0 };
  const client = new BrokerLinkServiceClient(formatAddress(rpc.address), credentials.createInsecure(), options);
  const received: string[] = [];
  const call = client.exchange(headers).on('error', () => {});
  call.on('data', ({ frames }) => received.push(String(frames))).end({ frames: Buffer.from('hello') });
  expect(await new Promise((resolve) => call.on('status', resolve))).toMatchObject({ code });
  expect(received).toEqual(responses);
  client.close();
});

it('a generated server exchanges frames with the client', async () => {
  await using rpc = await startRpcServer({ bind, secret, services: [BrokerLinkServiceService] });
  rpc.mount<BrokerLinkServiceServer>(BrokerLinkServiceService, {
    exchange: (call) => call.on('data', ({ frames }) => call.write({ frames, endedProof: Buffer.alloc(0) })),
  });
  const target = { address: formatAddress(rpc.address), instance: 'any' };
  const stream = await dialBrokerStream(target, { clock: systemClock, secret, tls: undefined });
  if (stream === 'ended') throw new Error('the stream was not accepted');
  stream.call.resume().write(encodeFrames([Buffer.from('hello')]));
  const [data] = await once(stream.call, 'data');
  expect(stream.splitter.split(data).map(decodeFrames).map(String)).toEqual(['hello']);
  stream.abort();
});

it('the keepalive of the server sends no ping behind an open stream, and resumes when that ends', async () => {
  const rawMethod = new BrokerStreamServer(undefined);
  await using rpc = await startRpcServer({ bind, services: [], rawMethod });
  const client = connect(`http://${formatAddress(rpc.address)}`);
  const { call, abort } = await new Promise<BrokerStream>((accept) => {
    const { path } = BrokerLinkServiceService.exchange;
    client.request({ ':method': 'POST', ':path': path, [INSTANCE_HEADER]: rawMethod.begin(accept) });
  });
  const { session } = call as Http2Stream;
  const echo = () => new Promise((done) => session?.ping((_error, _ms, payload) => done(payload?.length)));
  const whileOpen = await echo();
  abort();
  expect([whileOpen, await echo()]).toEqual([undefined, 8]);
  client.destroy();
});
