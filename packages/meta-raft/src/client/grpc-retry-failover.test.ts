import { Server, ServerCredentials } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { MetaError } from '../errors.js';
import { type KVServer, KVService } from '../gen/etcdserverpb/rpc.js';
import { connectMeta } from './connect-meta.js';
import type { EndpointConnections } from './endpoint-connections.js';
import { GrpcRetryFailover } from './grpc-retry-failover.js';
import { toRpcFailure } from './rpc-status.js';

it('reports a failed handshake even if the last node that it tried is down', async () => {
  const clock = new ManualClock();
  const endpoints = {
    current: { address: 'up' },
    ready: () => undefined,
    retryableElsewhere: (error: MetaError) => error,
    failOver: () => Object.assign(endpoints, { current: { address: 'down' } }),
  } as unknown as EndpointConnections; // no other member is used
  const call = async () => {
    const reason = endpoints.current.address === 'up' ? 'bad certificate' : 'ECONNREFUSED';
    const details = `No connection established. Last error: ${reason}. Resolution note: `;
    throw new MetaError('UNAVAILABLE', reason, { cause: { details } });
  };
  const limits = { requestTimeoutMs: 1_000, attemptTimeoutMs: 1_000 };
  const calls = new GrpcRetryFailover({ ...limits, endpoints, clock, prng: createPrng('test') });
  const result = calls.attempts({}, () => true, call).catch((error: unknown) => error);
  await clock.advanceAndSettle(2_000);
  expect(await result).toMatchObject({ code: 'UNAVAILABLE', message: 'bad certificate' });
});

it('waits for its only node if that is shutting down, because the node may restart', async () => {
  const refusals = [new MetaError('CLOSED', 'The node is closed.')];
  const header = { clusterId: '1', memberId: '1', revision: 7, raftTerm: 1 };
  const kv = {
    range: (_call, answer) => {
      const refusal = refusals.shift();
      if (refusal) answer(toRpcFailure(refusal));
      else answer(null, { header, kvs: [], more: false, count: 0 });
    },
  } satisfies Pick<KVServer, 'range'>;
  const server = new Server();
  using _server = { [Symbol.dispose]: () => server.forceShutdown() };
  server.addService(KVService, kv);
  const port = await new Promise((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, at) =>
      error ? reject(error) : resolve(at),
    ),
  );
  await using client = connectMeta({ endpoints: [`127.0.0.1:${port}`] });
  expect(await client.range({ prefix: 'a' })).toMatchObject({ revision: 7 });
});
