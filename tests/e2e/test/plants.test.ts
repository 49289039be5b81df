// Follows docs/plants.md with built servers and PostgreSQL, and runs its example.

import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import type { MqttClient } from 'mqtt';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { skipAloud } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect, connectToAny, received } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE } from '../src/earlier-server.js';
import { EdgeNode } from '../src/edge-node.js';
import { eventually, until } from '../src/eventually.js';
import { ExampleProject } from '../src/example-project.js';
import { installWith } from '../src/installed-program.js';
import { itWith } from '../src/it-with.js';
import { blocksIn, commandsIn } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand, type ServerOptions, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { TcpProxy, type WireState } from '../src/tcp-proxy.js';

const PAGE = 'docs/plants.md';
const [TABLE = '', CENTRE = '', PLANT = '', PLANT_STREAM = '', METRICS = '', HISTORIAN = ''] = blocksIn(
  repositoryRoot,
  PAGE,
)
  .filter(({ language }) => ['sql', 'toml'].includes(language))
  .map(({ text }) => text);
const NODES = [1, 2, 3];
const BURST = 50;

let directory: string;
let launcher: string;
let database: PostgresServer;
let databaseUrl: string;

async function run(args: readonly string[], options: ServerOptions = {}): Promise<string> {
  const { code, stdout, stderr } = await runCommand(args, { launcher, cwd: directory, ...options });
  expect({ args, code, stdout, stderr }).toMatchObject({ code: 0 });
  return stdout;
}

/** Returns the arguments of the guide's command that begins with these words. */
function typed(words: string): string[] {
  const command = commandsIn(repositoryRoot, PAGE).find((line) => line.startsWith(`robust-server ${words}`));
  expect(command).toBeDefined();
  return command?.split(' ').slice(1) ?? [];
}

async function started(options: ServerOptions): Promise<ServerProcess> {
  const server = new ServerProcess(options);
  cleanups.push(() => server.end('SIGKILL'));
  await server.ready();
  return server;
}

/** A reading is identified by its plant and its number, which is its temperature. */
interface Reading {
  readonly sentMs: number;
  acknowledgedMs?: number;
}

/** A plant's server, its links to the central nodes, and a machine that never publishes a reading twice. */
class Plant {
  readonly name: string;
  readonly readings: Reading[] = [];
  readonly #links: readonly TcpProxy[];
  readonly #options: ServerOptions & { readonly dataPath: string };
  #running: { readonly server: ServerProcess; readonly machine: MqttClient } | undefined;

  private constructor(
    name: string,
    links: readonly TcpProxy[],
    options: ServerOptions & { readonly dataPath: string },
  ) {
    this.name = name;
    this.#links = links;
    this.#options = options;
  }

  static async setUp(
    name: string,
    password: string,
    addresses: readonly string[],
    env = {},
    settings = PLANT,
  ): Promise<Plant> {
    const links = await Promise.all(addresses.map((address) => TcpProxy.open(Number(address.split(':')[1]))));
    cleanups.push(() => Promise.all(links.map((link) => link.close())));
    const urls = JSON.stringify(links.map(({ port }) => `mqtt://127.0.0.1:${port}`));
    const cwd = join(directory, name);
    await mkdir(cwd);
    await writeFile(
      join(cwd, 'robust-server.toml'),
      settings.replaceAll('plant1', name).replace(/\["mqtts:.*\]/, urls),
    );
    const options = { cwd, env: { ROBUSTMQ_BRIDGES__CENTRE__PASSWORD: password, ...env } };
    await eventually(() => run(typed('bridges check centre'), options), { intervalMs: 1000 }); // each node learns of the user
    const plant = new Plant(name, links, { ...options, args: typed('start').slice(1), dataPath: join(cwd, 'data') });
    await plant.start();
    return plant;
  }

  async start(): Promise<void> {
    const server = await started(this.#options);
    const machine = await connect(`mqtt://${(await server.ready()).mqtt}`, { protocolVersion: 5, reconnectPeriod: 0 });
    machine.on('error', () => {}); // the server is killed
    machine.on('message', (_, payload, { properties }) =>
      machine.publish(properties?.responseTopic ?? '', `${payload} done`, {
        qos: 1,
        ...(properties && { properties }),
      }),
    );
    await machine.subscribeAsync(`commands/${this.name}/press`, { qos: 1 });
    this.#running = { server, machine };
  }

  async url(): Promise<string> {
    return `mqtt://${(await this.#running?.server.ready())?.mqtt}`;
  }

  async kill(): Promise<void> {
    await this.#running?.server.end('SIGKILL');
  }

  async replaceDisk(): Promise<void> {
    await this.kill();
    await rm(this.#options.dataPath, { recursive: true });
    await this.start();
  }

  setLinks(state: WireState): void {
    for (const link of this.#links) link.set(state);
  }

  /** Resolves when the first of the readings is acknowledged, or with `all`, each. Every one claims a false origin. */
  async publish(awaited: 'all' | 'first' = 'all'): Promise<void> {
    const properties = { userProperties: { 'bridge-origin': 'forged-1.1-1' } };
    const burst = Array.from({ length: BURST }, async () => {
      const reading: Reading = { sentMs: Date.now() };
      const payload = JSON.stringify({ celsius: this.readings.push(reading) - 1 });
      await this.#running?.machine.publishAsync(`readings/${this.name}/press`, payload, { qos: 1, properties });
      reading.acknowledgedMs = Date.now();
    });
    await (awaited === 'all' ? Promise.all(burst) : Promise.any(burst));
  }

  async rows(): Promise<{ readonly celsius: number; readonly time: Date; readonly received: Date }[]> {
    return (await database.ask(`SELECT * FROM readings WHERE plant = '${this.name}' ORDER BY celsius`)) as never;
  }

  /** The readings arrive in order, so this waits for the last one. */
  arrival(celsius = this.readings.length - 1): Promise<void> {
    return until(async () => (await this.rows()).some((row) => row.celsius === celsius), { intervalMs: 300 });
  }

  /** The centre stores a burst, but the link breaks before its acknowledgements return. */
  async loseAcknowledgements(): Promise<void> {
    this.setLinks('one-way');
    await this.publish();
    await this.arrival(this.readings.length - BURST);
    this.setLinks('refused');
  }
}

it('the example has the files of the guide', async () => {
  const names = ['readings.sql', 'centre.toml', 'plant.toml'];
  const files = names.map((name) => readFile(join(repositoryRoot, 'examples/plants-and-centre', name), 'utf8'));
  expect(await Promise.all(files)).toEqual([TABLE, CENTRE, PLANT]);
});

if (!hasPostgres) skipAloud('plants and a centre', 'PostgreSQL is not installed');
(hasPostgres ? describe : describe.skip)('plants and a centre', () => {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'robustmq-plants-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    launcher = await installWith('pg', directory);
    database = await PostgresServer.start();
    cleanups.push(() => database.stop());
    await database.ask(`CREATE USER writer; ${TABLE}`);
    databaseUrl = database.url.replace('//postgres@', '//writer@');
  }, 120_000);
  afterEach(cleanUp, 120_000);

  const centreSettings = () => CENTRE.replace(/postgres:[^"]*/, databaseUrl);

  it("each acknowledged reading has one row with its plant's time, although links fail and servers are killed", async () => {
    const cluster = await ServingTogether.prepare(NODES);
    cleanups.push(() => cluster[Symbol.asyncDispose]());
    await Promise.all(NODES.map((node) => cluster.run(node, {}, { launcher })));
    await writeFile(join(directory, 'cluster.toml'), centreSettings());
    const type = async (words: string) => (await run([...typed(words), '--data-path', cluster.pathOf(1)])).trim();
    await run(['config', 'apply', 'cluster.toml', '--yes', '--data-path', cluster.pathOf(1)]);
    const passwords: string[] = [];
    for (const user of ['plant1', 'plant2', 'control']) passwords.push(await type(`users add ${user}`));
    expect(await type('bridges check history')).toBe('connected to the database, and "readings" has all columns');
    const runsBridge = (node: number) =>
      cluster.serverOf(node).lines.some(({ msg }) => msg === 'a bridge is connected');
    await until(() => NODES.some(runsBridge));
    // The node that is killed writes to the database, and serves the first plant.
    const victim = NODES.find(runsBridge) ?? 0;
    const addresses = [victim, ...NODES.filter((node) => node !== victim)].map((node) => cluster.mqtt.get(node) ?? '');
    const one = await Plant.setUp('plant1', at(passwords, 0), addresses);
    const two = await Plant.setUp('plant2', at(passwords, 1), addresses.toReversed());
    const both = (act: (plant: Plant) => Promise<void>) => Promise.all([one, two].map(act));
    const catchUp = () => both((plant) => plant.publish().then(() => plant.arrival()));
    await catchUp();

    const login = { username: 'control', password: at(passwords, 2), protocolVersion: 5 } as const;
    const control = await connectToAny(addresses.slice(1), login);
    const replies = received(control);
    await control.subscribeAsync('replies/#', { qos: 1 });
    await expect(control.publishAsync('readings/plant1/press', '{}', { qos: 1 })).rejects.toThrow(/Not authorized/);

    await one.loseAcknowledgements();
    two.setLinks('silent');
    await both((plant) => plant.publish());
    for (const { name } of [one, two]) {
      const properties = { responseTopic: `replies/${name}/42` };
      await control.publishAsync(`commands/${name}/press`, `stop ${name}`, { qos: 1, properties });
    }
    const outage = { readings: one.readings.length - 1, endMs: Date.now() };
    for (const plant of [one, two]) plant.setLinks('open');
    await catchUp();
    expect(new Set(await replies.until((all) => new Set(all).size >= 2))).toEqual(
      new Set(['stop plant1 done', 'stop plant2 done']),
    );
    expect(at(await one.rows(), outage.readings).received.getTime()).toBeGreaterThanOrEqual(outage.endMs);

    await two.loseAcknowledgements();
    await two.publish('first');
    await two.kill();
    two.setLinks('open');
    await two.start();
    await catchUp();

    one.setLinks('one-way');
    await both((plant) => plant.publish('first'));
    await cluster.end(victim, 'SIGKILL');
    one.setLinks('refused');
    await both((plant) => plant.publish());
    one.setLinks('open');
    await catchUp();

    await two.replaceDisk();
    await catchUp();

    for (const plant of [one, two]) {
      const rows = await plant.rows();
      const wrong = plant.readings.flatMap(({ sentMs, acknowledgedMs }, celsius) => {
        const times = rows.filter((row) => row.celsius === celsius).map(({ time }) => time.getTime());
        const isOnTime = times.every((ms) => ms >= sentMs && ms <= (acknowledgedMs ?? Date.now()));
        const isOnce = times.length === 1 || (times.length === 0 && acknowledgedMs === undefined);
        return isOnce && isOnTime ? [] : { celsius, sentMs, acknowledgedMs, times };
      });
      expect(wrong).toEqual([]);
    }
    const reader = await connectToAny(addresses.slice(1), login);
    const stored = received(reader);
    await reader.subscribeAsync('$replay/earliest/readings/plant1/#', { qos: 1 });
    const payloads = await stored.until((all) => new Set(all).size === one.readings.length);
    expect(payloads.length).toBeGreaterThan(one.readings.length); // the centre did get repeats
  }, 600_000);

  it('the historian has each Sparkplug metric once, although aliases change, links fail and servers are killed', async () => {
    await database.ask(METRICS);
    const cluster = await ServingTogether.prepare(NODES);
    cleanups.push(() => cluster[Symbol.asyncDispose]());
    await Promise.all(NODES.map((node) => cluster.run(node, {}, { launcher })));
    const rules = `[mqtt.acl]\nrules = ["allow publish spBv1.0/\${claim.plant}/#", "allow subscribe commands/#"]\n`;
    await writeFile(join(directory, 'cluster.toml'), rules + HISTORIAN.replace(/postgres:[^"]*/, databaseUrl));
    await run(['config', 'apply', 'cluster.toml', '--yes', '--data-path', cluster.pathOf(1)]);
    const password = (await run([...typed('users add plant1'), '--data-path', cluster.pathOf(1)])).trim();
    const runsBridge = (node: number) =>
      cluster.serverOf(node).lines.some(({ msg }) => msg === 'a bridge is connected');
    await until(() => NODES.some(runsBridge));
    const victim = NODES.find(runsBridge) ?? 0;
    const addresses = [victim, ...NODES.filter((node) => node !== victim)].map((node) => cluster.mqtt.get(node) ?? '');
    const settings = PLANT_STREAM + PLANT.replace(/^out = .*/m, 'out = ["spBv1.0/plant1/#"]');
    const plant = await Plant.setUp('plant1', password, addresses, {}, settings);
    const edge = new EdgeNode('plant1');
    cleanups.push(async () => edge.stop());
    const rows = async () =>
      (await database.ask(
        `SELECT device, event, name, coalesce(text, number::text) AS value, time FROM metrics WHERE name IS NOT NULL`,
      )) as unknown as typeof edge.published;
    const arrival = (count = edge.published.length) =>
      until(async () => (await rows()).length >= count, { intervalMs: 300 });
    /** Data, a rebirth with other aliases, and more data, all in one tick of the edge node. */
    const burst = () => {
      edge.publishData(20);
      edge.publishBirths();
      edge.publishData(20);
    };
    await edge.connect(await plant.url());
    burst();
    await arrival();

    // The centre stores a burst whose acknowledgements are lost, so it gets the old data again after the rebirth.
    plant.setLinks('one-way');
    burst();
    await arrival();
    plant.setLinks('refused');
    burst();
    // An edge node publishes at QoS 0, so the plant must be seen to have stored everything before it is killed.
    const reader = await connect(await plant.url(), { reconnectPeriod: 0 });
    reader.on('error', () => {});
    const stored = received(reader);
    await reader.subscribeAsync('$replay/earliest/spBv1.0/#', { qos: 1 });
    await stored.until((all) => all.length === edge.messages);
    await plant.kill();
    edge.stop();
    await plant.start();
    await edge.connect(await plant.url());
    burst();
    const before = (await rows()).length;
    plant.setLinks('open');
    await arrival(before + 1);
    burst();
    await cluster.end(victim, 'SIGKILL');
    edge.publishData(20);
    await arrival();
    edge.publishData(1);
    await arrival();

    const sorted = (all: typeof edge.published) => all.map((one) => JSON.stringify(one)).sort();
    expect(sorted(await rows())).toEqual(sorted(edge.published));
    const survivor = NODES.find((node) => node !== victim) ?? 0;
    expect(await run(['bridges', 'list', '--data-path', cluster.pathOf(survivor)])).not.toContain('dead letter');
  }, 600_000);

  const earlier = hasPostgres ? launcherOf(PREVIOUS_RELEASE) : undefined;
  (earlier === undefined ? it.skip : it)(
    'a centre is upgraded and then trusts a plant that has booted in 1970, without repeating a row',
    async () => {
      const port = await freePort();
      const file = join(directory, 'centre.toml');
      const dataPath = join(directory, 'centre');
      const centre = { dataPath, args: ['--config', file], set: { 'mqtt.listeners.tcp.bind': `127.0.0.1:${port}` } };
      const command = (words: string, options = {}) =>
        run([...words.split(' '), '--config', file, '--data-path', dataPath], options);
      await database.ask(
        `DROP TABLE readings; ${TABLE.replace('\n);', ') PARTITION BY RANGE (time);').replace('received timestamptz NOT NULL', 'received timestamptz')}
         CREATE TABLE recent PARTITION OF readings FOR VALUES FROM ('yesterday') TO (MAXVALUE)`,
      );
      const untrusting = centreSettings().replace(/^trust_origin.*$/m, '');
      await writeFile(file, untrusting.replace(/received = "[^"]*", /, ''));
      const old = { launcher: await installWith('pg', join(directory, 'earlier'), 'robust-server', earlier) };
      const before = await started({ ...centre, ...old });
      const password = (await command('users add plant1 --generate --claim plant=plant1', old)).trim();
      const clock = join(directory, 'clock.cjs');
      await writeFile(clock, `const { now } = Date; Date.now = () => now() - ${Date.now()};`);
      const plant = await Plant.setUp('plant1', password, [`127.0.0.1:${port}`], {
        NODE_OPTIONS: `--require ${clock}`,
      });
      const catchUp = () => plant.publish().then(() => plant.arrival());
      await catchUp();
      await before.end('SIGKILL');

      await writeFile(file, untrusting);
      await started({ ...centre, launcher });
      await catchUp();
      const line = 'set trust_origin = ["readings/+/#"]';
      expect(await command('bridges list')).toContain(line);
      expect(await command('bridges check history')).toContain(line);
      await until(async () => / lag 0 s/.test(await run(['bridges', 'list', '--data-path', 'plant1/data'])));

      await writeFile(file, centreSettings());
      const [statement = ''] = /CREATE TABLE .* DEFAULT/.exec(await command('bridges check history')) ?? [];
      await database.ask(statement);
      await command('reload');
      const count = plant.readings.length;
      await plant.loseAcknowledgements();
      plant.setLinks('open');
      await catchUp();
      expect(await command('bridges list')).not.toContain('trust_origin');
      const rows = (await plant.rows()).map(({ celsius, time }) => [celsius, time.getTime() < Date.now() - 86_400_000]);
      expect(rows).toEqual(plant.readings.map((_, celsius) => [celsius, celsius >= count]));
    },
    600_000,
  );

  itWith('mosquitto_pub', 'the example plants-and-centre')(
    'the example runs as its README says',
    async () => {
      const project = ExampleProject.in(directory);
      const PATH = [dirname(launcher), process.env['PATH']].join(delimiter);
      await using example = await project.start('plants-and-centre', { PATH, DATABASE_URL: databaseUrl });
      await example.prints(`is ready at mqtt://127.0.0.1:${await project.portFor('1903')}`);
      expect(await example.transcript()).toBe(example.documented);
      await eventually(async () =>
        expect(await database.ask('SELECT plant, machine, celsius FROM readings ORDER BY plant')).toEqual([
          { plant: 'plant1', machine: 'press', celsius: 71.5 },
          { plant: 'plant2', machine: 'oven', celsius: 240 },
        ]),
      );
      expect(await example.stop()).toBe(0);
      expect(example.output.match(/exited with 0/g)).toHaveLength(3);
    },
    300_000,
  );
});
