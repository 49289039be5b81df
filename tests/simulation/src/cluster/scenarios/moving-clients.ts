// What the subscribers get from a client whose node cannot reach a peer, or hangs.

import { at } from '@robustmq/stdx/at';
import { isBrokerLink, times } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { cut, pauseMachine } from '../faults.js';
import { form, heal } from '../healing.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

const DAY_SECONDS = 86_400;
/** A peer counts as silent after two seconds. */
const SILENT_MS = 3_000;
/** The lease of a hung broker expires, and an election may come first. */
const EVICTED_MS = 15_000;

function separate({ cluster }: Parts, one: ClusterNode, other: ClusterNode): () => void {
  const ends = [one.machine.address, other.machine.address];
  cluster.run.tell('network', `the brokers of ${one.name} and ${other.name} cannot reach each other`);
  return cut(cluster, (from, to, route) => ends.includes(from) && ends.includes(to) && isBrokerLink(route));
}

async function cleanSubscriber(stage: Stage, parts: Parts, node: ClusterNode, topic: string) {
  const subscriber = await stage.connect(parts, node, `subscriber on ${node.name}`);
  await subscriber.subscribe(topic, 2);
  return subscriber;
}

export const MOVING_CLIENTS: Readonly<Record<string, Scenario>> = {
  'qos-2-publisher-moves-during-a-partition': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster } = parts;
    await form(cluster);
    const replicas = await cluster.replicas();
    const [writer, first, silent] = [at(replicas, 0), at(replicas, 1), at(replicas, 2)];
    const subscribers = await Promise.all(replicas.map((node) => cleanSubscriber(stage, parts, node, 'orders')));
    const old = await stage.connect(parts, first, 'publisher', DAY_SECONDS);
    await old.publish({ topic: 'other', payload: 'takes the first packet id', qos: 2 });
    const repair = separate(parts, first, silent);
    const messages = Array.from({ length: 10 }, (_, n) => ({
      topic: 'orders',
      payload: `order ${n}`,
      qos: 2 as const,
    }));
    for (const message of messages) void old.publish(message);
    await run.pause(SILENT_MS);
    old.leave();
    const moved = await stage.connect(parts, writer, old.clientId, DAY_SECONDS);
    const resent = Promise.all(messages.map((message, index) => moved.publish({ ...message, again: index + 2 })));
    await run.pause(1_000);
    repair();
    await resent;
    await heal(cluster);
    await run.pause(5_000);
    const expected = `${messages.map(({ payload }) => payload)}`;
    await run.expect('each message arrives once', () => subscribers.every(({ got }) => `${got}` === expected));
  },

  /** The will is due on a node that fails before it has reached its peer again. */
  'will-for-a-silent-node': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster, traffic } = parts;
    await form(cluster);
    const replicas = await cluster.replicas();
    const [writer, own, silent] = [at(replicas, 0), at(replicas, 1), at(replicas, 2)];
    const subscribers = await Promise.all([writer, silent].map((node) => cleanSubscriber(stage, parts, node, 'state')));
    const device = await traffic.connect(own, { clientId: 'device', will: { topic: 'state', payload: 'offline' } });
    if (device === undefined) throw new Error(`${own.name} does not accept the device`);
    const repair = separate(parts, own, silent);
    await run.pause(SILENT_MS);
    device.leave();
    await run.pause(SILENT_MS);
    const start = own.hold('power cut');
    const hasWill = () => subscribers.every(({ got }) => got.length > 0);
    await run.expect('each connected subscriber gets the will', hasWill, WAIT_MS_MAX);
    repair();
    start();
    await heal(cluster);
    await run.expect('the will arrives once', () => subscribers.every(({ got }) => `${got}` === 'offline'));
  },

  /** Storage needs both brokers, so the hung one cannot be fenced. */
  'clean-client-leaves-one-of-two-brokers': async (stage) => {
    const { run } = stage;
    const parts = stage.install({ nodes: times(3, 'meta') });
    const { cluster } = parts;
    const [hung, other] = [cluster.add(['journal', 'broker']), cluster.add(['journal', 'broker'])];
    await form(cluster, 0);
    const state = (payload: string) => ({ topic: 'valve', payload, qos: 1 as const, retain: true });
    const old = await stage.connect(parts, hung, 'controller');
    await old.publish(state('first'));
    pauseMachine({ cluster, node: hung, ms: 30_000 }, 'running');
    void old.publish(state('older'));
    await run.pause(500);
    old.leave();
    const moved = await run.within(EVICTED_MS, stage.connect(parts, other, old.clientId));
    if (moved === undefined) throw new Error('a clean client is not admitted after the eviction of its node');
    await moved.subscribe('commands', 1);
    await moved.publish({ topic: 'commands', payload: 'unstored', qos: 1 });
    await run.expect('unstored messages flow', () => hung.server?.isPaused === true && moved.got.length === 1, 1_000);
    const isStored = async () => (await moved.publish(state('newer'))) === 0;
    await run.expect('the newer value is acknowledged', isStored, WAIT_MS_MAX);
    await heal(cluster, 0);
    await run.pause(5_000);
    const reader = await cleanSubscriber(stage, parts, other, 'valve');
    await run.expect('the newer value stays retained', () => `${reader.got}` === 'newer', 2_000);
  },
};
