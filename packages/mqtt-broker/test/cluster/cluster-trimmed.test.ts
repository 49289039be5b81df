// Fully delivered messages are trimmed, and are not reported as lost to retention.

import { expect, it } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

it('no limit is reached after the crash of a broker whose sessions were idle while others got messages', async () => {
  const [cluster, a, b, c] = await threeBrokers({ trimIntervalMs: 5_000 });
  const idle = await cluster.connect(a, durable('idle', { expirySeconds: 3600 }));
  idle.subscribe('quiet');
  const reader = await cluster.connect(b, durable('reader', { expirySeconds: 3600 }));
  reader.subscribe('t');
  await cluster.pass(2_000);
  const publisher = await cluster.connect(b, { clientId: 'p' });
  for (let i = 0; i < 500; i++) publisher.publish('t', `${i}`);
  await cluster.pass(100);
  for (let i = 0; i < 6; i++) await cluster.pass(5_000);
  expect((await b.storage.describeShard(parseShardId('mqtt/default/messages/0'))).logStart).toBeGreaterThan(0);
  cluster.kill(a);
  await cluster.pass(20_000);
  const back = await cluster.connect(c, durable('idle', { expirySeconds: 3600 }));
  await cluster.pass(1_000);
  expect(back.sessionPresent).toBe(true);
  expect(cluster.logged.filter((line) => line.includes('limit'))).toEqual([]);
  await cluster.close();
});
