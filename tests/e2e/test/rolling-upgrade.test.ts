// Three nodes of the previous release are replaced one after the other by the built server, while stock clients publish
// and consume.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { fetchAsAdmin } from '../src/node-report.js';
import { PLAINTEXT, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
/** A node that shuts down disconnects its clients at once. */
const SETTINGS = { ...PLAINTEXT, 'mqtt.cluster.drain_delay': '0s' };
const WORKER = { ...DASHBOARD, clientId: 'worker' };

const launcher = launcherOf(PREVIOUS_RELEASE) ?? '';

afterEach(cleanUp);

(launcher ? it : it.skip)('a cluster is upgraded node by node under load, and no message is lost', upgrade, 360_000);

async function upgrade(): Promise<void> {
  await using cluster = await ServingTogether.prepare(NODES);
  await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS, { launcher })));
  // These two stay offline throughout: one with a subscription of its own, one with a shared subscription.
  for (const [options, filter] of [
    [DASHBOARD, 'plant/#'],
    [WORKER, '$share/workers/plant/#'],
  ] as const) {
    const client = await connect(cluster.urlOf(1), options);
    await client.subscribeAsync(filter, { qos: 2 });
    await client.endAsync();
  }
  const queued: string[] = [];
  const publishAtEachNode = async () => {
    for (const node of NODES) {
      const client = await connect(cluster.urlOf(node), {
        clientId: 'press',
        protocolVersion: 5,
        reconnectPeriod: 0,
      });
      const payload = `message ${queued.length}`;
      await client.publishAsync('plant/press', payload, { qos: 2 });
      queued.push(payload);
      await client.endAsync();
    }
  };

  /** Node 1 is upgraded, and the others are not. Each finds the clients of the other version. */
  const administerMixedCluster = async () => {
    const run = (node: number, ...args: string[]) => runCommand([...args, '--data-path', cluster.pathOf(node)]);
    for (const node of [1, 2]) await connect(cluster.urlOf(node), { clientId: `pump-${node}`, reconnectPeriod: 0 });
    const pumps = { clients: [1, 2].map((node) => ({ clientId: `pump-${node}`, node })), missing: [] };
    for (const node of [1, 2])
      expect(
        await (
          await fetchAsAdmin(cluster.pathOf(node), `http://${cluster.http.get(node)}/clients?matching=pump`)
        ).json(),
      ).toMatchObject(pumps);
    const kick = await run(1, 'clients', 'kick', 'pump-2');
    expect(kick.stdout || kick.stderr).toMatch(/on node 2 is disconnected/);
    expect((await run(2, 'clients', 'kick', 'pump-1')).stdout).toMatch(/on node 1 is disconnected/);
    expect(await run(2, 'reload')).toMatchObject({ code: 0 });
    // The nodes have identical settings, so the releases must agree on the defaults that they compare.
    for (const node of [1, 2])
      expect(await run(node, 'status', '--no-json')).toMatchObject({
        code: 0,
        stdout: expect.not.stringMatching(/differs|restart required/),
      });
  };

  await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
  await untilReplicated(cluster.http.values());
  await publishAtEachNode();
  for (const node of NODES) {
    await load.allGoOn();
    if (node === 2) {
      await administerMixedCluster();
      expect(await runCommand(['stop', '--data-path', cluster.pathOf(node)])).toMatchObject({ code: 0, stderr: '' });
    }
    expect(await cluster.end(node, 'SIGTERM')).toBe(0);
    await cluster.run(node, SETTINGS);
    await untilUpdated(cluster.http.get(node) ?? '', cluster.http.values());
    await publishAtEachNode();
  }
  await cluster.expectLinks('grpc');
  await load.allGoOn();
  expect((await load.end()).faults).toEqual([]);

  const hasAll = (payloads: readonly string[]) => queued.every((payload) => payloads.includes(payload));
  expect(await (await resume(cluster.urlOf(2))).until(hasAll)).toEqual(queued);
  expect(new Set(await (await resume(cluster.urlOf(3), WORKER)).until(hasAll))).toEqual(new Set(queued));
}
