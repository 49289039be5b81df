import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { noPeers } from '../model/replica-transport.js';
import { ReplicaClient } from './replica-client.js';

it('uses the same timeout for a local disk as for remote ones', async () => {
  const clock = new ManualClock();
  const server = { handle: () => new Promise<never>(() => {}), accept: () => ({ receive: () => {}, ended: () => {} }) };
  const access = new ReplicaClient({ node: 1, clock, server, transport: noPeers, timeoutMs: 3_000 });
  const request = { kind: 'fence', shardUid: 1, epoch: 1, writerEpoch: 2, baseOffset: 0 } as const;
  let answer: unknown = 'none yet';
  void access.request({ node: 1, incarnation: 'a' }, request).then((given) => {
    answer = given;
  });
  await clock.advanceAndSettle(2_900);
  expect(answer).toBe('none yet');
  await clock.advanceAndSettle(200);
  expect(answer).toBeUndefined();
});
