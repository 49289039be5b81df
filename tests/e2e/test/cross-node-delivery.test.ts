// Delivery from a publisher on one node to a clean session on another node.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

it('a message of the maximum size is delivered', async () => {
  const cluster = await ServingTogether.start([1, 2]);
  cleanups.push(async () => cluster[Symbol.asyncDispose]());
  const device = await connect(cluster.urlOf(2), { clientId: 'device', reconnectPeriod: 0 });
  const size = new Promise<number>((resolve) => device.once('message', (_topic, { length }) => resolve(length)));
  await device.subscribeAsync('firmware', { qos: 1 });
  const server = await connect(cluster.urlOf(1), { clientId: 'server', reconnectPeriod: 0 });
  const firmware = Buffer.alloc(60 * 1024 * 1024, 'x');
  await server.publishAsync('firmware', firmware, { qos: 1 });
  expect(await size).toBe(firmware.length);
}, 60_000);
