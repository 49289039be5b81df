// Tests a follower whose connection to the leader has reached another node, through an outdated name record.

import { promisify } from 'node:util';
import { credentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { type MetaForwardServiceServer, MetaForwardServiceService } from '../src/gen/robustmq/raft/v1/raft.js';
import { GrpcLeaderCalls } from '../src/service/forward-to-leader.js';

const open: (() => void)[] = [];
afterEach(() => {
  for (const close of open.splice(0)) close();
});

/** `renew` advances the clock, and returns the outcome of one call and the number of connections so far. */
async function scene() {
  const node = { isLeader: false };
  const connections = new Set<string>();
  const keepLeaseAlive: MetaForwardServiceServer['keepLeaseAlive'] = (call, answer) => {
    connections.add(call.getPeer());
    answer(null, { outcome: node.isLeader ? { $case: 'ttlMs', value: 1 } : { $case: 'notLeader', value: {} } });
  };
  const server = new Server();
  server.addService(MetaForwardServiceService, { keepLeaseAlive });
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
