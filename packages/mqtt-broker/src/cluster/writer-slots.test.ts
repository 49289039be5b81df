import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Claim, ShardStorage } from '@robustmq/storage-adapter';
import { BrokerMembership } from './broker-membership.js';

it('brokers that come and go reuse a few writer names, and each is fenced under its own', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const [claims, fences]: [Claim[], Claim[]] = [[], []];
  const storage = { claim: async (one: Claim) => claims.push(one), fence: async (one: Claim) => fences.push(one) };
  const storages = [storage as unknown as ShardStorage]; // the membership only claims and fences
  const deps = { meta, sessionMeta: meta, storages, clock, logger: nullLogger, onChange: () => {}, onLost: () => {} };
  const join = (node: number) => BrokerMembership.join({ node, address: `b${node}:7000`, isEphemeral: true }, deps);
  const staying = await join(1001);
  for (let node = 1002; node < 1022; node++) {
    const visitor = await join(node);
    await visitor?.leave();
    await clock.advanceAndSettle(1);
    expect(fences.at(-1)).toEqual({ writer: claims.at(-1)?.writer, epoch: (visitor?.epoch ?? 0) + 1 });
    await staying?.forget(visitor?.epoch ?? 0);
  }
  expect(new Set(claims.map(({ writer }) => writer))).toEqual(new Set(['broker/slot-0', 'broker/slot-1']));
  await staying?.leave();
});
