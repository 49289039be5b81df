import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { MetaError } from '../errors.js';
import type { EndpointConnections } from './endpoint-connections.js';
import { GrpcRetryFailover } from './grpc-retry-failover.js';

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
