// Every broker dispatches the same message, so a failure in a dispatch is logged, and ends none of them.

import { afterEach, expect, it, jest } from '@jest/globals';
import { assert } from '@robustmq/stdx/assert';
import { CleanSessionDelivery } from '../../src/sessions/delivery/clean-session-delivery.js';
import { PersistentSessionDelivery } from '../../src/sessions/delivery/persistent-session-delivery.js';
import { Cluster } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

afterEach(() => {
  jest.restoreAllMocks();
});

const fail = (): never => assert(false, 'a bug') as never;
const errorsOf = (cluster: Cluster) => cluster.logged.filter((line) => / error .*AssertionFailure/.test(line));

it('logs each failed dispatch of a message from a peer, and delivers the next', async () => {
  const cluster = new Cluster();
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  const reader = await cluster.connect(b, { clientId: 'reader' });
  reader.subscribe('t');
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  jest.spyOn(CleanSessionDelivery.prototype, 'deliver').mockImplementationOnce(fail).mockImplementationOnce(fail);
  for (const payload of ['1', '2', '3']) {
    await cluster.pass(1000);
    publisher.publish('t', payload);
    await cluster.pass(1000);
  }
  expect(errorsOf(cluster)).toEqual(Array(2).fill(expect.stringContaining('a frame from a peer broker')));
  expect(reader.payloads).toEqual(['3']);
  await cluster.close();
});

it('logs the repeated failures of a read from the log as errors, at a limited rate', async () => {
  const cluster = new Cluster();
  const life = await cluster.start(1);
  const first = await cluster.connect(life, durable('reader'));
  first.subscribe('t');
  await cluster.pass(100);
  await cluster.during(first.disconnect());
  (await cluster.connect(life, { clientId: 'publisher' })).publish('t', 'queued');
  await cluster.pass(100);
  const offer = jest.spyOn(PersistentSessionDelivery.prototype, 'offer').mockImplementation(fail);
  const reader = await cluster.connect(life, durable('reader'));
  for (let seconds = 0; seconds < 15; seconds++) await cluster.pass(1000);
  expect(errorsOf(cluster)).toEqual(Array(4).fill(expect.stringContaining('could not be read or dispatched')));
  offer.mockRestore();
  await cluster.pass(1000);
  expect(reader.payloads).toEqual(['queued']);
  await cluster.close();
});
