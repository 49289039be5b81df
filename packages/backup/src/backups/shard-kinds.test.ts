import { expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { kindOf } from './shard-kinds.js';

it('the history of watched topics is not a cache, so backups include it', async () => {
  const broker = await TestBroker.start();
  await broker.broker.publish({ topicName: 'freezer', payload: '1', qos: 0 });
  await broker.advance('2s');
  await broker.close();
  const shards = await broker.storage.listShards();
  expect(shards.filter((shard) => shard.includes('topic-history')).map(kindOf)).toEqual(['other']);
});
