// A cluster of meta-only and broker-only, and the manual's migration from three identical nodes and back. Uses the
// built servers, with stock clients that publish continuously.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { cleanUp } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { commandsIn, Reader, type Typed } from '../src/manual.js';
import { fetchAsAdmin } from '../src/node-report.js';
import {
  freePort,
  PRECOMPILED,
  repositoryRoot,
  runCommand,
  type ServerOptions,
  ServerProcess,
} from '../src/server-process.js';
import { SteadyFeed } from '../src/steady-feed.js';

const META = [1, 2, 3];
const BROKERS = [4, 5, 6];
const NODES = [...META, ...BROKERS];
/** The poll interval. Each poll takes CPU time from the nodes. */
const LOOK_MS = 2_000;

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-split-'));
});

const running = new Map<number, { end(signal: NodeJS.Signals): Promise<unknown> }>();
afterEach(async () => {
  await cleanUp();
  await Promise.all([...running.values()].map((server) => server.end('SIGKILL')));
  running.clear();
  await rm(directory, { recursive: true, force: true });
});

it('three meta-only and three broker-only serve clients, and lose nothing when one of either kind is killed', async () => {
  const ports = async () => await Promise.all(NODES.map(async () => `127.0.0.1:${await freePort()}`));
  const [grpc, clients] = [await ports(), await ports()];
  const start = async (node: number, app: NonNullable<ServerOptions['app']>) => {
    const server = new ServerProcess({
      app,
      dataPath: join(directory, String(node)),
      set: {
        node_id: String(node),
        'grpc.bind': grpc[node - 1] ?? '',
        ...Object.fromEntries(META.map((peer) => [`meta.peers.${peer}`, grpc[peer - 1] ?? ''])),
        ...(app === 'meta-only' ? {} : { 'mqtt.listeners.tcp.bind': clients[node - 1] ?? '' }),
      },
    });
    running.set(node, server);
    return await server.ready();
  };
  const [, , , { http } = {}] = await Promise.all([
    ...META.map((node) => start(node, 'meta-only')),
    ...BROKERS.map((node) => start(node, 'broker-only')),
  ]);
  const feed = await SteadyFeed.start(clients.slice(META.length));
  for (const [node, app] of [
    [5, 'broker-only'],
    [1, 'meta-only'],
  ] as const) {
    await running.get(node)?.end('SIGKILL');
    await feed.goesOn();
    await start(node, app);
    await feed.goesOn();
    await untilCopied(http);
  }
  await running.get(4)?.end('SIGKILL');
  await feed.goesOn();
  await feed.endsWhole();
  const stopped = await runCommand(['stop', '--data-path', join(directory, '5')], { app: 'broker-only' });
  expect(stopped).toMatchObject({ code: 0, stderr: '' });
}, 240_000);

/** Resolves when `status` reports every message as replicated to all brokers. */
async function untilCopied(http: string | undefined): Promise<void> {
  for (;;) {
    const response = await fetchAsAdmin(join(directory, '4'), `http://${http}/status`);
    const { messages } = (await response.json()) as { messages?: string };
    if (messages === '3 replicas on disk, on nodes 4, 5 and 6') return;
    await pause(systemClock, LOOK_MS);
  }
}

const PAGE = 'docs/reference/split-roles.md';
/** Private loopback addresses. On Linux, all of 127.0.0.0/8 is local. */
const LOOPBACK = `127.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 250}.`;
const addressOf = (node: number) => `${LOOPBACK}${node + 20}`;

const OWN_LIST = { own: { 'node1,node2,node3': META.map(addressOf).join() } };

const writeRules = (node: number, rules: readonly string[]) =>
  writeFile(join(directory, String(node), 'robust-server.toml'), `mqtt.acl.rules = ${JSON.stringify(rules)}\n`);

/** Returns a reader that runs the page's commands on a node. */
async function sitAt(node: number): Promise<Reader> {
  const place = join(directory, String(node));
  await mkdir(place);
  await writeRules(node, ['allow all #']);
  const programs = ['robust-server', 'meta-only', 'broker-only'].map((app) =>
    join(repositoryRoot, 'apps', app, 'dist/bin'),
  );
  const env = {
    PATH: [...programs, process.env['PATH']].join(':'),
    HOME: directory,
    ...PRECOMPILED.server,
    ROBUSTMQ_CONFIG: 'robust-server.toml',
    ROBUSTMQ_GRPC__SECRET: 'a-secret-of-this-migration-0123456789',
    ROBUSTMQ_GRPC__BIND: `${addressOf(node)}:1228`,
    ROBUSTMQ_HTTP__BIND: `${addressOf(node)}:8080`,
    ROBUSTMQ_MQTT__LISTENERS__TCP__BIND: `${addressOf(node)}:1883`,
    ROBUSTMQ_MQTT__LISTENERS__WS__BIND: 'off',
    ROBUSTMQ_MQTT__CLUSTER__DRAIN_DELAY: '0s',
    ROBUSTMQ_MQTT__CLUSTER__DRAIN: '1s',
  };
  return new Reader({ root: repositoryRoot, directory: place, env });
}

(process.platform === 'linux' ? it : it.skip)(
  'three identical nodes migrate to split roles and back, while clients publish',
  async () => {
    const readers = new Map(await Promise.all(NODES.map(async (node) => [node, await sitAt(node)] as const)));
    const at = (node: number) => readers.get(node) as Reader; // each node has one
    const start = async (node: number, app: string) => {
      const server: Typed = at(node).begin(PAGE, `${app} start`, OWN_LIST);
      running.set(node, server);
      await server.until(/"msg":"ready"/);
    };
    const stop = async (node: number, app: string) => {
      await at(node).type(PAGE, `${app} stop`);
      await running.get(node)?.end('SIGTERM');
    };
    const untilNothingIsLeftOn = async (nodes: readonly number[]) => {
      const isDrained = (said: string) =>
        nodes.every((node) => said.includes(`node ${node} is drained: nothing is left`));
      await until(async () => isDrained(await at(1).type(PAGE, 'robust-server journal nodes')), {
        intervalMs: LOOK_MS,
      });
    };

    await Promise.all(META.map((node) => start(node, 'robust-server')));
    const feed = await SteadyFeed.start([...BROKERS, ...META].map((node) => `${addressOf(node)}:1883`));
    for (const node of META) await at(1).type(PAGE, `robust-server journal drain ${node}`);
    await Promise.all(BROKERS.map((node) => start(node, 'broker-only')));
    await untilNothingIsLeftOn(META);
    for (const node of META) {
      await stop(node, 'robust-server');
      await start(node, 'meta-only');
      await feed.goesOn();
    }

    for (const node of NODES) await writeRules(node, ['deny subscribe revoked/#', 'allow all #']);
    expect(await at(4).run('broker-only reload --all').ended).toEqual({ code: 0 });
    expect(await (await fetch(`http://${addressOf(4)}:8080/health/ready`)).text()).not.toContain('differs');
    await expect(at(1).type(PAGE, 'robust-server journal serve 1')).rejects.toThrow('runs no journal');

    for (const node of META) {
      await stop(node, 'meta-only');
      await start(node, 'robust-server');
      await feed.goesOn();
    }
    for (const node of META) await at(1).type(PAGE, `robust-server journal serve ${node}`);
    for (const node of [1001, 1002, 1003])
      expect(await at(1).type(PAGE, `robust-server nodes delete ${node}`)).toContain(`node ${node} is decommissioned`);
    await feed.goesOn();
    await feed.endsWhole();

    const typed = [...readers.values()].flatMap((reader) => [...reader.typed]);
    const all = commandsIn(repositoryRoot, PAGE).map((command) => `${PAGE}: ${command}`);
    expect(new Set(typed)).toEqual(new Set(all));
  },
  600_000,
);
