// Runs the commands of docs/backup.md on the built servers, while clients publish.

import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { MqttClient } from 'mqtt';
import { skipAloud } from '../../../packages/storage-adapter/test/servers.js';
import { BackupLoad, expectRestored } from '../src/backup-load.js';
import { cleanUp, cleanups, connect, DASHBOARD, received, resume } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { commandsIn, Reader, type Typed } from '../src/manual.js';
import { freePort, PRECOMPILED, repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';
import { canMount, fill, mountSmall, unmount } from '../src/small-disk.js';

const PAGE = 'docs/backup.md';
const CREATE = 'robust-server backups add';
const CHECK = 'robust-server backups check --from /backup';
const RESTORE = 'robust-server restore --from /backup';
const READY = /"msg":"ready"/;
const DAY_SECONDS = 86_400;
const TIMEOUT_MS = 300_000;
/** Each poll starts a process. */
const POLL_MS = 3_000;
const EIGHT_DAYS_LATER = `const { now } = Date; Date.now = () => now() + ${8 * DAY_SECONDS * 1000};`;
const KILL_AFTER_FIRST_SHARD = `
  const { promises } = require('node:fs');
  const { rename } = promises;
  promises.rename = async (from, to) => {
    await rename(from, to);
    if (to.endsWith('.records')) process.kill(process.pid, 'SIGKILL');
  };
  require('node:module').syncBuiltinESMExports();`;

let directory = '';
let ports: readonly { readonly grpc: number; readonly mqtt: number }[] = [];
let env: Readonly<Record<string, string>> = {};
/** Replaces /backup in the commands. */
let backups = '';

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-backup-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  backups = join(directory, 'backups');
  const free = async () => ({ grpc: await freePort(), mqtt: await freePort() });
  ports = await Promise.all(Array.from({ length: 9 }, free));
  const bins = ['robust-server', 'meta-only', 'broker-only'].map((app) =>
    join(repositoryRoot, 'apps', app, 'dist/bin'),
  );
  env = { PATH: [...bins, process.env['PATH']].join(':'), HOME: directory, ...PRECOMPILED.server };
});

afterEach(cleanUp);

/** A machine with its own configuration file and data directory. */
class Machine {
  readonly url: string;
  readonly path: string;
  readonly reader: Reader;
  readonly #node: number;
  #server: Typed | undefined;

  private constructor(node: number, more: Readonly<Record<string, string>> = {}) {
    this.#node = node;
    this.url = `mqtt://127.0.0.1:${ports[node]?.mqtt}`;
    this.path = join(directory, String(node));
    this.reader = new Reader({
      root: repositoryRoot,
      directory: this.path,
      env: { ...env, ROBUSTMQ_CONFIG: 'robust-server.toml', ...more },
    });
  }

  static async configure(node: number, peers: readonly number[], ...more: readonly string[]): Promise<Machine> {
    const machine = new Machine(node);
    const lines = [
      `node_id = ${node}`,
      'data_path = "./data"',
      `grpc.bind = "127.0.0.1:${ports[node]?.grpc}"`,
      'grpc.secret = "a secret that all the nodes share"',
      `mqtt.listeners.tcp.bind = "127.0.0.1:${ports[node]?.mqtt}"`,
      'mqtt.listeners.ws.bind = "off"',
      'mqtt.cluster.drain_delay = "0s"',
      'http.bind = "127.0.0.1:0"',
      ...peers.map((peer) => `meta.peers.${peer} = "127.0.0.1:${ports[peer]?.grpc}"`),
    ];
    await mkdir(machine.path, { recursive: true });
    await writeFile(join(machine.path, 'robust-server.toml'), [...lines, ...more, ''].join('\n'));
    return machine;
  }

  /** Returns the same machine, on which every program first runs this script. */
  async withPreload(script: string): Promise<Machine> {
    const file = join(this.path, 'preload.cjs');
    await writeFile(file, script);
    return new Machine(this.#node, { NODE_OPTIONS: `--require ${file}` });
  }

  run(line: string): Typed {
    const typed = this.reader.run(`exec ${line}`);
    cleanups.push(() => typed.end('SIGKILL'));
    return typed;
  }

  async start(app = 'robust-server'): Promise<Typed> {
    this.#server = this.run(`${app} start`);
    await this.#server.until(READY);
    return this.#server;
  }

  /** Repeats a command until it prints the text. */
  async poll(line: string, text: string): Promise<void> {
    for (;;) {
      await pause(systemClock, POLL_MS);
      const command = this.run(line);
      await command.ended;
      if (command.output.includes(text)) return;
    }
  }

  async stop(): Promise<void> {
    await this.#server?.end();
  }

  async destroy(): Promise<void> {
    await this.#server?.end('SIGKILL');
    await rm(join(this.path, 'data'), { recursive: true, force: true });
  }

  /** Runs a command of the page, which must succeed. */
  type(beginning: string, own: Readonly<Record<string, string>> = {}): Promise<string> {
    return this.reader.type(PAGE, beginning, { own: { '/backup': backups, ...own } });
  }

  /** Runs a command of the page on another backup directory. Expects a failure, and returns the output. */
  async fail(beginning: string, path: string): Promise<string> {
    const typed = this.reader.begin(PAGE, beginning, { own: { '/backup': path } });
    expect({ ...(await typed.ended), output: typed.output }).not.toMatchObject({ code: 0 });
    expect(typed.output).not.toMatch(/^\s+at /m); // no stack trace
    return typed.output;
  }

  /** Checks that a failed restore has left no data from which a node would start. */
  async expectNothingRestored(): Promise<void> {
    const data = join(this.path, 'data');
    const files = existsSync(data) ? await readdir(data, { recursive: true }) : [];
    if (files.some((file) => /^(meta|journal)\//.test(file)))
      expect((await this.run('robust-server start').ended).code).not.toBe(0);
    await this.destroy();
  }
}

const manifestsIn = async (path: string) => (await readdir(path)).filter((name) => name.endsWith('.json'));

/** Creates a backup under load, and returns the messages that were acknowledged before it began. */
async function backUp(machine: Machine, load: BackupLoad, app = 'robust-server'): Promise<readonly string[]> {
  const before = [...load.acknowledged];
  await machine.type(CREATE, { 'robust-server backup': `${app} backup` });
  expect(load.acknowledged.length).toBeGreaterThan(before.length);
  await load.stop();
  return before;
}

it(
  'lets a token start a backup and save a snapshot, audits both, and restores the token',
  async () => {
    const settings = [`backup.location = "${backups}"`, 'backup.keep = 1'];
    const old = await Machine.configure(1, [], ...settings);
    const httpOf = (server: Typed) => /"http":"([^"]+)"/.exec(server.output)?.[1];
    let http = httpOf(await old.start());
    const output = async (typed: Typed) => {
      expect({ ...(await typed.ended), output: typed.output }).toMatchObject({ code: 0 });
      return typed.output;
    };
    const [token] = /rmq_\w+/.exec(await output(old.run('robust-server tokens add job --role admin'))) ?? [];
    const remote = (line: string) =>
      output(old.reader.run(`robust-server ${line} --url http://${http} --token ${token}`));
    const first = JSON.parse(await remote('backups add --json'));
    const second = JSON.parse(await remote('backups add --json'));
    expect(second).toMatchObject({ deleted: [first.name], notIncluded: [] });
    expect(JSON.parse(await remote('backups list --json'))).toMatchObject([{ name: second.name }]);
    await remote('meta snapshot --to metadata.snapshot');
    const audit = await remote('audit');
    for (const change of ['deleted 1 old backup', 'created the backup', 'saved a snapshot'])
      expect(audit).toMatch(new RegExp(`token:job.*${change}`));
    await old.destroy();

    const restored = await Machine.configure(2, []);
    await restored.type(RESTORE);
    http = httpOf(await restored.start());
    expect(await remote('audit')).toContain(`restored the backup ${second.manifest}`);
  },
  TIMEOUT_MS,
);

it(
  'restores a single node eight days later, with its sessions and queues but without expired messages',
  async () => {
    const old = await Machine.configure(1, []);
    await old.start();
    const load = await BackupLoad.start([old.url]);
    const publisher = await connect(old.url, { protocolVersion: 5, reconnectPeriod: 0 });
    for (const days of [1, 30]) {
      const properties = { messageExpiryInterval: days * DAY_SECONDS };
      await publisher.publishAsync('plant/command', `expires after ${days} days`, { qos: 1, properties });
    }
    const acknowledged = await backUp(old, load);
    await old.destroy();

    const restored = await (await Machine.configure(2, [])).withPreload(EIGHT_DAYS_LATER);
    const [manifest = ''] = await manifestsIn(backups);
    expect(await restored.type('robust-server backups list')).toContain(manifest.replace('.json', ''));
    await restored.type(CHECK);
    await restored.type(`${CHECK} --restore`);
    await restored.type(RESTORE);
    await restored.start();
    const payloads = await expectRestored(restored.url, acknowledged);
    expect(payloads.filter((payload) => payload.startsWith('expires'))).toEqual(['expires after 30 days']);

    // The restored cluster has a new id, so its backups do not replace those of the original.
    await restored.type(CREATE, { '--keep 7': '--keep 1' });
    expect(await restored.type('robust-server backups list')).toContain('another cluster');
    expect((await restored.type(CHECK)).match(/ is valid: /g)).toHaveLength(2);
    expect(await (await Machine.configure(3, [])).fail(RESTORE, backups)).toContain(`${backups}/${manifest}`);

    const typed = [old, restored].flatMap(({ reader }) => [...reader.typed]);
    const commands = commandsIn(repositoryRoot, PAGE).filter((command) => /^robust-server (?!.*s3:)/.test(command));
    expect(commands.filter((command) => !typed.includes(`${PAGE}: ${command}`))).toEqual([]);
  },
  TIMEOUT_MS,
);

it(
  'restores a stream, and the cursor of a session that replays it',
  async () => {
    const streams = 'streams.sensors.filter = "sensors/#"';
    const publish = async (url: string, ...payloads: string[]) => {
      const sensor = await connect(url, { reconnectPeriod: 0 });
      for (const payload of payloads) await sensor.publishAsync('sensors/1', payload, { qos: 1 });
    };
    const replay = async (client: MqttClient, last: string) => {
      const inbox = received(client);
      await client.subscribeAsync('$replay/earliest/sensors/#', { qos: 1 });
      await inbox.until((payloads) => payloads.includes(last));
      await client.unsubscribeAsync('other'); // its response follows the acknowledgements
      await client.endAsync();
      return inbox.payloads;
    };
    const old = await Machine.configure(1, [], streams);
    await old.start();
    await publish(old.url, 'a', 'b');
    await replay(await connect(old.url, DASHBOARD), 'b');
    await publish(old.url, 'c');
    await old.stop(); // commits the cursor
    await old.start();
    await old.type(CREATE);
    await old.destroy();

    const restored = await Machine.configure(2, [], streams);
    await restored.type(RESTORE);
    await restored.start();
    await publish(restored.url, 'd');
    const resumed = await resume(restored.url, DASHBOARD);
    await resumed.until((payloads) => payloads.includes('d'));
    expect(resumed.payloads).toEqual(['c', 'd']);
    expect(await replay(await connect(restored.url, { reconnectPeriod: 0 }), 'd')).toEqual(['a', 'b', 'c', 'd']);
  },
  TIMEOUT_MS,
);

it(
  'restores three nodes under another id, and replicates the messages to two new nodes',
  async () => {
    const old = await Promise.all([1, 2, 3].map((node) => Machine.configure(node, [1, 2, 3])));
    await Promise.all(old.map((machine) => machine.start()));
    const load = await BackupLoad.start(old.map(({ url }) => url));
    const remote = await Machine.configure(7, []); // has the configuration file of node 1, but not its data
    await cp(join(directory, '1/robust-server.toml'), join(remote.path, 'robust-server.toml'));
    const acknowledged = await backUp(remote, load);
    await Promise.all(old.map((machine) => machine.destroy()));

    const restored = await Machine.configure(4, [4]);
    await restored.type(`${CHECK} --restore`);
    await restored.type(RESTORE);
    await restored.start();
    const added = await Promise.all([5, 6].map((node) => Machine.configure(node, [4, node], 'meta.join = true')));
    await Promise.all(added.map(async (machine) => (await machine.start()).until(/is a voting member/)));
    await restored.poll('robust-server status', '3 replicas on disk');
    await restored.stop();
    await expectRestored(added[0]?.url ?? '', acknowledged);
  },
  TIMEOUT_MS,
);

it(
  'completes across a restart of a server that generates its secret',
  async () => {
    const [dataPath, paused, preload] = [
      join(directory, 'data'),
      join(directory, 'paused'),
      join(directory, 'pause.cjs'),
    ];
    const set = {
      'grpc.bind': `127.0.0.1:${ports[0]?.grpc}`,
      'mqtt.listeners.tcp.bind': `127.0.0.1:${ports[0]?.mqtt}`,
    };
    const start = async () => {
      const server = new ServerProcess({ dataPath, set });
      cleanups.push(() => server.end('SIGKILL'));
      await server.ready();
      return server;
    };
    const first = await start();
    const device = await connect(`mqtt://127.0.0.1:${ports[0]?.mqtt}`, { reconnectPeriod: 0 });
    await device.publishAsync('state', 'on', { qos: 1, retain: true });
    const pauseOnce = `if (!globalThis.hasPaused) {
      globalThis.hasPaused = true;
      require('node:fs').writeFileSync(${JSON.stringify(paused)}, String(process.pid));
      process.kill(process.pid, 'SIGSTOP');
    }`;
    await writeFile(preload, KILL_AFTER_FIRST_SHARD.replace("process.kill(process.pid, 'SIGKILL');", pauseOnce));
    const env = { NODE_OPTIONS: `--require ${preload}` };
    const backup = runCommand(['backups', 'add', '--to', backups, '--data-path', dataPath], { env });
    await until(() => existsSync(paused));
    await first.end();
    await start();
    process.kill(Number(await readFile(paused, 'utf8')), 'SIGCONT');
    expect(await backup).toMatchObject({ code: 0, stderr: expect.stringContaining('the backup begins again') });
    expect(await runCommand(['backups', 'check', '--from', backups])).toMatchObject({ code: 0 });
  },
  TIMEOUT_MS,
);

it(
  'restores meta-only with broker-only into split roles',
  async () => {
    const metas = await Promise.all([1, 2, 3].map((node) => Machine.configure(node, [1, 2, 3])));
    const brokers = [await Machine.configure(4, [1, 2, 3]), await Machine.configure(5, [1, 2, 3])] as const;
    await Promise.all([
      ...metas.map((one) => one.start('meta-only')),
      ...brokers.map((one) => one.start('broker-only')),
    ]);
    const load = await BackupLoad.start(brokers.map(({ url }) => url));
    const acknowledged = await backUp(brokers[0], load, 'broker-only');
    await Promise.all([...metas, ...brokers].map((machine) => machine.destroy()));

    const newMeta = await Machine.configure(6, [6]);
    const newBrokers = [await Machine.configure(7, [6]), await Machine.configure(8, [6])] as const;
    await newMeta.type(RESTORE);
    await newMeta.start();
    await newMeta.run('robust-server journal drain 6').ended;
    await Promise.all(newBrokers.map((machine) => machine.start('broker-only')));
    await newMeta.poll('robust-server journal nodes', 'node 6 is drained');
    await newMeta.stop();
    await newMeta.start('meta-only');
    await expectRestored(newBrokers[0].url, acknowledged);
  },
  TIMEOUT_MS,
);

it(
  'rejects interrupted, damaged and foreign backups, without disturbing clients or leaving a partial restore',
  async () => {
    const node = await Machine.configure(1, []);
    await node.start();
    const load = await BackupLoad.start([node.url]);
    const target = await Machine.configure(2, []);
    const expectRejected = async (path: string, reason: string | RegExp) => {
      for (const command of [CHECK, RESTORE]) expect(await target.fail(command, path)).toMatch(reason);
      await target.expectNothingRestored();
    };

    if (canMount()) {
      const small = join(directory, 'small');
      await mkdir(small);
      mountSmall(small, 1);
      cleanups.push(async () => unmount(small));
      fill(join(small, 'other'));
      await truncate(join(small, 'other'), (1 << 20) - 32_768);
      expect(await node.fail(CREATE, small)).toMatch(/space|full/);
      expect(await manifestsIn(small)).toEqual([]);
    } else skipAloud('a backup to a full disk', 'mounting needs root');

    await node.type(CREATE);
    const interrupted = join(directory, 'interrupted');
    const killed = await node.withPreload(KILL_AFTER_FIRST_SHARD);
    await killed.fail(CREATE, interrupted);
    await expectRejected(interrupted, 'did not finish');
    await load.continues();
    await load.stop();

    const files = (await readdir(join(backups, 'files'))).sort();
    const damages = [
      (bytes: Buffer) => bytes.map((byte, i) => (i === bytes.length >> 1 ? byte ^ 1 : byte)),
      (bytes: Buffer) => bytes.subarray(0, -1),
    ];
    for (const [i, kind] of ['.records', '.snapshot'].entries()) {
      const [copy, file = ''] = [join(directory, `damaged-${i}`), files.findLast((name) => name.endsWith(kind))];
      await cp(backups, copy, { recursive: true });
      await writeFile(join(copy, 'files', file), damages[i]?.(await readFile(join(copy, 'files', file))) ?? '');
      await expectRejected(copy, file);
    }
    await expectRejected(join(node.path, 'data'), /no backup/);
  },
  TIMEOUT_MS,
);
