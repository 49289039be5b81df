// An application that connects after the edge nodes of a Sparkplug network finds their births.

import { expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

it('The broker retains the newest birth of each edge node and device under $sparkplug/certificates/', async () => {
  await using broker = await TestBroker.start();
  const host = await broker.connect({ clientId: 'host' });
  await host.subscribe('#');
  const node = await broker.connect({ clientId: 'node' });
  const topics = ['NBIRTH/n', 'DBIRTH/n/d', 'NDATA/n', 'NBIRTH/n/d', 'DBIRTH/n', 'NBIRTH'];
  for (const topic of topics) node.publish({ topicName: `spBv1.0/g/${topic}`, payload: Buffer.from('old') });
  node.publish({ topicName: 'spBv1.0/g/NBIRTH/n', payload: Buffer.from('new') });
  await broker.idle();
  expect(host.take()).toHaveLength(topics.length + 1); // the copies do not match a first-level wildcard

  const late = await broker.connect({ clientId: 'late' });
  await late.subscribe('$sparkplug/certificates/#');
  await broker.idle();
  const found = late.take().map((packet) => packet.type === 'publish' && [packet.topicName, `${packet.payload}`]);
  expect(found.sort()).toEqual([
    ['$sparkplug/certificates/spBv1.0/g/DBIRTH/n/d', 'old'],
    ['$sparkplug/certificates/spBv1.0/g/NBIRTH/n', 'new'],
  ]);
});
