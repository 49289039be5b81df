import { expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

it.each(['before', 'after'] as const)('A signal that aborts %s closeOn() closes the broker', async (when) => {
  await using broker = await TestBroker.start({});
  const client = await broker.connect();
  const controller = new AbortController();
  if (when === 'before') controller.abort();
  broker.running.closeOn(controller.signal);
  if (when === 'after') controller.abort();
  await broker.idle();
  expect(client.isOpen).toBe(false);
});
