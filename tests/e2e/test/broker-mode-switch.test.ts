// Three nodes of which one serves clients at a time. It is killed, and another one takes over; then all are to serve
// together, and then one again, as the manual says how. Stock clients work with them throughout.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad } from '../src/checked-load.js';
import { cleanUp, connect } from '../src/clients.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const AT_ONCE = { 'mqtt.cluster.drain_delay_seconds': '0' };

afterEach(cleanUp);

it('one broker at a time, then all together, and back: no message and no session is lost', async () => {
  await using cluster = await ServingTogether.prepare(NODES);
  const run = (node: number, brokers: 'one' | 'many') => {
    cluster.run(node, { ...AT_ONCE, 'mqtt.cluster.brokers': brokers }).catch(() => {}); // it may never have its turn
  };
  const serves = async (node: number) => {
    await cluster.serverOf(node).ready();
    return node;
  };
  /** One node after the other, the last one last: until then those that are through stand by. */
  const change = async (nodes: readonly number[], brokers: 'one' | 'many') => {
    for (const node of nodes) {
      await cluster.end(node, 'SIGTERM');
      run(node, brokers);
      if (node !== nodes.at(-1))
        await cluster.serverOf(node).waitFor(({ msg }) => msg.endsWith('this node is on standby'));
      await load.goesOn();
    }
  };

  for (const node of NODES) run(node, 'one');
  const first = await Promise.any(NODES.map(serves));
  expect(cluster.serverOf(first).transcript()).toContain('survive the loss of 1');
  await using load = await CheckedLoad.start(cluster.addresses, 1, { pauseMs: 200 }); // the nodes have one machine here
  await load.goesOn();
  const others = NODES.filter((node) => node !== first);
  await cluster.end(first, 'SIGKILL');
  const second = await Promise.any(others.map(serves));
  await load.goesOn();

  await change([first, ...others.filter((node) => node !== second), second], 'many');
  await Promise.all(NODES.map(serves));
  await load.goesOn();

  await change(NODES, 'one');
  const last = await Promise.any(NODES.map(serves));
  for (const node of NODES) {
    const client = connect(cluster.urlOf(node), { reconnectPeriod: 0 });
    if (node === last) await client;
    else await expect(client).rejects.toThrow('ECONNREFUSED');
  }
  expect((await load.end()).faults).toEqual([]);
}, 180_000);
