// A Kafka consumer group on three nodes, with Debian's python3-confluent-kafka, which `.ci/run` installs.

import { spawnSync } from 'node:child_process';
import { afterEach, expect, it } from '@jest/globals';
import { chosenFor } from '@robustmq/stdx/rendezvous-hash';
import { cleanUp, cleanups } from '../src/clients.js';
import { KafkaGroupLoad, type Member } from '../src/kafka-group-load.js';
import { freePort, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const hasClient = spawnSync('/usr/bin/python3', ['-c', 'import confluent_kafka']).status === 0;
if (!hasClient) process.stderr.write('skipped: it needs librdkafka (apt-get install python3-confluent-kafka)\n');

afterEach(cleanUp);

const NODES = [1, 2, 3];
const assigned = ({ events }: Member) => events.findLast((event) => event.kind === 'assigned')?.partitions.length;

(hasClient ? it : it.skip)(
  'while nodes and members are killed, a group receives every message in order, and repeats only uncommitted ones',
  async () => {
    const servers: string[] = [];
    for (const _ of NODES) servers.push(`127.0.0.1:${await freePort()}`);
    const settings = (node: number) => ({
      'streams.sensors.filter': 'sensors/#',
      'kafka.bind': servers[node - 1] ?? '',
      'kafka.topics.sensors.partitions': '4',
    });
    const cluster = await ServingTogether.start(NODES, settings);
    cleanups.push(() => cluster[Symbol.asyncDispose]());
    const load = new KafkaGroupLoad();
    await load.startPublishing(cluster.addresses);
    const [first, second] = [load.startMember(servers), load.startMember(servers)];
    await load.until(() => assigned(first) === 2 && assigned(second) === 2);
    await load.progress(first, second);

    const coordinator = chosenFor('lake', NODES) ?? 0;
    await cluster.end(coordinator, 'SIGKILL');
    await load.progress(first, second);

    // The node returns without a listener, so it must not get its group back.
    await first.kill();
    const third = load.startMember(servers);
    await cluster.run(coordinator, { ...settings(coordinator), 'kafka.bind': 'off' });
    await load.progress(second, third);
    await load.finish();
    expect(load.skipped()).toEqual([]);
    expect(load.repeatedWithoutCause()).toEqual([]);

    const groups = (...args: string[]) =>
      runCommand(['kafka', 'groups', ...args, '--data-path', cluster.pathOf(coordinator)]);
    expect((await groups()).stdout).toMatch(/^GROUP .*\nlake +sensors +2 +\d+ +\d+ /);
    expect(await groups('reset', 'lake', '--to', 'earliest')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('has active members'),
    });
    expect((await groups('reset', 'new', '--stream', 'sensors', '--to', 'offset-5')).stdout).toBe(
      'The group new resumes at offset 5 of sensors (4 partitions).\n',
    );
    expect(JSON.parse((await groups('delete', 'new', '--dry-run', '--json')).stdout)).toMatchObject({
      wouldDelete: { committedOffsets: 4 },
    });
  },
  300_000,
);
