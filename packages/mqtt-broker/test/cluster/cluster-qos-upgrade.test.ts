// A session upgrades its subscription from QoS 0 while a message is in flight from another broker, directly or through
// the log. "Application Messages MUST NOT be lost due to replacing the Subscription". [MQTT-3.8.4-4]

import { expect, it } from '@jest/globals';
import { hold, MOMENTS, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

const cases = Object.entries(MOMENTS).flatMap(([way, begin]) => [
  { way, begin, levels: [1] as const },
  { way, begin, levels: [1, 0, 1] as const },
]);

it.each(cases)(
  'A message that has arrived $way is delivered once, with the QoS raised by $levels',
  async ({ begin, levels }) => {
    const [cluster, a, b, c] = await threeBrokers();
    const kept = await cluster.connect(c, durable('kept')); // so it is stored
    kept.subscribe('t');
    const device = await cluster.connect(b, durable('dev'));
    device.subscribe('t', { qos: 0 });
    const publisher = await cluster.connect(a, { clientId: 'p' });
    await cluster.pass(50);
    const end = begin(a, b);
    publisher.publish('t', 'one');
    await cluster.pass(50);
    for (const qos of levels) {
      device.subscribe('t', { qos });
      await cluster.pass(50);
    }
    end();
    await cluster.pass(50);
    publisher.publish('t', 'two');
    await cluster.pass(50);
    expect(device.payloads).toEqual(['one', 'two']);
    await cluster.close();
  },
);

it.each(['t', '$exclusive/t'])(
  'An unstored message is delivered even if the window is full, with the QoS raised by %s',
  async (filter) => {
    const [cluster, a, b] = await threeBrokers();
    const device = await cluster.connect(b, durable('dev', { receiveMaximum: 1, acks: 'manual' }));
    device.subscribe('t', { qos: 0 });
    device.subscribe('full', { qos: 1 });
    const publisher = await cluster.connect(a, { clientId: 'p' });
    await cluster.pass(50);
    publisher.publish('full', 'waits for its acknowledgement');
    await cluster.pass(50);
    device.subscribe(filter, { qos: 1 });
    publisher.publish('t', 'one');
    await cluster.pass(50);
    expect(device.received.slice(1)).toMatchObject([{ payload: 'one', qos: 0 }]);
    await cluster.close();
  },
);

it('A No Local client gets none of its own messages while it upgrades its subscription', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const kept = await cluster.connect(c, durable('kept')); // so it is stored
  kept.subscribe('t');
  const device = await cluster.connect(b, durable('dev'));
  device.subscribe('t', { qos: 0, noLocal: true });
  const publisher = await cluster.connect(a, { clientId: 'p' });
  await cluster.pass(50);
  const read = hold(b, 'readsWaitFor');
  publisher.publish('t', 'of another one'); // the device's message is stored after it
  await cluster.pass(50);
  const answer = hold(b, 'answersWaitFor');
  device.publish('t', 'its own');
  await cluster.pass(50);
  device.subscribe('t', { qos: 1, noLocal: true });
  await cluster.pass(50);
  answer();
  read();
  await cluster.pass(50);
  expect(device.payloads).toEqual(['of another one']);
  await cluster.close();
});
