// Three identical nodes under each kind of link failure. A client that moves during one ends up with one connection.

import { at } from '@robustmq/stdx/at';
import { SLOWNESS_MS } from '../../brokers/sim-network.js';
import { isBrokerLink } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { ConnectedSubscribers } from '../connected-subscribers.js';
import { cut } from '../faults.js';
import { heal } from '../healing.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

export const TAKEN_OVER = /a broker has stopped or is partitioned: its sessions are taken over/;
const GIVES_UP = /its peers have taken over from this broker/;
const SERVES_AGAIN = /this node serves clients again/;
const SESSION_SECONDS = 3_600;

/** The peers take over from the node and keep their clients, and the node serves again after the repair. */
async function cutOff(stage: Stage, parts: Parts, node: ClusterNode, begin: () => () => unknown): Promise<void> {
  const { run } = stage;
  const others = parts.cluster.othersThan(node);
  const staying = await Promise.all(others.map((other) => stage.connect(parts, other, `client of ${other.name}`)));
  const older = await stage.connect(parts, node, 'traveller', SESSION_SECONDS);
  const connected = new ConnectedSubscribers(parts);
  await run.pause(3_000);
  const repair = begin();
  const [newer] = await Promise.all([
    stage.connect(parts, at(others, 0), 'traveller', SESSION_SECONDS),
    stage.logs(others, TAKEN_OVER),
    stage.logs([node], GIVES_UP),
  ]);
  await stage.serves(parts, others);
  repair();
  await stage.logs([node], SERVES_AGAIN);
  await heal(parts.cluster);
  connected.judge();
  await run.expect('the clients of the other nodes stay connected', () => staying.every(({ isOpen }) => isOpen));
  await run.expect('the client that has moved has one connection', () => newer.isOpen && !older.isOpen);
}

/** No broker is replaced, and no client is disconnected. */
async function outlast(stage: Stage, parts: Parts, fault: () => Promise<unknown>): Promise<void> {
  const { nodes } = parts.cluster;
  const staying = await Promise.all(nodes.map((node) => stage.connect(parts, node, `client of ${node.name}`)));
  const older = await stage.connect(parts, at(nodes, 2), 'traveller', SESSION_SECONDS);
  const [, newer] = await Promise.all([fault(), stage.connect(parts, at(nodes, 0), 'traveller', SESSION_SECONDS)]);
  await stage.serves(parts);
  await stage.run.expect('the client that has moved has one connection', () => newer.isOpen && !older.isOpen, 1_000);
  await stage.run.expect('all clients stay connected', () => staying.every(({ isOpen }) => isOpen));
  const lines = nodes.flatMap(({ server }) => server?.lines ?? []);
  await stage.run.expect('there is no failover', () => !lines.some((line) => TAKEN_OVER.test(line)));
}

export const PARTITIONS: Readonly<Record<string, Scenario>> = {
  'unreachable-node': async (stage) => {
    const parts = await stage.start();
    const { cluster } = parts;
    const { rejecting } = stage.run.runtime;
    // Only the connections to the node fail, in one direction or in both.
    const failures: Record<string, (address: number) => () => unknown> = {
      'its responses are lost': (address) =>
        cut(cluster, (from, _, route) => route?.to === address && from === address),
      'requests to it are lost': (address) => cut(cluster, (_, to, route) => route?.to === address && to === address),
      'both are lost': (address) => cut(cluster, (_from, _to, route) => route?.to === address),
      'its firewall rejects connections': (address) => {
        rejecting.add(address);
        return () => rejecting.delete(address);
      },
    };
    // A broker connects to the older ones, and the one that was cut off returns as the youngest.
    for (const node of [cluster.node(2), cluster.node(3)]) await makeYoungest(stage, parts, node);
    for (const [index, [name, begin]] of Object.entries(failures).entries()) {
      const oldest = cluster.node((index % 3) + 1);
      stage.run.tell(oldest.name, name);
      await cutOff(stage, parts, oldest, () => begin(oldest.machine.address));
    }
    await parts.traffic.finish();
  },

  'partial-partitions': async (stage) => {
    const parts = await stage.start();
    const { cluster } = parts;
    const [second, third] = [cluster.node(2), cluster.node(3)];
    await makeYoungest(stage, parts, third);
    const pair = [second.machine.address, third.machine.address];
    stage.run.tell(third.name, `cannot reach ${second.name}, and is younger`);
    await cutOff(stage, parts, third, () => cut(cluster, (from, to) => pair.includes(from) && pair.includes(to)));
    stage.run.tell(second.name, 'reaches the brokers, but not the metadata');
    await cutOff(stage, parts, second, () =>
      cut(cluster, (from, to, route) => !isBrokerLink(route) && [from, to].includes(second.machine.address)),
    );
    stage.run.tell(third.name, 'reaches the metadata, but not the brokers');
    await cutOff(stage, parts, third, () =>
      cut(cluster, (from, to, route) => isBrokerLink(route) && [from, to].includes(third.machine.address)),
    );
    await parts.traffic.finish();
  },

  'clean-subscription-in-a-partition': async (stage) => {
    const { run } = stage;
    const parts = await stage.start();
    const { cluster } = parts;
    const [silent, other] = [cluster.node(2), cluster.node(3)];
    const publisher = await stage.connect(parts, silent, 'shop');
    const bystander = await stage.connect(parts, other, 'bystander');
    await bystander.subscribe('known', 1);
    await bystander.subscribe('raised', 0);
    const filters = { new: 'new', raised: 'raised', known: 'known', shared: '$share/group/shared' };
    const readers = await Promise.all(
      Object.entries(filters).map(async ([topic, filter]) => {
        return { topic, filter, client: await stage.connect(parts, other, `reader of ${topic}`) };
      }),
    );
    run.tell(silent.name, `cannot reach the broker of ${other.name}, too briefly for an eviction`);
    const pair = [silent.machine.address, other.machine.address];
    const repair = cut(cluster, (from, to, route) => isBrokerLink(route) && pair.includes(from) && pair.includes(to));
    const repaired = run.pause(7_000).then(repair);
    await run.pause(3_000);
    const answersAtOnce = async (what: string, answer: Promise<unknown>) => {
      const isAnswered = (await run.within(500, answer)) !== undefined;
      await run.expect(`${what} does not wait for the silent node`, () => isAnswered, 1);
    };
    const read = async ({ topic, filter, client }: (typeof readers)[number]) => {
      const subscribed = client.subscribe(filter, 1);
      if (topic === 'known') await answersAtOnce('the SUBACK of a known filter', subscribed);
      await answersAtOnce('PINGRESP', client.ping());
      await answersAtOnce('a SUBACK at QoS 0', client.subscribe(`beside/${topic}`, 0));
      await run.expect(`${filter} is granted`, async () => (await subscribed) === 1, WAIT_MS_MAX);
      const payloads = Array.from({ length: 10 }, (_, number) => `${topic} ${number}`);
      await Promise.all(payloads.map((payload) => publisher.publish({ topic, payload, qos: 1 })));
      await repaired;
      await run.expect(`${filter} gets every message after its SUBACK`, () => `${client.got}` === `${payloads}`, 5_000);
    };
    await Promise.all(readers.map(read));
    await parts.traffic.finish();
  },

  'brief-faults': async (stage) => {
    const parts = await stage.start();
    const { network } = stage.run.runtime;
    await outlast(stage, parts, async () => {
      network.slownessMs = 100;
      await stage.run.pause(10_000);
      network.slownessMs = SLOWNESS_MS;
    });
    await outlast(stage, parts, () => parts.nemesis.inject('pause', parts.cluster.node(3), 5_000));
    await parts.traffic.finish();
  },

  'two-nodes-die': async (stage) => {
    const parts = await stage.start();
    const { cluster, traffic } = parts;
    const { run } = stage;
    const [startFirst] = [cluster.node(1).hold('SIGKILL'), cluster.node(2).hold('SIGKILL')];
    const diedMs = run.nowMs;
    await stage.logs([cluster.node(3)], GIVES_UP);
    await run.expect('the third stops serving after about 15 s', () => Math.abs(run.nowMs - diedMs - 15_000) < 5_000);
    startFirst();
    await stage.logs([cluster.node(3)], SERVES_AGAIN);
    await traffic.finish();
  },
};

export async function makeYoungest(stage: Stage, { cluster }: Parts, node: ClusterNode): Promise<void> {
  const { server } = node;
  node.restart('SIGTERM');
  await stage.run.expect(`${node.name} restarts`, () => node.server !== server, WAIT_MS_MAX);
  await heal(cluster);
}
