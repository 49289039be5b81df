// A cluster of 0.4.0 with a work queue, presence and two shards is upgraded node by node, with unchanged settings.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect, connectToAny, DASHBOARD, received, resume } from '../src/clients.js';
import { launcherOf, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { untilShards } from '../src/message-shards.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const SETTINGS = {
  'mqtt.cluster.drain_delay_seconds': '0',
  'mqtt.cluster.message_shards': '2',
  'mqtt.presence.enabled': 'true',
  'mqtt.topics.share_groups': 'workers strategy=hash_client ack_timeout=30s max_deliveries=5',
};
const launcher = launcherOf('74428b15');

afterEach(cleanUp);

(launcher ? it : it.skip)(
  'workers, backlogs and presence continue through the upgrade, and a group can then be declared',
  async () => {
    await using cluster = await ServingTogether.prepare(NODES);
    await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS, { launcher: launcher ?? '' })));
    await untilShards(cluster, 2, NODES);
    const run = (...args: string[]) => runCommand([...args, '--data-path', cluster.pathOf(1)]);
    const subscribe = async (clientId: string, filter: string) => {
      const client = await connectToAny(cluster.addresses, { ...DASHBOARD, clientId });
      const inbox = received(client);
      await client.subscribeAsync(filter, { qos: 1 });
      return { client, ...inbox };
    };
    const worker = await subscribe('worker', '$share/workers/jobs/#');
    const presence = await subscribe('monitor', '$presence/+');
    await (await subscribe('archiver', '$share/archive/jobs/#')).client.endAsync();

    const jobs: string[] = [];
    const hasAllJobs = (payloads: readonly string[]) => jobs.every((job) => payloads.includes(job));
    const visitEachNode = async () => {
      for (const node of [...NODES, ...NODES]) {
        const clientId = `device-${jobs.length}`;
        const device = await connect(cluster.urlOf(node), { clientId, reconnectPeriod: 0 });
        await device.publishAsync(`jobs/${clientId}`, clientId, { qos: 1 });
        jobs.push(clientId);
        await device.endAsync();
        await presence.until((events) => events.some((one) => one.includes(`"${clientId}","state":"offline"`)));
      }
      await worker.until(hasAllJobs);
    };

    await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
    await untilReplicated(cluster.http.values());
    await visitEachNode();
    for (const node of NODES) {
      await load.allGoOn();
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await cluster.run(node, SETTINGS);
      await untilUpdated(cluster.http.get(node) ?? '', cluster.http.values());
      await visitEachNode();
    }
    await load.allGoOn();
    expect((await run('losses', 'list')).stdout).not.toMatch(/\d+ messages? of/);
    expect((await load.end()).faults).toEqual([]);

    expect(await run('groups', 'declare', 'archive', '--filter', 'jobs/#')).toMatchObject({ code: 0 });
    expect(await run('clients', 'forget', 'archiver')).toMatchObject({ code: 0 });
    const archiver = await resume(cluster.urlOf(2), { reconnectPeriod: 0 });
    await archiver.client.subscribeAsync('$share/archive/jobs/#', { qos: 1 });
    expect(new Set(await archiver.until(hasAllJobs))).toEqual(new Set(jobs));
  },
  360_000,
);
