// A broker is paused for longer than its lease, and resumes after a failover. It must not acknowledge any message that
// its successor does not have.

import { at } from '@robustmq/stdx/at';
import type { ToldClient } from '../../brokers/told-client.js';
import { times } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { form } from '../healing.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

const ACTIVE_STANDBY = { 'mqtt.cluster.brokers': 'one' };
const SESSION_SECONDS = 3_600;
const PAUSE_MS = 25_000;
const MESSAGES = 20;

async function expectNothingLost(stage: Stage, parts: Parts, paused: ClusterNode): Promise<void> {
  const { run } = stage;
  const subscribe = async (node: ClusterNode, clientId: string, filter: string) => {
    const client = await stage.connect(parts, node, clientId, SESSION_SECONDS);
    await client.subscribe(filter, 2);
    client.disconnect();
  };
  const acknowledged: string[] = [];
  const publish = (client: ToldClient, round: string) =>
    Array.from({ length: MESSAGES }, async (_, number) => {
      const payload = `${client.clientId} ${round} ${number}`;
      await client.publish({ topic: client.clientId, payload, qos: number % 2 === 0 ? 1 : 2 });
      acknowledged.push(payload);
    });
  await subscribe(paused, 'sensor', 'line/#');
  // The second topic has no subscriber, so its messages are not stored.
  const publishers = await Promise.all(['line/1', 'later/1'].map((topic) => stage.connect(parts, paused, topic)));
  await Promise.all(publishers.flatMap((client) => publish(client, 'before')));

  run.tell(paused.name, 'is paused');
  paused.server?.pause(PAUSE_MS);
  const next = await activeAmong(
    stage,
    parts.cluster.with('broker').filter((node) => node !== paused),
  );
  // Only the new broker knows this session. The old one would acknowledge its messages as having no subscribers.
  await subscribe(next, 'late', 'later/#');
  await run.expect('the failover precedes the end of the pause', () => paused.server?.isPaused === true);
  for (const client of publishers) publish(client, 'after');
  await Promise.all([
    stage.logs([paused], /another broker has taken over while this one was stalled/),
    stage.logs([paused], /this node is on standby, and serves clients again as soon as possible/),
    run.expect('the publishers are disconnected', () => publishers.every(({ isOpen }) => !isOpen), WAIT_MS_MAX),
  ]);
  await run.expect('the paused broker acknowledges nothing', () => acknowledged.length === 2 * MESSAGES);

  const [sensor, late] = await Promise.all(
    ['sensor', 'late'].map((id) => stage.connect(parts, next, id, SESSION_SECONDS)),
  );
  await run.pause(2_000);
  const stored = acknowledged.filter((payload) => payload.startsWith('line/'));
  await run.expect(
    'the sessions get what was acknowledged',
    () => `${sensor?.got.toSorted()}${late?.got}` === `${stored.toSorted()}`,
  );
}

async function activeAmong({ run }: Stage, nodes: readonly ClusterNode[]): Promise<ClusterNode> {
  let ready: boolean[] = [];
  const isActive = async () => {
    ready = await Promise.all(nodes.map((node) => node.isReady()));
    return ready.includes(true);
  };
  await run.expect('a broker is active', isActive, WAIT_MS_MAX);
  return at(nodes, ready.indexOf(true));
}

/** The second broker serves alone or together with others, once the first has lost its claim. */
const onSplitRoles =
  (successor: 'one' | 'many'): Scenario =>
  async (stage) => {
    const parts = stage.install({ nodes: [['meta', 'journal'], ...times(2, 'broker')], ids: 'explicit' });
    const [store, first, second] = [parts.cluster.node(1), parts.cluster.node(2), parts.cluster.node(3)];
    first.settings = ACTIVE_STANDBY;
    second.settings = successor === 'one' ? ACTIVE_STANDBY : {};
    for (const node of [store, first]) node.start();
    await activeAmong(stage, [first]);
    second.start();
    await stage.logs([second], /node 2 is the (only )?active broker/);
    await expectNothingLost(stage, parts, first);
    second.hold('SIGTERM');
    await stage.logs([first], /this node serves clients again/);
    await stage.connect(parts, first, 'later');
  };

export const PAUSED_BROKER: Readonly<Record<string, Scenario>> = {
  'paused-broker-with-standby': onSplitRoles('one'),
  'paused-broker-with-active-active-successor': onSplitRoles('many'),
  'paused-node-with-standby': async (stage) => {
    const parts = stage.install({ settings: ACTIVE_STANDBY });
    await form(parts.cluster);
    await expectNothingLost(stage, parts, await activeAmong(stage, parts.cluster.nodes));
  },
};
