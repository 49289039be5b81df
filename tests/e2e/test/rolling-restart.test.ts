// A rolling restart of three active-active nodes under load from stock clients.

import { expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];

it('a rolling restart: each client reconnects once per stopping node, and no message is lost', async () => {
  const set = { 'mqtt.cluster.drain_delay': '0s' };
  await using cluster = await ServingTogether.start(NODES, set);
  await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
  for (const node of NODES) {
    await load.allGoOn();
    const before = load.reconnects;
    expect(await cluster.end(node, 'SIGTERM')).toBe(0);
    await cluster.run(node, set);
    await load.allGoOn();
    const more = [...load.reconnects].map(([client, times]) => times - (before.get(client) ?? 0));
    expect(Math.max(...more)).toBe(1);
  }
  expect(await load.end()).toMatchObject({ refused: 0, faults: [] });
}, 180_000);
