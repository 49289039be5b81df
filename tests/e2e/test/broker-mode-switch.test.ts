// Three nodes start in active-standby mode, and fail over when the active one is killed. They then switch to
// active-active and back, as the manual describes. Stock clients run throughout.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect } from '../src/clients.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const AT_ONCE = { 'mqtt.cluster.drain_delay': '0s' };

afterEach(cleanUp);

it('switching from active-standby to active-active and back loses no message and no session', async () => {
  await using cluster = await ServingTogether.prepare(NODES);
  const run = (node: number, brokers: 'one' | 'many') => {
    cluster.run(node, { ...AT_ONCE, 'mqtt.cluster.brokers': brokers }).catch(() => {}); // it may never become active
  };
  const serves = async (node: number) => {
    await cluster.serverOf(node).ready();
    return node;
  };
  /** Restarts the nodes in order. The restarted nodes stand by until the last one is done. */
  const change = async (nodes: readonly number[], brokers: 'one' | 'many') => {
    for (const node of nodes) {
      await cluster.end(node, 'SIGTERM');
      run(node, brokers);
      if (node !== nodes.at(-1))
        await cluster.serverOf(node).waitFor(({ msg }) => msg.endsWith('this node is on standby'));
      await load.allGoOn();
    }
  };

  for (const node of NODES) run(node, 'one');
  const first = await Promise.any(NODES.map(serves));
  expect(cluster.serverOf(first).transcript()).toContain('3 replicas on disk');
  await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
  await load.allGoOn();
  const others = NODES.filter((node) => node !== first);
  await cluster.end(first, 'SIGKILL');
  const second = await Promise.any(others.map(serves));
  await load.allGoOn();

  await change([first, ...others.filter((node) => node !== second), second], 'many');
  await Promise.all(NODES.map(serves));
  await load.allGoOn();

  await change(NODES, 'one');
  const last = await Promise.any(NODES.map(serves));
  for (const node of NODES) {
    const client = connect(cluster.urlOf(node), { reconnectPeriod: 0 });
    if (node === last) await client;
    else await expect(client).rejects.toThrow('ECONNREFUSED');
  }
  expect((await load.end()).faults).toEqual([]);
}, 180_000);
