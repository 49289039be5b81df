// How long clients wait after a machine has failed silently, and which pauses are harmless.

import { isFailure } from '@robustmq/mqtt-broker/client/internal';
import { at } from '@robustmq/stdx/at';
import type { ToldClient } from '../../brokers/told-client.js';
import { pauseMachine } from '../faults.js';
import { form, heal } from '../healing.js';
import { TAKEN_OVER } from './partitions.js';
import { type Scenario, WAIT_MS_MAX } from './stage.js';

const DAY_SECONDS = 86_400;
const HARMLESS_PAUSE_MS = 7_000;
const ELECTION_MS = 2_000;
const MESSAGES = 10;

const numbered = (name: string): string[] => Array.from({ length: MESSAGES }, (_, number) => `${name} ${number}`);

/** Pauses each node in turn, so that the metadata leader and the journal writer are among them. */
const harmlessPause =
  (clocks: 'running' | 'stopped'): Scenario =>
  async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster, traffic } = parts;
    await form(cluster);
    for (const node of cluster.nodes) {
      const other = at(cluster.othersThan(node), 0);
      const topic = `new/${node.name}`;
      const publisher = await traffic.connect(node, { clientId: topic, will: { topic, payload: 'will' } });
      if (publisher === undefined) throw new Error(`${node.name} does not accept the publisher`);
      const subscriber = await stage.connect(parts, other, `subscriber of ${topic}`, DAY_SECONDS);
      run.tell(node.name, `is paused, with ${clocks} clocks`);
      const correctClock = pauseMachine({ cluster, node, ms: HARMLESS_PAUSE_MS }, clocks);
      await subscriber.subscribe(topic, 1);
      const payloads = numbered(topic);
      await Promise.all(payloads.map((payload) => publisher.publish({ topic, payload, qos: 1 })));
      await run.pause(HARMLESS_PAUSE_MS);
      await run.expect(
        'all messages after the SUBACK arrive, and no will',
        () => `${subscriber.got}` === `${payloads}`,
      );
      await run.expect('no connection is closed', () => publisher.isOpen && subscriber.isOpen);
      correctClock();
      await heal(cluster);
    }
    const isEviction = (line: string) => TAKEN_OVER.test(line);
    await run.expect('nobody is evicted', () => !cluster.nodes.some(({ server }) => server?.lines.some(isEviction)));
  };

export const MACHINE_FAILURE: Readonly<Record<string, Scenario>> = {
  'power-cut-of-the-writer': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    await form(parts.cluster);
    const replicas = await parts.cluster.replicas();
    const [writer, ...others] = [at(replicas, 0), at(replicas, 1), at(replicas, 2)] as const;
    const subscribers: ToldClient[] = [];
    for (const node of others) {
      const subscriber = await stage.connect(parts, node, `subscriber on ${node.name}`, DAY_SECONDS);
      await subscriber.subscribe('readings', 1);
      subscribers.push(subscriber);
    }
    const publisher = await stage.connect(parts, others[0], 'publisher');
    await publisher.publish({ topic: 'readings', payload: 'before', qos: 1 });
    await run.pause(stage.prng.between(1_000, 3_000));

    run.tell(writer.name, 'loses power');
    writer.hold('power cut');
    const expectDelivery = async () => {
      await publisher.publish({ topic: 'readings', payload: 'after', qos: 1 });
      const isDelivered = () => subscribers.every(({ got }) => got.includes('after'));
      await run.expect('deliveries resume with the PUBACKs', isDelivered, 500);
    };
    const newcomer = async () => (await stage.connect(parts, others[1], 'newcomer')).subscribe('news', 0);
    const expectNewcomer = async () => {
      const reason = await run.within(3_000 + ELECTION_MS, newcomer());
      await run.expect('an unrelated CONNECT and a SUBSCRIBE at QoS 0 do not wait for the lease', () => reason === 0);
    };
    await Promise.all([expectDelivery(), expectNewcomer()]);
  },

  'short-pause': harmlessPause('running'),
  'short-pause-with-stopped-clocks': harmlessPause('stopped'),

  /** The resumed node believes that its lease is valid, and that the topic has no subscriber. */
  'long-pause-with-stopped-clocks': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster } = parts;
    await form(cluster);
    const node = stage.prng.pick(cluster.nodes);
    const publisher = await stage.connect(parts, node, 'publisher');
    run.tell(node.name, 'is paused, with stopped clocks');
    const correctClock = pauseMachine({ cluster, node, ms: 30_000 }, 'stopped');
    const subscriber = await stage.connect(parts, at(cluster.othersThan(node), 0), 'subscriber', DAY_SECONDS);
    await subscriber.subscribe('orders', 1);
    const acknowledged: string[] = [];
    for (const payload of numbered('order'))
      void publisher.publish({ topic: 'orders', payload, qos: 1 }).then((reason) => {
        if (!isFailure(reason)) acknowledged.push(payload);
      });
    await run.expect('the resumed node closes its connections', () => !publisher.isOpen, WAIT_MS_MAX);
    correctClock();
    await heal(cluster);
    const hasAll = () => acknowledged.every((payload) => subscriber.got.includes(payload));
    await run.expect('each message that is acknowledged after the SUBACK arrives', hasAll, 5_000);
  },

  'clean-publisher-leaves-a-paused-node': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster } = parts;
    await form(cluster);
    // The others must first replace a node that writes the shard, so each node is paused in turn.
    for (const [index, paused] of [...cluster.nodes, cluster.node(1)].entries()) {
      const ms = index < cluster.nodes.length ? HARMLESS_PAUSE_MS : 20_000;
      const other = at(cluster.othersThan(paused), 0);
      const topic = `valves/${index}`;
      const message = (payload: string) => ({ topic, payload, qos: 1 as const, retain: true });
      const subscriber = await stage.connect(parts, other, `subscriber of ${topic}`, DAY_SECONDS);
      await subscriber.subscribe(topic, 1);
      const old = await stage.connect(parts, paused, `publisher of ${topic}`);
      await old.publish(message('first'));
      run.tell(paused.name, `is paused for ${ms} ms`);
      pauseMachine({ cluster, node: paused, ms }, 'running');
      void old.publish(message('older'));
      await run.pause(500);
      old.leave();
      const newcomer = run.within(3_000 + ELECTION_MS, stage.connect(parts, other, `newcomer ${index}`));
      const moved = await stage.connect(parts, other, old.clientId);
      await run.expect(
        'the newer value is acknowledged',
        async () => (await moved.publish(message('newer'))) === 0,
        WAIT_MS_MAX,
      );
      await run.expect(
        'a new client does not wait for the paused node',
        async () => typeof (await newcomer) === 'object',
      );
      await run.until(() => paused.server?.isPaused === false, WAIT_MS_MAX);
      await heal(cluster);
      await run.pause(5_000);
      const reader = await stage.connect(parts, other, `reader of ${topic}`);
      await reader.subscribe(topic, 1);
      const isNewerLast = () => subscriber.got.at(-1) === 'newer' && `${reader.got}` === 'newer';
      await run.expect('the newer value arrives last, and stays retained', isNewerLast, 2_000);
    }
  },

  'qos-2-publisher-leaves-a-paused-node': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster } = parts;
    await form(cluster);
    const [paused, other] = [cluster.node(1), cluster.node(2)];
    const subscriber = await stage.connect(parts, cluster.node(3), 'subscriber', DAY_SECONDS);
    await subscriber.subscribe('orders', 2);
    for (const ms of [5_000, 20_000]) {
      const before = subscriber.got.length;
      const old = await stage.connect(parts, paused, `publisher ${ms}`, DAY_SECONDS);
      await old.subscribe('replies', 1);
      pauseMachine({ cluster, node: paused, ms }, 'running');
      const messages = numbered(`order ${ms}`).map((payload) => ({ topic: 'orders', payload, qos: 2 as const }));
      // The SUBSCRIBE had the first packet id.
      const unanswered = new Map(messages.map((message, index) => [index + 2, message]));
      for (const [packetId, message] of unanswered) void old.publish(message).then(() => unanswered.delete(packetId));
      await run.pause(500);
      old.leave();
      const moved = await stage.connect(parts, other, old.clientId, DAY_SECONDS);
      await Promise.all([...unanswered].map(([again, message]) => moved.publish({ ...message, again })));
      await run.until(() => paused.server?.isPaused === false, WAIT_MS_MAX);
      await heal(cluster);
      await run.pause(5_000);
      const expected = `${messages.map(({ payload }) => payload)}`;
      await run.expect('each message arrives once', () => `${subscriber.got.slice(before)}` === expected);
    }
  },
};
