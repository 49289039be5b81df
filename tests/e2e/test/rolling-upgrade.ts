// Three nodes of an earlier release, which all serve clients, are replaced one after the other by the built server, while
// stock clients publish and consume. upgrade-from-active-standby.test.ts upgrades a release in which one node serves.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { configureShards, untilShards } from '../src/message-shards.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
export const WITHOUT_MESSAGE_SHARDS = 'd31017c4';
export const WITHOUT_API_V2 = 'fbbe0072';
/** A node that shuts down disconnects its clients at once. */
const SETTINGS = { 'mqtt.cluster.drain_delay_seconds': '0' };
const WORKER = { ...DASHBOARD, clientId: 'worker' };

export function testRollingUpgrade(release: string): void {
  const launcher = launcherOf(release);
  afterEach(cleanUp);
  (launcher ? it : it.skip)(
    `a cluster of ${release} is upgraded node by node under load, and no message is lost`,
    () => upgrade(release, launcher ?? ''),
    360_000,
  );
}

async function upgrade(release: string, launcher: string): Promise<void> {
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
      expect(await (await fetch(`http://${cluster.http.get(node)}/clients?matching=pump`)).json()).toMatchObject(pumps);
    const kick = await run(1, 'clients', 'kick', 'pump-2');
    expect(kick.stdout || kick.stderr).toMatch(/on node 2 is disconnected/);
    expect((await run(2, 'clients', 'kick', 'pump-1')).stdout).toMatch(/on node 1 is disconnected/);
    const reload = await run(2, 'reload');
    if (release === WITHOUT_API_V2) expect(reload.stderr).toContain('runs an older version: restart it');
    else expect(reload).toMatchObject({ code: 0 });
    const status = await run(1, 'status');
    expect(status).toMatchObject({ code: 0 });
    if (raises) expect(status.stdout).toContain('node 2 runs a previous version');
  };

  // The upgraded nodes ask for more shards, which take effect after the last upgrade.
  const raises = release === WITHOUT_MESSAGE_SHARDS;
  const args = await configureShards(cluster, raises ? 3 : 1);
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
    await cluster.run(node, SETTINGS, { args });
    await untilUpdated(cluster.http.get(node) ?? '', cluster.http.values());
    await publishAtEachNode();
  }
  await cluster.expectLinks('grpc');
  if (raises) {
    await untilShards(cluster, 3, NODES);
    await publishAtEachNode();
  }
  await load.allGoOn();
  expect((await load.end()).faults).toEqual([]);

  const hasAll = (payloads: readonly string[]) => queued.every((payload) => payloads.includes(payload));
  expect(await (await resume(cluster.urlOf(2))).until(hasAll)).toEqual(queued);
  expect(new Set(await (await resume(cluster.urlOf(3), WORKER)).until(hasAll))).toEqual(new Set(queued));
  if (!raises) return;
  // The release would append to a shard that is no longer current, so it must not start.
  await cluster.end(3, 'SIGTERM');
  await expect(cluster.run(3, SETTINGS, { launcher })).rejects.toThrow('message_shards');
}
