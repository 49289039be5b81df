// Tests leases while the metadata service is stalled and no lease can be renewed.

import { expect, it } from '@jest/globals';
import type { MetaClient } from '../src/client/index.js';
import { IDS, SimCluster } from './sim-cluster.js';

const TTL_MS = 3_000;
const RENEW_MS = TTL_MS / 3;

async function started(): Promise<{ readonly cluster: SimCluster; readonly client: MetaClient }> {
  const cluster = new SimCluster();
  await cluster.start(...IDS);
  return { cluster, client: cluster.service(await cluster.leader()).client };
}

it('an unrenewed lease expires on time, and a renewed one does not', async () => {
  const { cluster, client } = await started();
  const kept = await cluster.settled(client.grantLease(TTL_MS));
  const left = await cluster.settled(client.grantLease(TTL_MS));
  const grantedMs = cluster.clock.now();
  await cluster.settled(client.put('left', Buffer.from('x'), { lease: left.id }));
  let endedMs = 0;
  const ending = client.watch({ key: 'left' })[Symbol.asyncIterator]().next();
  void ending.then(() => {
    endedMs = cluster.clock.now();
  });
  for (let i = 0; i < 4; i++) {
    await cluster.clock.advanceAndSettle(RENEW_MS);
    await cluster.settled(client.keepLeaseAlive(kept.id));
  }
  expect(endedMs - grantedMs).toBeGreaterThan(TTL_MS - 100);
  expect(endedMs - grantedMs).toBeLessThan(TTL_MS + 300); // a round of heartbeats, and a commit
}, 30_000);

it('no lease expires because all disks stalled for longer than its TTL', async () => {
  const { cluster, client } = await started();
  const held = await cluster.settled(client.grantLease(TTL_MS));
  const left = await cluster.settled(client.grantLease(TTL_MS));
  let answer = () => {};
  const hanging = new Promise<void>((resolve) => {
    answer = resolve;
  });
  for (const id of IDS) cluster.disk(id).before = () => hanging;
  const written = client.put('k', Buffer.from('x'));
  const renewals: Promise<unknown>[] = [];
  for (let passedMs = 0; passedMs < 2 * TTL_MS; passedMs += RENEW_MS) {
    await cluster.clock.advanceAndSettle(RENEW_MS);
    renewals.push(client.keepLeaseAlive(held.id));
  }
  for (const id of IDS) cluster.disk(id).before = undefined;
  answer();
  await cluster.settled(Promise.all([written, ...renewals]));
  // The holder of the other lease could not renew it either, and now has time to do so.
  expect(await cluster.settled(client.keepLeaseAlive(left.id))).toEqual({ ttlMs: TTL_MS });
  await cluster.clock.advanceAndSettle(TTL_MS + 500);
  await expect(cluster.settled(client.keepLeaseAlive(left.id))).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' });
}, 30_000);

it.each([TTL_MS - 500, TTL_MS + 200, 10 * TTL_MS])(
  'no lease ends because the processes were paused for %i ms',
  async (pausedMs) => {
    const { cluster, client } = await started();
    const { id } = await cluster.settled(client.grantLease(TTL_MS));
    await cluster.clock.advanceAndSettle(RENEW_MS - 200);
    cluster.clock.pause(pausedMs);
    await cluster.clock.advanceAndSettle(300); // until the holder has reconnected to the leader
    expect(await cluster.settled(client.keepLeaseAlive(id))).toEqual({ ttlMs: TTL_MS });
  },
  30_000,
);
