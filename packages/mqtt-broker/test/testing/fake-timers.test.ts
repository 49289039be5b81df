// [alone: tests the test broker itself]

import { afterEach, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { TestBroker } from '@robustmq/mqtt-broker/testing';

afterEach(() => {
  jest.useRealTimers();
});

it('The test broker runs under the fake timers of the application under test, and does not change them', async () => {
  jest.useFakeTimers();
  const { setImmediate: faked } = globalThis;
  const fired = jest.fn();
  setImmediate(fired);
  setTimeout(fired, 1000);

  await using broker = await TestBroker.start({ meta: createMemoryMeta() });
  const reader = await broker.connect();
  await reader.subscribe('a', { qos: 1 });
  const writer = await broker.connect();
  writer.publish({ topicName: 'a', payload: '1', qos: 1 });
  await writer.receive('puback');
  expect((await reader.receive('publish')).payload.toString()).toBe('1');
  await broker.advance('1h');
  await broker.restart();
  await broker.kill();
  await broker.connect();

  expect(globalThis.setImmediate).toBe(faked);
  expect(fired).not.toHaveBeenCalled();
  jest.advanceTimersByTime(1000);
  expect(fired).toHaveBeenCalledTimes(2);
});
