// A cluster that is too old for a rolling upgrade is upgraded with all nodes stopped. It runs 0.5.0, whose queues keep
// their dead letters only in a stream.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf, untilReplicated } from '../src/earlier-server.js';
import { until } from '../src/eventually.js';
import { publish, rejectJobs, subscribe } from '../src/queued-traffic.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const JOBS = ['a', 'b', 'c', 'd', 'e'];
const VALVE = { ...DASHBOARD, clientId: 'valve', properties: { sessionExpiryInterval: 0xffffffff } };
const SIX_DAYS_AGO = `const { now } = Date; Date.now = () => now() - ${6 * 86_400_000};`;
const launcher = launcherOf('fd261c07') ?? '';

afterEach(cleanUp);

const hasAllJobs = (payloads: readonly string[]) => JOBS.every((job) => payloads.includes(job));

(launcher ? it : it.skip).each(['SIGTERM', 'SIGKILL'] as const)(
  'waiting retries, dead letters and a long-offline session of 0.5.0 survive an upgrade after %s',
  async (signal) => {
    await using cluster = await ServingTogether.prepare(NODES);
    const command = async (program: { launcher?: string }, args: string[]) => {
      const result = await runCommand([...args, '--data-path', cluster.pathOf(1)], program);
      expect(result).toMatchObject({ code: 0 });
      return result.stdout;
    };
    const run = (...args: string[]) => command({}, args);
    const declare = (name: string, ...flags: string[]) =>
      command({ launcher }, ['groups', 'declare', name, '--filter', name, ...flags]);
    const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(SIX_DAYS_AGO)}` };
    await Promise.all(NODES.map((node) => cluster.run(node, {}, { launcher, env })));
    await (await subscribe(cluster.urlOf(1), 'valve', VALVE)).client.endAsync();
    await publish(cluster.urlOf(2), 'valve', ['six days ago']);
    await Promise.all(NODES.map((node) => cluster.end(node, 'SIGTERM')));
    await Promise.all(NODES.map((node) => cluster.run(node, {}, { launcher })));

    await declare('mail', '--retry-delay', '10m', '--max-deliveries', '10');
    await declare('bills', '--max-deliveries', '1');
    const refused = await subscribe(cluster.urlOf(1), '$refused/#');
    for (const queue of ['mail', 'bills']) {
      const rejected = await rejectJobs(cluster.urlOf(3), `$share/${queue}/${queue}`);
      await publish(cluster.urlOf(2), queue, JOBS);
      await until(() => hasAllJobs(rejected));
    }
    await refused.until(hasAllJobs);
    await publish(cluster.urlOf(3), 'valve', ['before']);
    await untilReplicated(cluster.http.values());

    await Promise.all(NODES.map((node) => cluster.end(node, signal)));
    await Promise.all(NODES.map((node) => cluster.run(node)));

    await publish(cluster.urlOf(1), 'valve', ['after']);
    const valve = await resume(cluster.urlOf(3), VALVE);
    expect(await valve.until((payloads) => payloads.includes('after'))).toEqual(['six days ago', 'before', 'after']);
    await run('queues', 'add', 'mail', '--retry-delay', '1s'); // makes the waiting retries due
    const deadLetters = async () => JSON.parse(await run('queues', 'dead-letters', 'bills', '--json')).items;
    await until(async () => (await deadLetters()).length >= JOBS.length, { intervalMs: 200 });
    await run('queues', 'retry', 'bills', '--all');
    for (const queue of ['mail', 'bills']) {
      const worker = await subscribe(cluster.urlOf(2), `$share/${queue}/${queue}`);
      expect([...new Set(await worker.until(hasAllJobs))].sort()).toEqual(JOBS);
    }
    expect(await run('losses', 'list', '--all')).not.toMatch(/valve|mail|bills/);
  },
  240_000,
);
