import { afterEach, expect, it } from '@jest/globals';
import { Cluster, type Life } from '../support/cluster-fixture.js';

const AGE = { retainedAgeSecondsMax: 10 };
let cluster: Cluster;
afterEach(() => cluster.close());

async function retain(life: Life, topic: string): Promise<void> {
  (await cluster.connect(life, { clientId: `for ${topic}`, version: 4 })).publish(topic, 'on', { retain: true });
  await cluster.pass(50);
}

async function retainedAt(life: Life): Promise<string[]> {
  const reader = await cluster.connect(life, { clientId: `reader ${life.node}` });
  reader.subscribe('#');
  await cluster.pass(50);
  return reader.received.map(({ topic }) => topic).sort();
}

it('a retained message expires at the maximum age on every node, and a newer one on its topic has its own age', async () => {
  cluster = new Cluster(AGE);
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  for (const topic of ['old', 'renewed']) await retain(a, topic);
  await cluster.pass(6000);
  expect(await retainedAt(b)).toEqual(['old', 'renewed']);
  await retain(b, 'renewed');
  await cluster.pass(6000);
  expect([await retainedAt(a), await retainedAt(b)]).toEqual([['renewed'], ['renewed']]);
});

it('the maximum age applies to messages from before the setting, and removes them permanently without a subscriber', async () => {
  cluster = new Cluster({}, 'one');
  const first = await cluster.start(1);
  await retain(first, 'old');
  await cluster.during(first.engine.close());
  const second = await cluster.start(1, AGE);
  expect(second.engine.stats.retainedMessages).toBe(1);
  await cluster.clock.advanceAndSettle(61_000);
  await cluster.pass(50);
  expect(second.engine.stats.retainedMessages).toBe(0);
  await cluster.during(second.engine.close());
  expect(await retainedAt(await cluster.start(1))).toEqual([]);
});
