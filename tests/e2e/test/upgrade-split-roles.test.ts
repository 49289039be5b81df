// A cluster with split roles is upgraded machine by machine under traffic, with an unchanged configuration, and is
// then downgraded in the same way. With `join`, the configuration is stored in the cluster, and remote workers run.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { eventually, until } from '../src/eventually.js';
import { KEYED_QUEUE, startKeyedJobs } from '../src/keyed-jobs.js';
import { expectCommands, publish, publishTraffic, rejectJobs, segmentBytes, subscribe } from '../src/queued-traffic.js';
import { PLAINTEXT, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const ROLES = { meta: [1, 2, 3], journal: [4, 5, 6], broker: [7, 8] };
/** The nodes of a machine restart together. After the first machine, each role meets both versions of every role. */
const MACHINES = [
  [7, 1, 4],
  [2, 5],
  [3, 6, 8],
];
const SETTINGS = { 'mqtt.cluster.drain_delay': '0s', 'journal.compaction_interval': '2s' };
const JOBS = ['a', 'b', 'c', 'd', 'e'];
/** Compaction removes at least half of this, because a round starts after 16 MiB. */
const TRAFFIC_MIB = 40;
const env = { ROBUSTMQ_GRPC__SECRET: 'a-secret-of-this-test-0123456789-abcdefgh' };
const BROKER_FILE = 'mqtt.acl.rules = ["deny all secret/#", "allow all #"]\njournal.retention = "30d"\n';
const STORED_FILE = `${BROKER_FILE}journal.compaction_interval = "2s"\nquotas.all.max_connections = 100\n`;
const launcher = launcherOf(PREVIOUS_RELEASE) ?? '';

afterEach(cleanUp);

const hasAllJobs = (payloads: readonly string[]) => JOBS.every((job) => payloads.includes(job));
const roleOf = (node: number) => Object.entries(ROLES).find(([, nodes]) => nodes.includes(node))?.[0] ?? '';

(launcher ? it : it.skip).each(['explicit ids', 'join'])(
  'rules, compacted segments, waiting retries and dead letters survive an upgrade with %s, and a downgrade',
  async (ids) => {
    await using cluster = await ServingTogether.prepare(MACHINES.flat());
    const [first, second] = [cluster.urlOf(7), cluster.urlOf(8)];
    const file = join(cluster.directory, 'broker.toml');
    await writeFile(file, BROKER_FILE);
    const isJoined = ids === 'join';
    const start = (node: number, version: { launcher?: string }) =>
      cluster.run(
        node,
        {
          ...SETTINGS,
          roles: roleOf(node),
          ...(!isJoined && PLAINTEXT),
          ...(isJoined && { join: ROLES.meta.map((voter) => cluster.grpcOf(voter)).join() }),
        },
        {
          ...version,
          ...(isJoined ? { peers: 'join', env } : { peers: ROLES.meta }),
          args: roleOf(node) === 'broker' && !isJoined ? ['--config', file] : [],
        },
      );
    const journals = () => ROLES.journal.map((node) => cluster.http.get(node) ?? '');
    const run = async (...args: string[]) => {
      const { code, stdout, stderr } = await runCommand([...args, '--data-path', cluster.pathOf(1)], {
        env: isJoined ? env : {},
      });
      if (code !== 0) throw new Error(`${args.join(' ')} exited with ${code}: ${stdout}${stderr}`);
      return stdout;
    };
    const query = async (...args: string[]) => JSON.parse(await run(...args, '--json'));

    /** Returns a check that all of it is still there, which consumes it. */
    const leaveBacklog = async (mail: string, bills: string) => {
      const commands = await publishTraffic(first, TRAFFIC_MIB);
      await run('queues', 'add', mail, '--filter', mail, '--any-consumer', '--retry-delay', '30m');
      await run('queues', 'add', bills, '--filter', bills, '--any-consumer', '--max-deliveries', '1');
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

    const store = async (text: string) => {
      const stored = join(cluster.directory, 'cluster.toml');
      await writeFile(stored, text);
      expect(await run('config', 'apply', stored, '--no-json')).toContain('2 of 2 brokers');
    };

    for (const nodes of Object.values(ROLES)) await Promise.all(nodes.map((node) => start(node, { launcher })));
    await untilReplicated(journals());
    let revision = STORED_FILE + KEYED_QUEUE;
    if (isJoined) await store(revision);
    const jobs = isJoined ? await startKeyedJobs([first, second]) : undefined;
    const brokers = ROLES.broker.map((node) => cluster.mqtt.get(node) ?? '');
    await using load = await CheckedLoad.start(brokers, 1, LIGHT);
    for (const [step, version] of Object.entries({ upgrade: {}, downgrade: { launcher } })) {
      const expectBacklog = await leaveBacklog(`mail-${step}`, `bills-${step}`);
      for (const nodes of MACHINES) {
        const stop = async () => {
          for (const node of nodes) expect(await cluster.end(node, 'SIGTERM')).toBe(0);
        };
        await (jobs ? jobs.during(stop) : stop());
        await Promise.all(nodes.map((node) => start(node, version)));
        for (const node of nodes) await untilUpdated(cluster.http.get(node) ?? '', journals());
        await load.allGoOn();
        await jobs?.untilProgress();
      }
      await expectBacklog();
      for (const url of [first, second])
        await expect(publish(url, 'secret/1', ['denied'])).rejects.toThrow('Not authorized');
      if (isJoined) {
        expect(await run('config', 'export')).toBe(revision);
        revision += `quotas.${step}.max_connections = 200\n`;
        await store(revision);
      }
    }
    if (jobs) expect(await jobs.end()).toEqual([]);
    expect((await load.end()).faults).toEqual([]);
  },
  600_000,
);
