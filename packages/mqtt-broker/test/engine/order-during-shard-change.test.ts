import { expect, it, jest } from '@jest/globals';
import { PublishPath } from '../../src/publishing/publish/publish-path.js';
import { TestBroker } from '../../src/testing/index.js';

it('a message that needs no storage does not overtake one that waits for new shards', async () => {
  const receive = jest.spyOn(PublishPath.prototype, 'receive');
  await using broker = await TestBroker.start();
  const subscriber = await broker.connect();
  await subscriber.subscribe('state', { qos: 1 });
  const publisher = await broker.connect();
  publisher.publish({ topicName: 'other', qos: 1 });
  await publisher.receive('puback');
  const { gate } = receive.mock.contexts.at(-1) as PublishPath;
  receive.mockRestore();

  gate.pause();
  publisher.publish({ topicName: 'state', payload: 'first', qos: 1, retain: true });
  publisher.publish({ topicName: 'state', payload: 'second', qos: 1 });
  await broker.idle();
  gate.open();
  expect(String((await subscriber.receive('publish')).payload)).toBe('first');
  expect(String((await subscriber.receive('publish')).payload)).toBe('second');
});
