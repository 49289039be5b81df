import { expect, it } from '@jest/globals';
import { BROKER_KEYS } from '../../src/cluster/broker-list.js';
import { Cluster } from '../support/cluster-fixture.js';

it('A broker that its peers remove from the list while it waits for them fails to start, and leaves no state', async () => {
  const cluster = new Cluster();
  const first = await cluster.start(1);
  const timers = cluster.clock.pendingTimers;
  cluster.part(first);
  cluster.clock.setTimer(1_000, () => void cluster.meta.delete({ key: `${BROKER_KEYS.brokers}2` }));
  await expect(cluster.start(2)).rejects.toMatchObject({ code: 'FENCED' });
  cluster.join(first);
  await cluster.pass(20_000);
  expect(cluster.clock.pendingTimers).toBe(timers);
  await cluster.close();
});
