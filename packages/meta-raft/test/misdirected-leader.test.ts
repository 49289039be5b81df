// Tests a follower whose connection to the leader has reached another node, through an outdated name record.

import { promisify } from 'node:util';
import { credentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import {
  type MetaProposalServiceServer,
  MetaProposalServiceService,
  type ProposalAnswer,
  type SubmitRequest,
} from '../src/gen/robustmq/raft/v1/proposal.js';
import { GrpcLeaderCalls } from '../src/service/forward-to-leader.js';
import { encodeResult } from '../src/state/result-codec.js';

const open: (() => void)[] = [];
afterEach(() => {
  for (const close of open.splice(0)) close();
});

/** `renew` advances the clock, and returns the outcome of one call and the number of connections so far. */
async function scene() {
  const node = { isLeader: false };
  const connections = new Set<string>();
  const submit: MetaProposalServiceServer['submit'] = (call) => {
    connections.add(call.getPeer());
    call.write({ window: { proposals: 1, bytes: 1024 }, answers: [], leader: '' });
    call.on('data', ({ proposals }: SubmitRequest) => {
      const outcome: ProposalAnswer['outcome'] = node.isLeader
        ? { $case: 'result', value: encodeResult({ kind: 'lease-granted', id: '7', ttlMs: 1, revision: 1 }) }
        : { $case: 'refusal', value: { code: 'NOT_LEADER', next: 'retry', message: 'This node is not the leader.' } };
      call.write({ window: undefined, answers: proposals.map(({ id }) => ({ id, outcome })), leader: '' });
    });
  };
  const server = new Server();
  server.addService(MetaProposalServiceService, { submit });
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', ServerCredentials.createInsecure());
  const clock = new ManualClock({ startMs: 0, wallTimeMs: Date.now() });
  const calls = new GrpcLeaderCalls({
    group: 1,
    addressOf: () => `127.0.0.1:${port}`,
    credentials: credentials.createInsecure(),
    secret: undefined,
    clock,
    timeoutMs: 60_000,
  });
  open.push(
    () => calls.close(),
    () => server.forceShutdown(),
  );
  const renew = async (afterMs: number) => {
    await clock.advanceAndSettle(afterMs);
    const outcome = await calls.keepLeaseAlive(1, '7').then(
      () => 'renewed',
      (error) => error.code,
    );
    return [outcome, connections.size];
  };
  return { node, renew };
}

it('a follower reconnects after its peer has denied being the leader for three seconds', async () => {
  const { renew } = await scene();
  expect(await renew(0)).toEqual(['NOT_LEADER', 1]);
  expect(await renew(3_000)).toEqual(['NOT_LEADER', 1]);
  expect(await renew(1)).toEqual(['NOT_LEADER', 2]);
  expect(await renew(1_000)).toEqual(['NOT_LEADER', 2]);
});

it('a denial during an election does not end the connection', async () => {
  const { node, renew } = await scene();
  expect(await renew(0)).toEqual(['NOT_LEADER', 1]);
  node.isLeader = true;
  expect(await renew(1_000)).toEqual(['renewed', 1]);
  expect(await renew(10_000)).toEqual(['renewed', 1]);
});
