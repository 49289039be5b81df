// Delivery from a publisher on one node to a clean session on another node.

import { afterEach, expect, it } from '@jest/globals';
import { labelledPayload, labelOf } from '@robustmq/stdx/internal/payloads';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

it('a message of the maximum size is delivered', async () => {
  const cluster = await ServingTogether.start([1, 2]);
  cleanups.push(async () => cluster[Symbol.asyncDispose]());
  const device = await connect(cluster.urlOf(2), { clientId: 'device', reconnectPeriod: 0 });
  const arrived = new Promise<Buffer>((resolve) => device.once('message', (_topic, payload) => resolve(payload)));
  await device.subscribeAsync('firmware', { qos: 1 });
  const server = await connect(cluster.urlOf(1), { clientId: 'server', reconnectPeriod: 0 });
  const firmware = labelledPayload('firmware', 60 * 1024 * 1024);
  await server.publishAsync('firmware', firmware, { qos: 1 });
  const payload = await arrived;
  expect([labelOf(payload), payload.length]).toEqual(['firmware', firmware.length]);
}, 60_000);
