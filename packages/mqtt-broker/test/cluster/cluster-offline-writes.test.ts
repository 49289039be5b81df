// When a broker in a cluster writes to the metadata that a client is offline.

import { expect, it } from '@jest/globals';
import type { CallOptions, Operation, Transaction } from '@robustmq/meta-raft/client';
import { type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

/** Counts the writes of one session's record. */
function countWrites(brokers: readonly Life[], clientId: string): { writes: number } {
  const counted = { writes: 0 };
  for (const { meta } of brokers) {
    const { transact } = meta;
    meta.transact = (transaction: Transaction, options?: CallOptions) => {
      const isOfClient = (one: Operation) => 'put' in one && one.put.key.endsWith(`/sessions/${clientId}`);
      if (transaction.then.some(isOfClient)) counted.writes++;
      return transact(transaction, options);
    };
  }
  return counted;
}

it('a client that connects and disconnects costs one write, and its session outlives its broker', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const counted = countWrites([a], 'dev');
  const options = durable('dev', { expirySeconds: 7 * 24 * 3600 });
  for (let visit = 0; visit < 3; visit++) {
    const device = await cluster.connect(a, options);
    if (visit === 0) device.subscribe('t');
    await cluster.pass(50);
    await cluster.during(device.disconnect());
    await cluster.pass(2_000);
  }
  expect(counted.writes).toBe(1);
  const publisher = await cluster.connect(b, { clientId: 'p' });
  publisher.publish('t', 'x');
  await cluster.pass(50);
  cluster.kill(a);
  const back = await cluster.connect(c, options);
  await cluster.pass(100);
  expect([back.sessionPresent, back.payloads]).toEqual([true, ['x']]);
  await cluster.close();
});

it('a client that reconnects after its broker crashed costs one write', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const options = durable('dev', { expirySeconds: 7 * 24 * 3600 });
  const device = await cluster.connect(a, options);
  device.subscribe('t');
  await cluster.pass(2_000);
  const counted = countWrites([b, c], 'dev');
  cluster.kill(a);
  await cluster.pass(20_000); // the session is adopted
  const back = await cluster.connect(b.engine.stats.sessions === 1 ? b : c, options);
  await cluster.pass(2_000);
  expect([back.sessionPresent, counted.writes]).toEqual([true, 1]);
  await cluster.close();
});

it('the disconnect time is recorded for a client that stays offline after its broker crashed', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const options = durable('dev', { expirySeconds: 60 });
  await cluster.connect(a, options);
  await cluster.pass(2_000);
  cluster.kill(a);
  await cluster.pass(20_000);
  cluster.kill(b); // one of them has the session
  await cluster.pass(45_000);
  const late = await cluster.connect(c, options);
  expect(late.sessionPresent).toBe(false);
  await cluster.close();
});
