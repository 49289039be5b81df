import { expect, it, jest } from '@jest/globals';
import { hold, threeBrokers } from '../support/cluster-fixture.js';

it('a SUBSCRIBE sends one retained barrier, without waiting for the confirmation of its filter', async () => {
  const [cluster, a, b] = await threeBrokers();
  (await cluster.connect(a, { clientId: 'publisher' })).publish('state', 'on', { qos: 1, retain: true });
  const client = await cluster.connect(b, { clientId: 'reader' });
  const { announcer } = b.cluster;
  const barrier = b.cluster.awaitRetainedWrites.bind(b.cluster);
  const unconfirmedFilters: number[] = [];
  jest.spyOn(b.cluster, 'awaitRetainedWrites').mockImplementation(() => {
    unconfirmedFilters.push(announcer.announcing);
    return barrier();
  });
  client.subscribe('state');
  await cluster.pass(1);
  expect({ unconfirmedFilters, payloads: client.payloads }).toEqual({ unconfirmedFilters: [1], payloads: ['on'] });
  await cluster.close();
});

it('the barrier is repeated after SUBACK if a peer was unreachable', async () => {
  const [cluster, a, b] = await threeBrokers();
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  const client = await cluster.connect(b, { clientId: 'reader' });
  let store = () => {};
  a.storage.appendsWaitFor = new Promise((resolve) => {
    store = resolve;
  });
  publisher.publish('state', 'on', { qos: 0, retain: true });
  await cluster.pass(1);
  jest.spyOn(b.cluster, 'awaitRetainedWrites').mockResolvedValueOnce('some');
  client.subscribe('state');
  await cluster.pass(1);
  store();
  await cluster.pass(50);
  expect(client.payloads).toEqual(['on']);
  await cluster.close();
});

it('a replaced value that a lagging log dispatches after the barrier does not delay the current one', async () => {
  const [cluster, a, b] = await threeBrokers();
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  const login = { clientId: 'reader', cleanStart: false, expirySeconds: 3600, burstBytes: 2 ** 20 };
  const first = await cluster.connect(b, login);
  first.subscribe('home/#');
  await cluster.pass(10);
  await cluster.during(first.disconnect());
  await cluster.pass(10);
  const release = hold(b, 'readsWaitFor');
  publisher.publish('home/door', 'open', { qos: 1, retain: true });
  await cluster.pass(10);
  publisher.publish('home/door', 'closed', { qos: 0, retain: true });
  await cluster.pass(10);
  const reader = await cluster.connect(b, login);
  reader.subscribe('home/#');
  reader.publish('home/marker', 'marker', { qos: 1 });
  await cluster.pass(10);
  release();
  for (let step = 0; step < 20; step++) await cluster.pass(100);
  expect(reader.payloads).toEqual(['open', 'closed', 'marker']);
  await cluster.close();
});
