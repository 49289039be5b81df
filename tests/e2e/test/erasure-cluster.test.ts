// Removes one of 100 customers as docs/teams.md does, and searches all files for its messages. Mostly waits for the
// nodes to replace their write-ahead logs, which no setting hastens.

import { spawnSync } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { eventually, until } from '../src/eventually.js';
import { filesWith } from '../src/files-with.js';
import { KafkaGroupLoad } from '../src/kafka-group-load.js';
import { commandsIn } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const NODES = [1, 2, 3];
const CUSTOMERS = ['acme', ...Array.from({ length: 99 }, (_, index) => `customer${index}`)];
/** Payloads are numbers, which the Kafka consumer expects. Those of acme begin with these digits. */
const SECRET = '739182640';
const hasKafkaClient = spawnSync('/usr/bin/python3', ['-c', 'import confluent_kafka']).status === 0;
if (!hasKafkaClient) process.stderr.write('skipped: it needs librdkafka (apt-get install python3-confluent-kafka)\n');

(hasKafkaClient ? it : it.skip)(
  'one of 100 customers leaves every reader and file, although a node is killed, and the others lose nothing',
  async () => {
    const kafka: string[] = [];
    for (const _ of NODES) kafka.push(`127.0.0.1:${await freePort()}`);
    const settings = (node: number) => ({
      'streams.sensors.filter': '+/sensors/#',
      'kafka.bind': kafka[node - 1] ?? '',
      'mqtt.auth.anonymous': 'loopback',
    });
    const cluster = await ServingTogether.start(NODES, settings);
    cleanups.push(() => cluster[Symbol.asyncDispose]());
    const backups = join(cluster.directory, 'backups');
    const attempt = (line: string, input = '') =>
      runCommand([...line.replaceAll("'", '').split(' '), '--data-path', cluster.pathOf(1)], { input });
    const run = async (line: string, input?: string) => {
      const { code, stdout, stderr } = await attempt(line, input);
      if (code !== 0) throw new Error(`${line} exited with ${code}: ${stdout}${stderr}`);
      return stdout;
    };
    const steps = commandsIn(repositoryRoot, 'docs/teams.md').map((line) => line.replace('robust-server ', ''));
    const step = (start: string) => steps.find((line) => line.startsWith(start)) ?? '';
    const readStream = async () => (await run('streams read sensors --from earliest --no-json')).trim().split('\n');

    await run('queues add acme-mail --filter acme/mail/# --any-consumer --max-deliveries 1');
    await run('users add acme-pump --yes', 'the password of the test');
    const away = await connect(cluster.urlOf(3), DASHBOARD);
    await away.subscribeAsync(['+/sensors/#', '+/commands'], { qos: 1 });
    await away.endAsync();
    const pump = await connect(cluster.urlOf(2), { clientId: 'acme-pump', clean: false, reconnectPeriod: 0 });
    await pump.subscribeAsync('acme/delivered', { qos: 1 });
    const worker = await connect(cluster.urlOf(1), {
      protocolVersion: 5,
      customHandleAcks: (_topic, _payload, _packet, acknowledge) => acknowledge(0x80),
    });
    await worker.subscribeAsync('$share/acme-mail/acme/mail/#', { qos: 1 });

    const publisher = await connect(cluster.urlOf(1), { clientId: 'publisher', protocolVersion: 5, clean: false });
    const kept: string[] = [];
    let count = 0;
    const publish = async (topic: string, retain = false) => {
      const isSecret = topic.includes('acme/');
      const payload = `${isSecret ? SECRET : 1}${String(count++).padStart(6, '0')}`;
      if (!isSecret) kept.push(payload);
      await publisher.publishAsync(topic, payload, { qos: 1, retain });
    };
    const publishReadings = (customers: readonly string[]) =>
      Promise.all(customers.map((customer) => publish(`${customer}/sensors/pressure`)));
    for (let round = 0; round < 50; round++) await publishReadings(CUSTOMERS);
    for (const topic of ['acme/commands', 'acme/delivered', 'acme/mail/1', '$delayed/3600/acme/later'])
      await publish(topic);
    await publish('acme/state', true);
    await eventually(async () => expect(await run('queues dead-letters acme-mail')).toMatch('acme/mail/1'));
    await worker.endAsync();
    await publish('acme/mail/2');
    const othersBefore = (await readStream()).filter((line) => !line.includes(' acme/'));
    await run(`backups add --to ${backups}`);
    for (const directory of [...NODES.map((node) => cluster.pathOf(node)), backups])
      expect(await filesWith(SECRET, directory)).not.toEqual([]);

    await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
    for (const start of ['users delete', 'clients delete', 'queues delete']) await run(step(start));
    const rewritten = async () =>
      (await readdir(cluster.pathOf(3), { recursive: true })).filter((name) =>
        /-0*[1-9]\d*\.log$/.test(name.slice(-9)),
      );
    const rewrittenBefore = await rewritten();
    let hasEnded = false;
    const erasing = attempt(step('messages delete')).finally(() => {
      hasEnded = true;
    });
    const publishing = (async () => {
      while (!hasEnded) await publishReadings(CUSTOMERS.slice(1, 4));
    })();
    await until(async () => hasEnded || (await rewritten()).some((name) => !rewrittenBefore.includes(name)), {
      intervalMs: 5,
    });
    expect(hasEnded ? await erasing : 'running').toBe('running');
    await cluster.end(3, 'SIGKILL');
    let output = await erasing;
    await publishing;
    if (output.code !== 0) {
      const [, repeat] = /run: robust-server (messages delete \S+ --before \S+)/.exec(output.stderr) ?? [];
      if (repeat === undefined) throw new Error(`the command printed no repeat: ${output.stderr}`);
      const repeated = async () => {
        output = await attempt(`${repeat} --yes`);
        expect(output).toMatchObject({ code: 0 });
      };
      await eventually(repeated, { intervalMs: 2_000, timeoutMs: 90_000 });
    }
    expect(output.stderr).toMatch(/Node 3 is down/);

    const lines = await readStream();
    expect(lines.slice(0, othersBefore.length)).toEqual(othersBefore);
    expect(lines.map((line) => line.split(' ').at(-1))).toEqual(kept);
    const { events } = new KafkaGroupLoad().startMember(kafka.slice(0, 2));
    const consumed = () => events.flatMap((event) => (event.kind === 'record' ? String(event.value) : []));
    await until(() => consumed().includes(kept.at(-1) ?? ''), { timeoutMs: 90_000 });
    expect(consumed()).toEqual(kept);
    await cluster.run(3, settings(3));
    await publish('customer0/commands');
    const session = await resume(cluster.urlOf(3));
    const queued = await session.until((payloads) => new Set(payloads).size >= kept.length);
    expect([...new Set(queued)].sort()).toEqual(kept);
    await run(`backups add --to ${backups} --keep 1`);
    expect(await filesWith(SECRET, backups)).toEqual([]);
    await load.allGoOn();
    expect((await load.end()).faults).toEqual([]);

    const polling = { intervalMs: 10_000, timeoutMs: 20 * 60_000 };
    await eventually(async () => expect(await filesWith(SECRET, cluster.directory)).toEqual([]), polling);
  },
  25 * 60_000,
);
