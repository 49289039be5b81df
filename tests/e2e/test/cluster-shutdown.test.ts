import { expect, it } from '@jest/globals';
import { connectAsync } from 'mqtt';
import { ServingTogether } from '../src/serving-together.js';

it('every node of a cluster exits with 0, although the last has no quorum for its final writes', async () => {
  await using cluster = await ServingTogether.start([1, 2, 3]);
  const client = await connectAsync(`mqtt://${cluster.mqtt.get(3)}`, { clientId: 'c', clean: false });
  await client.subscribeAsync('t', { qos: 1 });
  // After this many QoS 2 handshakes, a shutdown writes a snapshot of the session log.
  await Promise.all(Array.from({ length: 300 }, () => client.publishAsync('t', 'x', { qos: 2 })));
  await client.endAsync();
  const first = await Promise.all([cluster.end(1, 'SIGTERM'), cluster.end(2, 'SIGTERM')]);
  expect([...first, await cluster.end(3, 'SIGTERM')]).toEqual([0, 0, 0]);
}, 120_000);
