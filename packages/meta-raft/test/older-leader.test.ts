// Tests a follower whose leader runs a version that renews leases only with unary calls.

import { credentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import {
  type MetaProposalServiceServer,
  MetaProposalServiceService,
  type SubmitRequest,
} from '../src/gen/robustmq/raft/v1/proposal.js';
import { type MetaForwardServiceServer, MetaForwardServiceService } from '../src/gen/robustmq/raft/v1/raft.js';
import { GrpcLeaderCalls } from '../src/service/forward-to-leader.js';

it('a lease is renewed with a unary call if the leader does not support it on the stream', async () => {
  const server = new Server();
  const asked: string[] = [];
  const submit: MetaProposalServiceServer['submit'] = (call) => {
    call.write({ window: { proposals: 9, bytes: 999 }, answers: [], leader: '' });
    call.on('data', ({ proposals }: SubmitRequest) => {
      asked.push('stream');
      const value = { code: 'INVALID', next: 'never', message: 'The command cannot be read.' };
      const answers = proposals.map(({ id }) => ({ id, outcome: { $case: 'refusal' as const, value } }));
      call.write({ window: undefined, answers, leader: '' });
    });
    call.on('error', () => {}); // the test is over
  };
  const keepLeaseAlive: MetaForwardServiceServer['keepLeaseAlive'] = ({ request }, answer) => {
    asked.push(request.leaseId);
    answer(null, { outcome: { $case: 'ttlMs', value: 3000 } });
  };
  server.addService(MetaProposalServiceService, { submit });
  server.addService(MetaForwardServiceService, {
    keepLeaseAlive,
  } as Partial<MetaForwardServiceServer> as MetaForwardServiceServer);
  const port = await new Promise<number>((resolve, reject) => {
    const done = (error: Error | null, bound: number) => (error ? reject(error) : resolve(bound));
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), done);
  });
  const calls = new GrpcLeaderCalls({
    group: 1,
    addressOf: () => `127.0.0.1:${port}`,
    credentials: credentials.createInsecure(),
    secret: undefined,
    clock: new ManualClock({ startMs: 0, wallTimeMs: Date.now() }),
    timeoutMs: 10_000,
  });
  try {
    for (const lease of ['7', '8']) expect(await calls.keepLeaseAlive(1, lease)).toEqual({ ttlMs: 3000 });
    expect(asked).toEqual(['stream', '7', '8']);
  } finally {
    calls.close();
    server.forceShutdown();
  }
});
