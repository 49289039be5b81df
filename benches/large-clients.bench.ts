// Measures what one client with very many subscriptions costs, and how long it delays another, at two sizes.

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync, type MqttClient } from 'mqtt';
import { ClusterNode } from './cluster-node.js';
import { freePort, poll, stop } from './processes.js';
import { connectPacket, openClient, publishAll } from './raw-clients.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

interface Setting {
  /** The node of the client under test. With one node, `other` is the same. */
  readonly node: ClusterNode;
  readonly other: ClusterNode;
  readonly count: number;
  connect(clientId: string, options?: ClientOptions): Promise<Client>;
}

interface ClientOptions {
  readonly clean?: boolean;
  readonly acknowledges?: boolean;
  readonly node?: ClusterNode;
}

interface Client {
  readonly mqtt: MqttClient;
  subscribe(filters: readonly string[], qos?: 0 | 1): Promise<void>;
  received(count: number): Promise<void>;
}

interface Case {
  /** The smaller size. */
  readonly count: number;
  readonly nodes?: number;
  readonly settings?: readonly string[];
  /** Returns the work to measure. */
  prepare(setting: Setting): Promise<() => Promise<unknown>>;
}

const FILTERS_PER_PACKET = 8_000;
const PINGREQ = Buffer.from([0xc0, 0]);
const STREAM = ['streams.plant.filter=plant/#'];
const ROWS = {
  cpu1: { title: 'CPU ms at N' },
  stall1: { title: 'Stall ms at N' },
  cpu10: { title: 'CPU ms at 10 N' },
  stall10: { title: 'Stall ms at 10 N' },
} as const;

const topicOf = (index: number) => `plant/line${index % 50}/tag${100_000 + index}/value`;
const listOf = (length: number, item: (index: number) => string) => Array.from({ length }, (_, index) => item(index));
const filtersOf = (count: number, prefix = '') => listOf(count, (index) => prefix + topicOf(index));
const publish = ({ ports }: ClusterNode, count: number, topics: number, retain = false) =>
  publishAll(ports.mqtt, { count, retain, topic: (index) => topicOf(index % topics) });
const setRules = (node: ClusterNode, name: string, rules: readonly string[]) =>
  node.command(['acls', 'add', name, ...rules, '--yes']);

/** Subscribes to N filters, and measures the delivery of 10,000 messages. */
const delivering =
  (prefix: string, qos: 0 | 1 = 1): Case['prepare'] =>
  async ({ other, count, connect }) => {
    const client = await connect('gateway');
    await client.subscribe(filtersOf(count, prefix));
    if (qos === 0) await client.subscribe(filtersOf(count, prefix), qos);
    return () => Promise.all([publish(other, 10_000, count), client.received(10_000)]);
  };

async function addSiteRules({ node, count }: Setting): Promise<string[]> {
  const rules = listOf(count, (index) => `allow all site${index}/#`);
  for (let from = 0; from < count; from += 1_000) await setRules(node, `sites${from}`, rules.slice(from, from + 1_000));
  return listOf(count / 10, (index) => `+/pump${index}/#`);
}

async function leaveBacklogs({ node, connect }: Setting, gateways: number, messages: number): Promise<void> {
  for (const clientId of listOf(gateways, (index) => `gateway${index}`)) {
    const client = await connect(clientId);
    await client.subscribe(filtersOf(5_000));
    await client.mqtt.endAsync();
  }
  await publish(node, messages, 5_000);
}

const CASES: Readonly<Record<string, Case>> = {
  'subscribe to N retained topics by name': {
    count: 4_000,
    async prepare({ node, count, connect }) {
      await publish(node, count, count, true);
      const client = await connect('gateway');
      return () => Promise.all([client.subscribe(filtersOf(count)), client.received(count)]);
    },
  },
  'drop N/10 of N filters singly, with N queued': {
    count: 2_000,
    async prepare({ node, count, connect }) {
      const client = await connect('gateway', { acknowledges: false });
      await client.subscribe(filtersOf(count));
      await publish(node, count, count);
      const dropped = filtersOf(count).slice(-count / 10);
      return async () => {
        for (const filter of dropped) client.mqtt.unsubscribe(filter);
      };
    },
  },
  '10,000 messages to N filters lowered to QoS 0, 3 nodes': { count: 2_000, nodes: 3, prepare: delivering('', 0) },
  'revoke one of N filters, with N/10 queued': {
    count: 5_000,
    async prepare({ node, count, connect }) {
      await setRules(node, 'gateways', ['allow all #']);
      const client = await connect('gateway', { clean: true, acknowledges: false });
      await client.subscribe([...filtersOf(count - 1), 'alarms/#']);
      await publishAll(node.ports.mqtt, { count: count / 10, topic: (index) => `alarms/${index}` });
      return () => setRules(node, 'gateways', ['deny subscribe alarms/#', 'allow all #']);
    },
  },
  'join N share groups in one packet, 3 nodes': {
    count: 800,
    nodes: 3,
    async prepare({ count, connect }) {
      const client = await connect('gateway');
      return () => client.subscribe(filtersOf(count, '$share/g/'));
    },
  },
  'leave N share groups in one packet, 3 nodes': {
    count: 800,
    nodes: 3,
    async prepare({ count, connect }) {
      const client = await connect('gateway');
      await client.subscribe(filtersOf(count, '$share/g/'));
      return () => client.mqtt.unsubscribeAsync(filtersOf(count, '$share/g/'));
    },
  },
  'take N exclusive filters in one packet, 3 nodes': {
    count: 800,
    nodes: 3,
    async prepare({ count, connect }) {
      const client = await connect('gateway');
      return () => client.subscribe(filtersOf(count, '$exclusive/'));
    },
  },
  '10,000 messages to N share groups, 3 nodes': { count: 800, nodes: 3, prepare: delivering('$share/g/') },
  '10,000 messages to N replays': { count: 300, settings: STREAM, prepare: delivering('$replay/latest/') },
  'N replays of 20,000 messages': {
    count: 300,
    settings: STREAM,
    async prepare({ node, count, connect }) {
      await publish(node, 20_000, count);
      const client = await connect('gateway', { clean: true });
      return () => Promise.all([client.subscribe(filtersOf(count, '$replay/earliest/')), client.received(20_000)]);
    },
  },
  'subscribe to N/10 filters `+/…` under N rules': {
    count: 1_000,
    async prepare(setting) {
      const [filters, client] = [await addSiteRules(setting), await setting.connect('gateway')];
      return () => client.subscribe(filters);
    },
  },
  'add a rule to those': {
    count: 1_000,
    async prepare(setting) {
      const [filters, client] = [await addSiteRules(setting), await setting.connect('gateway')];
      await client.subscribe(filters);
      return () => setRules(setting.node, 'other', ['allow all other/#']);
    },
  },
  'list N offline gateways with 5,000 filters and 150,000 queued': {
    count: 2,
    async prepare(setting) {
      await leaveBacklogs(setting, setting.count, 150_000);
      return () => setting.node.command(['clients', 'list']);
    },
  },
  '`why` for one of them with N queued': {
    count: 50_000,
    async prepare(setting) {
      await leaveBacklogs(setting, 1, setting.count);
      return () => setting.node.command(['why', 'gateway0', 'receive', topicOf(0)]);
    },
  },
  'move a session with N filters, 3 nodes': {
    count: 5_000,
    nodes: 3,
    async prepare({ other, count, connect }) {
      const client = await connect('gateway');
      await client.subscribe(filtersOf(count));
      await client.mqtt.endAsync();
      return () => connect('gateway', { node: other });
    },
  },
};

export async function run({ quick, rounds, scenarios }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, rounds);
  const cases = Object.entries(CASES).filter(([name]) => scenarios?.some((part) => name.includes(part)) ?? true);
  for (let round = 0; round < rounds; round++)
    for (const [name, one] of cases)
      for (const factor of quick ? ([1] as const) : ([1, 10] as const))
        await attempt(`${name}, ${factor} N`, async () => {
          const record = samples.recorder(`${name}; N = ${one.count.toLocaleString('en-US')}`, round);
          const { cpuMs, stallMs } = await runCase(one, factor * one.count);
          record(`cpu${factor}`, cpuMs);
          record(`stall${factor}`, stallMs);
        });
  return { markdown: samples.byContender('Case') };
}

async function runCase({ nodes: length = 1, settings = [], prepare }: Case, count: number) {
  const voters = await Promise.all(Array.from({ length }, freePort));
  const all = [...settings, ...(length > 1 ? ['mqtt.cluster.brokers=many'] : [])];
  const nodes = await Promise.all(voters.map(async (_, i) => (await ClusterNode.create(i + 1, voters, all)).start()));
  const [other, node] = [nodes[0], nodes.at(-1)];
  if (other === undefined || node === undefined) throw new RangeError('a case needs a node');
  const clients: Client[] = [];
  const connect: Setting['connect'] = async (clientId, options = {}) => {
    const client = await connectClient(options.node ?? node, clientId, options);
    clients.push(client);
    return client;
  };
  try {
    const work = await prepare({ node, other, count, connect });
    await untilIdle(nodes);
    return await measure(nodes, work);
  } finally {
    for (const { mqtt } of clients) mqtt.end(true);
    await Promise.all(nodes.map(({ process }) => stop(process)));
  }
}

async function connectClient({ ports }: ClusterNode, clientId: string, options: ClientOptions): Promise<Client> {
  const { clean = false, acknowledges = true } = options;
  const url = `mqtt://127.0.0.1:${ports.mqtt}`;
  const mqtt = await connectAsync(url, { clientId, clean, keepalive: 0, reconnectPeriod: 0, resubscribe: false });
  let messages = 0;
  mqtt.on('message', () => messages++);
  if (!acknowledges) mqtt.handleMessage = () => {};
  return {
    mqtt,
    async subscribe(filters, qos = 1) {
      for (let from = 0; from < filters.length; from += FILTERS_PER_PACKET)
        await mqtt.subscribeAsync(filters.slice(from, from + FILTERS_PER_PACKET), { qos });
    },
    received: (count) => poll('all messages', async () => messages >= count, 20, 100_000),
  };
}

/** The CPU time of a node's main thread, which serves the clients. */
const cpuMsOf = ({ process: { pid } }: ClusterNode): number =>
  Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8'), 10) / 1e6;

async function untilIdle(nodes: readonly ClusterNode[]): Promise<void> {
  await poll('idle nodes', async () => {
    const before = nodes.map(cpuMsOf);
    await sleep(300);
    return nodes.every((node, i) => cpuMsOf(node) - (before[i] ?? 0) < 30);
  });
}

/** A stall is the most CPU time that a node spends while another client's PINGREQ is unanswered. */
async function measure(nodes: readonly ClusterNode[], work: () => Promise<unknown>) {
  const opened = nodes.map(({ ports }) => openClient(ports.mqtt, [connectPacket(`bystander${ports.mqtt}`, 'clean')]));
  const bystanders = await Promise.all(opened);
  const before = nodes.map(cpuMsOf);
  let [stallMs, isDone] = [0, false];
  const pinging = nodes.map(async (node, i) => {
    while (!isDone) {
      const askedMs = cpuMsOf(node);
      await bystanders[i]?.request(PINGREQ);
      stallMs = Math.max(stallMs, cpuMsOf(node) - askedMs);
      await sleep(10);
    }
  });
  const working = work()
    .then(() => untilIdle(nodes))
    .finally(() => {
      isDone = true;
    });
  await Promise.all([working, ...pinging]);
  return { cpuMs: Math.max(...nodes.map((node, i) => cpuMsOf(node) - (before[i] ?? 0))), stallMs };
}
