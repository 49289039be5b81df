// A cluster of 0.5.0, whose queues keep neither retries nor dead letters of their own, is upgraded under traffic.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { until } from '../src/eventually.js';
import { publish, rejectJobs, subscribe } from '../src/queued-traffic.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const JOBS = ['a', 'b', 'c', 'd', 'e'];
const SETTINGS = { 'mqtt.cluster.drain_delay_seconds': '0' };
const VALVE = { ...DASHBOARD, clientId: 'valve', properties: { sessionExpiryInterval: 0xffffffff } };
const SIX_DAYS_AGO = `const { now } = Date; Date.now = () => now() - ${6 * 86_400_000};`;
const launcher = launcherOf('fd261c07') ?? '';

afterEach(cleanUp);

const hasAllJobs = (payloads: readonly string[]) => JOBS.every((job) => payloads.includes(job));

(launcher ? it : it.skip)(
  'waiting retries, dead letters and a long-offline session survive a rolling upgrade from 0.5.0',
  async () => {
    await using cluster = await ServingTogether.prepare(NODES);
    const run = async (...args: string[]) => {
      const result = await runCommand([...args, '--data-path', cluster.pathOf(1)]);
      expect(result).toMatchObject({ code: 0 });
      return result.stdout;
    };
    const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(SIX_DAYS_AGO)}` };
    await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS, { launcher, env })));
    await (await subscribe(cluster.urlOf(1), 'valve', VALVE)).client.endAsync();
    await publish(cluster.urlOf(2), 'valve', ['six days ago']);
    await Promise.all(NODES.map((node) => cluster.end(node, 'SIGTERM')));
    await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS, { launcher })));

    await run('groups', 'declare', 'mail', '--filter', 'mail', '--retry-delay', '10m', '--max-deliveries', '10');
    await run('groups', 'declare', 'bills', '--filter', 'bills', '--max-deliveries', '1');
    const refused = await subscribe(cluster.urlOf(1), '$refused/#');
    for (const queue of ['mail', 'bills']) {
      // The workers stay connected until their node is upgraded, so dispatchers of both versions see failures.
      const rejected = await rejectJobs(cluster.urlOf(3), `$share/${queue}/${queue}`);
      await publish(cluster.urlOf(2), queue, JOBS);
      await until(() => hasAllJobs(rejected), { intervalMs: 50 });
    }
    await refused.until(hasAllJobs);

    await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
    await untilReplicated(cluster.http.values());
    for (const node of NODES) {
      await load.allGoOn();
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await cluster.run(node, SETTINGS);
      await untilUpdated(cluster.http.get(node) ?? '', cluster.http.values());
      await publish(cluster.urlOf(node), 'valve', [`node ${node}`]);
    }
    await load.allGoOn();
    expect((await load.end()).faults).toEqual([]);

    const valve = await resume(cluster.urlOf(3), VALVE);
    await valve.until((payloads) => payloads.includes('node 3'));
    expect(valve.payloads).toEqual(['six days ago', 'node 1', 'node 2', 'node 3']);
    await run('queues', 'add', 'mail', '--retry-delay', '1s'); // makes the waiting retries due
    const deadLetters = async () => (await run('queues', 'dead-letters', 'bills')).match(/0x80/g) ?? [];
    await until(async () => (await deadLetters()).length >= JOBS.length, { intervalMs: 200 });
    await run('queues', 'retry', 'bills', '--all');
    for (const queue of ['mail', 'bills']) {
      const worker = await subscribe(cluster.urlOf(2), `$share/${queue}/${queue}`);
      expect([...(await worker.until(hasAllJobs))].sort()).toEqual(JOBS);
    }
    expect(await run('losses', 'list', '--all')).not.toMatch(/valve|mail|bills/);
  },
  360_000,
);
