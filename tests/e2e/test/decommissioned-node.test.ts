// A service manager restarts a node whose decommission was interrupted.

import { expect, it } from '@jest/globals';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

it('a decommissioned node stays out in any role, until its id is released', async () => {
  await using cluster = await ServingTogether.prepare([1, 2]);
  const start = (node: number, roles: string) =>
    cluster.run(node, { roles, advertise_host: '127.0.0.1', 'mqtt.cluster.brokers': 'many' }, { peers: [1] });
  const command = (line: string) => runCommand([...line.split(' '), '--data-path', cluster.pathOf(1)]);
  await start(1, 'meta,journal,broker');
  await start(2, 'broker');
  const { stdout: token } = await command('tokens add test --role admin');
  const response = await fetch(`http://${cluster.http.get(1)}/api/v2/nodes/2/decommission`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token.trim()}`, 'content-type': 'application/json' },
    body: '{}',
  });
  expect(await response.json()).toMatchObject({ phase: 'stopping', done: false });
  await cluster.serverOf(2).exited;
  for (const roles of ['broker', 'journal'])
    await expect(start(2, roles)).rejects.toThrow(/ended with 78.*node 2 was decommissioned/s);
  expect(JSON.parse((await command('journal nodes --json')).stdout)).toMatchObject([{ nodeId: 1 }]);
  expect(await command('nodes forget 2')).toMatchObject({ code: 0 });
  await start(2, 'broker');
}, 180_000);
