// A cluster of 0.6.0 with split roles is upgraded node by node under traffic, with an unchanged configuration, and is
// then downgraded in the same way.

import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp } from '../src/clients.js';
import { launcherOf, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { eventually, until } from '../src/eventually.js';
import { expectCommands, publish, publishTraffic, rejectJobs, segmentBytes, subscribe } from '../src/queued-traffic.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const ROLES = { meta: [1, 2, 3], journal: [4, 5, 6], broker: [7, 8] };
/** Mixes the roles, so that each of them meets both versions of the others. */
const ORDER = [7, 1, 4, 2, 5, 3, 6, 8];
const SETTINGS = { 'mqtt.cluster.drain_delay_seconds': '0', 'journal.compaction_interval': '2s' };
const JOBS = ['a', 'b', 'c', 'd', 'e'];
/** Compaction removes at least half of this, because a round starts after 16 MiB. */
const TRAFFIC_MIB = 40;
const launcher = launcherOf('38cb1336') ?? '';

afterEach(cleanUp);

const hasAllJobs = (payloads: readonly string[]) => JOBS.every((job) => payloads.includes(job));
const roleOf = (node: number) => Object.entries(ROLES).find(([, nodes]) => nodes.includes(node))?.[0] ?? '';

(launcher ? it : it.skip)(
  'compacted segments, waiting retries and dead letters survive a rolling upgrade from 0.6.0, and a downgrade',
  async () => {
    await using cluster = await ServingTogether.prepare(ORDER);
    const [first, second] = [cluster.urlOf(7), cluster.urlOf(8)];
    const start = (node: number, version: { launcher?: string }) =>
      cluster.run(node, { ...SETTINGS, roles: roleOf(node) }, { ...version, peers: ROLES.meta });
    const journals = () => ROLES.journal.map((node) => cluster.http.get(node) ?? '');
    const run = async (...args: string[]) => {
      const { code, stdout, stderr } = await runCommand([...args, '--data-path', cluster.pathOf(1)]);
      if (code !== 0) throw new Error(`${args.join(' ')} exited with ${code}: ${stdout}${stderr}`);
      return stdout;
    };
    const query = async (...args: string[]) => JSON.parse(await run(...args, '--json'));

    /** Returns a check that all of it is still there, which consumes it. */
    const leaveBacklog = async (mail: string, bills: string) => {
      const commands = await publishTraffic(first, TRAFFIC_MIB);
      await run('queues', 'add', mail, '--filter', mail, '--retry-delay', '30m');
      await run('queues', 'add', bills, '--filter', bills, '--max-deliveries', '1');
      for (const queue of [mail, bills]) {
        const rejected = await rejectJobs(second, `$share/${queue}/${queue}`);
        await publish(first, queue, JOBS);
        await until(() => hasAllJobs(rejected));
      }
      const failedJobs = () =>
        eventually(async () => {
          expect((await query('queues', 'show', mail)).jobs).toMatchObject({ retrying: JOBS.length });
          const { items } = await query('queues', 'dead-letters', bills);
          expect(items).toHaveLength(JOBS.length);
          return items;
        });
      const deadLetters = await failedJobs();
      await until(() =>
        ROLES.journal.every((node) => segmentBytes(join(cluster.pathOf(node), 'journal')) < (TRAFFIC_MIB / 2) * MiB),
      );

      return async () => {
        await expectCommands(second, commands);
        expect(await failedJobs()).toEqual(deadLetters);
        await run('queues', 'add', mail, '--retry-delay', '1s'); // makes the waiting retries due
        await run('queues', 'retry', bills, '--all');
        for (const queue of [mail, bills]) {
          const worker = await subscribe(first, `$share/${queue}/${queue}`);
          expect([...(await worker.until(hasAllJobs))].sort()).toEqual(JOBS);
        }
        expect(await query('losses', 'list', '--all')).toEqual([]);
      };
    };

    for (const nodes of Object.values(ROLES)) await Promise.all(nodes.map((node) => start(node, { launcher })));
    await untilReplicated(journals());
    const brokers = ROLES.broker.map((node) => cluster.mqtt.get(node) ?? '');
    await using load = await CheckedLoad.start(brokers, 1, LIGHT);
    for (const [step, version] of Object.entries({ upgrade: {}, downgrade: { launcher } })) {
      const expectBacklog = await leaveBacklog(`mail-${step}`, `bills-${step}`);
      for (const node of ORDER) {
        expect(await cluster.end(node, 'SIGTERM')).toBe(0);
        await start(node, version);
        await untilUpdated(cluster.http.get(node) ?? '', journals());
        await load.allGoOn();
      }
      await expectBacklog();
    }
    expect((await load.end()).faults).toEqual([]);
  },
  600_000,
);
