// Every SUBSCRIBE gets a SUBACK, also while storage refuses writes.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

let cluster: Cluster;
let first: Life;
let second: Life;

beforeEach(async () => {
  cluster = new Cluster();
  first = await cluster.start(1);
  second = await cluster.start(2);
});
afterEach(() => cluster.close());

async function subscribe(life: Life, topicFilter: string, withinMs: number) {
  const client = await cluster.connect(life, durable('worker'));
  return async () => {
    client.subscribe(topicFilter);
    await cluster.pass(1);
    for (let ms = 0; ms < withinMs; ms += 1000) await cluster.pass(1000);
    return client.log.findLast((line) => line.startsWith('suback'))?.split(' ')[2];
  };
}

it.each([
  ['the broker that dispatches its messages', () => first, 0],
  ['another broker', () => second, 26_000],
])('a shared subscription at %s is rejected while its cursor cannot be stored', async (_, life, withinMs) => {
  const attempt = await subscribe(life(), '$share/g/jobs', withinMs);
  const commit = jest.spyOn(first.storage, 'commitOffsets');
  commit.mockRejectedValue(new StorageError('UNAVAILABLE', 'failure injected by a test'));
  expect(await attempt()).toBe('0x80');
  expect(life().engine.stats.sharedSubscriptions).toBe(0);
  commit.mockRestore();
  await cluster.pass(1000);
  expect(await attempt()).toBe('0x01');
});
