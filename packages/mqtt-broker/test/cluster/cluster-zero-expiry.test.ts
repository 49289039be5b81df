import { expect, it } from '@jest/globals';
import { Cluster } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

it('a message with an expiry of 0 reaches the connected subscribers of another broker', async () => {
  const cluster = new Cluster();
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  const readers = [await cluster.connect(b, { clientId: 'clean' }), await cluster.connect(b, durable('persistent'))];
  for (const reader of readers) reader.subscribe('t', { qos: 1 });
  const member = await cluster.connect(b, durable('member'));
  member.subscribe('$share/g/t', { qos: 1 });
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  await cluster.pass(1000);
  for (const qos of [0, 1] as const) {
    publisher.publish('t', `${qos}`, { qos, properties: { messageExpiryInterval: 0 } });
    await cluster.pass(200);
  }
  expect([...readers, member].map(({ payloads }) => payloads)).toEqual(Array(3).fill(['0', '1']));
  await cluster.close();
});
