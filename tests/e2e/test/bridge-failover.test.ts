// Repeatedly kills the node that owns the bridge, in a cluster of three, while it forwards a backlog. For a long run,
// set BRIDGE_KILLS=20 BRIDGE_MESSAGES=100000.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect, connectToAny } from '../src/clients.js';
import { ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const KILLS = Number(process.env['BRIDGE_KILLS'] ?? 1);
const MESSAGES = Number(process.env['BRIDGE_MESSAGES'] ?? 1000);
/** MQTT.js resends these one at a time after a failover. */
const UNDER_WAY = 20;
const NODES = [1, 2, 3];

afterEach(cleanUp);

/** Returns the node that connected the bridge most recently. */
function ownerIn(cluster: ServingTogether): number {
  const times = NODES.map((node) => {
    const lines = cluster.serverOf(node).lines.filter(({ msg }) => msg.startsWith('a bridge is connected'));
    return String(lines.at(-1)?.['time'] ?? '');
  });
  return times.indexOf(times.toSorted().at(-1) ?? '') + 1;
}

it(
  'no message is lost when the owner of a bridge is killed, and another node continues in order',
  async () => {
    const cloud = new ServerProcess();
    cleanups.push(() => cloud.end('SIGKILL'));
    const { mqtt: cloudAddress } = await cloud.ready();
    const reader = await connect(`mqtt://${cloudAddress}`, { clientId: 'reader' });
    const arrived = new Set<number>();
    let last = -1;
    let lateOnes = 0;
    let onArrival = () => {};
    reader.on('message', (_, payload) => {
      const number = Number(payload);
      if (!arrived.has(number) && number < last) lateOnes++;
      last = Math.max(last, number);
      arrived.add(number);
      onArrival();
    });
    await reader.subscribeAsync('#', { qos: 1 });
    const until = async (count: number) => {
      while (arrived.size < count)
        await new Promise<void>((resolve) => {
          onArrival = resolve;
        });
    };

    const set = {
      'bridges.cloud.url': `mqtt://${cloudAddress}`,
      'bridges.cloud.out': 'plant/#',
      'bridges.cloud.nodes': '1,2',
    };
    const cluster = await ServingTogether.start(NODES, set);
    cleanups.push(() => cluster[Symbol.asyncDispose]());
    const device = await connectToAny(cluster.addresses, { clientId: 'device' });
    let next = 0;
    const publishing = Promise.all(
      Array.from({ length: UNDER_WAY }, async () => {
        while (next < MESSAGES) await device.publishAsync('plant/press', String(next++), { qos: 1 });
      }),
    );
    for (let kill = 1; kill <= KILLS; kill++) {
      await until((kill * MESSAGES) / (KILLS + 1));
      const owner = ownerIn(cluster);
      expect(owner).not.toBe(3); // bridges.cloud.nodes
      await cluster.end(owner, 'SIGKILL');
      if (KILLS > 1) process.stderr.write(`kill ${kill}, of node ${owner}: ${arrived.size} have arrived\n`);
      await cluster.run(owner, set);
    }
    await publishing;
    await until(MESSAGES);
    expect({ different: arrived.size, lateOnes }).toEqual({ different: MESSAGES, lateOnes: 0 });
  },
  KILLS * 60_000 + 60_000,
);
