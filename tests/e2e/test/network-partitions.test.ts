// Three active-active nodes under every kind of link failure, a brief pause of one node, and the death of two. No
// acknowledged message is lost, the order and exactly-once guarantees hold, and all nodes serve again afterwards. A
// client that moves to another node during a fault ends up with one connection.

import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { connectMeta } from '@robustmq/meta-raft/client';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { MqttClient } from 'mqtt';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, cleanups, connect, connectToAny, DASHBOARD } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { environmentOf, type Link, Links, outsideHostOf, type Ports } from '../src/links.js';
import { freePort, type LogLine } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import type { WireState } from '../src/tcp-proxy.js';

const NODES = [1, 2, 3];
const TAKEN_OVER = /a broker has stopped or is partitioned: its sessions are taken over/;
const GIVES_UP = /its peers have taken over from this broker, or may have/;
const SERVES_AGAIN = /this node serves clients again/;
/** A client that reconnects while it is still connected. */
const TRAVELLER = { ...DASHBOARD, clientId: 'traveller' };

let cluster: ServingTogether;
let links: Links;
const ports = new Map<number, Ports>();
let loads = 0;
/** Lines that were in the logs before the test. */
let past: ReadonlySet<LogLine>;

async function run(node: number): Promise<void> {
  const peers = NODES.map((peer) => [`meta.peers.${peer}`, `${outsideHostOf(peer)}:${ports.get(peer)?.metadata}`]);
  const own = { advertise_host: outsideHostOf(node), 'mqtt.cluster.bind': `127.0.0.1:${ports.get(node)?.brokers}` };
  await cluster.run(node, { ...Object.fromEntries(peers), ...own }, { env: environmentOf(node) });
}

beforeAll(async () => {
  cluster = await ServingTogether.prepare(NODES);
  for (const node of NODES)
    ports.set(node, { metadata: Number(cluster.grpcOf(node).split(':')[1]), brokers: await freePort() });
  links = await Links.open(ports);
  await Promise.all(NODES.map(run));
});

afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  await links[Symbol.asyncDispose]();
});

beforeEach(() => {
  past = new Set(NODES.flatMap((node) => cluster.serverOf(node).lines));
});

afterEach(async () => {
  links.set('open', () => true); // after a failed test
  await cleanUp();
});

/** Resolves when one of the nodes has logged a matching line since the test started. */
async function said(nodes: readonly number[], what: RegExp): Promise<void> {
  const isNews = (line: LogLine) => !past.has(line) && what.test(line.msg);
  await Promise.any(nodes.map((node) => cluster.serverOf(node).waitFor(isNews)));
}

/** Returns the brokers by age, according to the metadata, once all serve and reach each other. */
async function brokers(): Promise<readonly { readonly node: number; readonly epoch: number }[]> {
  const meta = connectMeta({ endpoints: [cluster.grpcOf(1)] });
  cleanups.push(() => meta.close());
  return await eventually(async () => {
    const { kvs } = await meta.range({ prefix: 'mqtt/brokers/' });
    const listed = kvs.map(({ key, value }) => ({ node: Number(key.split('/').at(-1)), ...JSON.parse(`${value}`) }));
    expect(listed.map(({ state, unheard }) => ({ state, unheard }))).toEqual(
      NODES.map(() => ({ state: 'serving', unheard: {} })),
    );
    return listed.map(({ node, epoch }) => ({ node, epoch })).sort((one, other) => one.epoch - other.epoch);
  });
}

/** All others connect to the first one. */
async function nodesByAge(): Promise<readonly [number, number, number]> {
  const [first = 0, second = 0, third = 0] = (await brokers()).map(({ node }) => node);
  return [first, second, third];
}

/** Starts a light load on all nodes, because they share one machine. */
async function startLoad(keepalive = 60): Promise<CheckedLoad> {
  const load = await CheckedLoad.start(cluster.addresses, ++loads, { ...LIGHT, keepalive });
  cleanups.push(async () => load[Symbol.asyncDispose]());
  await load.allGoOn();
  return load;
}

/** Returns the reconnect counts of the clients that first connected to these nodes. */
function reconnectsOf(load: CheckedLoad, nodes: readonly number[]): number {
  return Math.max(...nodes.flatMap((node) => load.reconnectsFrom(cluster.mqtt.get(node) ?? '')));
}

/** Connects the client again, trying this node first, and resolves when its old connection has closed. */
async function travel(older: MqttClient, node: number): Promise<MqttClient> {
  const isLeft = new Promise<void>((resolve) => older.once('close', () => resolve()));
  const others = cluster.addresses.filter((address) => address !== cluster.mqtt.get(node));
  const newer = await connectToAny([cluster.mqtt.get(node) ?? '', ...others], TRAVELLER);
  await isLeft;
  return newer;
}

async function endsWell(load: CheckedLoad): Promise<void> {
  await load.allGoOn();
  expect(await load.end()).toMatchObject({ faults: [] });
}

interface Cut {
  readonly load: CheckedLoad;
  readonly state: WireState;
  readonly isMeant: (link: Link) => boolean;
}

/**
 * Checks that the peers take over from a partitioned node and keep their clients, and that the node serves again after
 * healing.
 */
async function cutOff(node: number, others: readonly number[], { load, state, isMeant }: Cut): Promise<void> {
  links.set(state, isMeant);
  await Promise.all([said(others, TAKEN_OVER), said([node], GIVES_UP)]);
  await load.allGoOn();
  expect(reconnectsOf(load, others)).toBe(0);
  links.set('open', () => true);
  await said([node], SERVES_AGAIN);
  await endsWell(load);
}

it.each(['unanswered', 'unheard', 'silent', 'refused'] as const)(
  'links to one node are %s: its peers take over',
  async (state) => {
    const load = await startLoad();
    const [node, ...others] = await nodesByAge();
    const older = await connect(cluster.urlOf(node), TRAVELLER);
    const cut = cutOff(node, others, { load, state, isMeant: ({ to }) => to === node });
    const [newer] = await Promise.all([travel(older, others[0]), cut]);
    expect(newer.connected).toBe(true);
  },
);

it('two nodes cannot reach each other: the younger broker steps down, and the other clients stay connected', async () => {
  const load = await startLoad();
  const [first, second, third] = await nodesByAge();
  const older = await connect(cluster.urlOf(second), TRAVELLER);
  const isMeant = ({ from, to }: Link) => from !== first && to !== first;
  const cut = cutOff(third, [first, second], { load, state: 'silent', isMeant });
  const [newer] = await Promise.all([travel(older, third), cut]);
  expect(newer.connected).toBe(true);
});

it('a node reaches the other brokers but not the metadata: they take over from it', async () => {
  const load = await startLoad();
  const [first, second, third] = await nodesByAge();
  const isMeant = ({ from, to, port }: Link) => port === 'metadata' && (from === second || to === second);
  await cutOff(second, [first, third], { load, state: 'silent', isMeant });
});

it('slow links between all nodes: service continues', async () => {
  const load = await startLoad();
  const before = await brokers();
  const older = await connect(cluster.urlOf(1), TRAVELLER);
  links.set('slow', () => true);
  const newer = await travel(older, 2);
  await load.allGoOn();
  await load.allGoOn(); // enough time for several heartbeats to each broker
  links.set('open', () => true);
  await endsWell(load);
  expect(reconnectsOf(load, NODES)).toBe(0);
  expect(newer.connected).toBe(true);
  expect(await brokers()).toEqual(before);
});

it('a node pauses for 5 s: its clients reconnect at most once, and there is no failover', async () => {
  const load = await startLoad(3);
  const before = await brokers();
  const older = await connect(cluster.urlOf(3), TRAVELLER);
  cluster.serverOf(3).signal('SIGSTOP');
  const newer = travel(older, 1);
  await pause(systemClock, 5_000);
  cluster.serverOf(3).signal('SIGCONT');
  await endsWell(load);
  expect(reconnectsOf(load, NODES)).toBeLessThanOrEqual(1);
  expect((await newer).connected).toBe(true);
  expect(await brokers()).toEqual(before);
});

it('two nodes die: the third stops serving after 15 s, and resumes when one of them returns', async () => {
  const load = await startLoad();
  await Promise.all([1, 2].map((node) => cluster.end(node, 'SIGKILL')));
  links.set('refused', ({ to }) => to !== 3);
  const diedMs = systemClock.now();
  await said([3], GIVES_UP);
  expect(Math.abs(systemClock.now() - diedMs - 15_000)).toBeLessThan(5_000);
  links.set('open', ({ to }) => to === 1);
  await Promise.all([run(1), said([3], SERVES_AGAIN)]);
  await endsWell(load);
});
