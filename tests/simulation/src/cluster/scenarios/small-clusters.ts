// Clusters with one voter, or with two nodes that store the messages. None may acknowledge on one disk of several, so
// the loss of one disk is no excuse for a missing message.

import { isFailure } from '@robustmq/mqtt-broker/client/internal';
import { times } from '../cluster.js';
import { type ClusterNode, DATA_PATH } from '../cluster-node.js';
import { NOTICED_MS } from '../fault.js';
import { form, heal } from '../healing.js';
import { decommission, expectAdvice, insist, untilReady } from '../operator.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

const addBroker = ({ cluster }: Parts): ClusterNode =>
  Object.assign(cluster.add(['journal', 'broker']), { app: 'broker-only' });

/** Returns the two brokers in random order. */
async function formTwoBrokers(
  stage: Stage,
  voters: number,
  ids: 'join' | 'explicit' = stage.prng.pick(['join', 'explicit']),
): Promise<[Parts, ClusterNode, ClusterNode]> {
  const parts = stage.install({ nodes: times(voters, 'meta'), ids });
  const [one, other] = [addBroker(parts), addBroker(parts)];
  if (voters === 1) parts.cluster.node(1).settings = { 'meta.bootstrap': true };
  await form(parts.cluster, 0);
  await expectAdvice(parts.cluster, one, 'publishing pauses while one is down');
  return stage.prng.pick([true, false]) ? [parts, one, other] : [parts, other, one];
}

/** `leave` takes the other node away. The client is connected before that, because a new session needs the journal. */
async function expectPause(stage: Stage, parts: Parts, survivor: ClusterNode, leave: () => Promise<unknown>) {
  const client = await stage.connect(parts, survivor, 'early publisher');
  await leave();
  await stage.run.pause(NOTICED_MS);
  const published = client.publish({ topic: 'probe', payload: 'on one disk', qos: 1 }).catch(() => undefined);
  const reason = await stage.run.within(NOTICED_MS, published);
  if (reason !== undefined && !isFailure(reason)) stage.run.violate(`${survivor.name} acknowledges alone`);
  client.leave();
}

/** One broker is away, and the other then loses its disk. */
const loseSurvivor =
  (how: 'SIGKILL' | 'SIGTERM'): Scenario =>
  async (stage) => {
    const [parts, away, survivor] = await formTwoBrokers(stage, 3);
    const { cluster, traffic } = parts;
    await traffic.start();
    let start = () => {};
    await expectPause(stage, parts, survivor, async () => {
      start = away.hold(how);
    });
    survivor.hold('power cut');
    start();
    await stage.run.pause(NOTICED_MS);
    await decommission(cluster, survivor);
    await stage.serves(parts);
    await traffic.finish();
  };

/** The survivor continues once the operator has deleted the other broker, whether that is lost or running. */
const deleteBroker =
  (voters: number, state: 'lost' | 'running' | 'unused'): Scenario =>
  async (stage) => {
    const [parts, leaving, survivor] = await formTwoBrokers(stage, voters);
    const { cluster, traffic } = parts;
    if (state !== 'unused') await traffic.start();
    if (state === 'lost') await expectPause(stage, parts, survivor, async () => leaving.hold('power cut'));
    await decommission(cluster, leaving);
    if (state === 'unused') await traffic.start();
    await stage.serves(parts);
    await traffic.finish();
  };

/** A broker starts again with an empty disk. With one voter, the factor is 2. */
const replaceBroker =
  (voters: number): Scenario =>
  async (stage) => {
    const [parts, lost] = await formTwoBrokers(stage, voters, 'join');
    const { cluster, traffic } = parts;
    await traffic.start();
    const start = lost.hold('power cut');
    lost.machine.disk.put(DATA_PATH, undefined);
    start();
    await untilReady(cluster, lost);
    await stage.serves(parts);
    await traffic.finish();
  };

/** A new broker takes the place of a lost one without a command. With one voter, the factor is 2. */
const addThirdBroker =
  (voters: number): Scenario =>
  async (stage) => {
    const [parts, one, other] = await formTwoBrokers(stage, voters, 'join');
    const { cluster, traffic } = parts;
    await traffic.start();
    // A writer that survives only starts a new segment, so the lost broker must be one.
    const [shard] = await one.list<{ writerNodeId?: number }>('journal shards');
    const [lost, survivor] = shard?.writerNodeId === one.id ? [one, other] : [other, one];
    await expectPause(stage, parts, survivor, async () => lost.hold('power cut'));
    const third = addBroker(parts);
    await untilReady(cluster, third);
    await stage.serves(parts, [survivor, third]);
    await traffic.finish();
  };

/** One of two storing voters dies and loses its vote. Its disk still counts, until the operator deletes the node. */
const removeVoteOfLostNode: Scenario = async (stage) => {
  const parts = stage.install({ nodes: [['meta'], ...times(2, 'meta', 'journal', 'broker')], ids: 'explicit' });
  const { cluster, traffic } = parts;
  const [survivor, lost] = [cluster.node(2), cluster.node(3)];
  await form(cluster, 0);
  await traffic.start();
  await expectPause(stage, parts, survivor, async () => {
    lost.hold('power cut');
    await stage.run.pause(NOTICED_MS);
    await insist(cluster, () => survivor, `members remove ${lost.id} --yes`);
  });
  await decommission(cluster, lost);
  await stage.serves(parts);
  await traffic.finish();
};

export const SMALL_CLUSTERS: Readonly<Record<string, Scenario>> = {
  'one-of-two-brokers-is-killed': loseSurvivor('SIGKILL'),
  'one-of-two-brokers-is-stopped': loseSurvivor('SIGTERM'),
  'lost-one-of-two-brokers-is-deleted': deleteBroker(3, 'lost'),
  'running-one-of-two-brokers-is-deleted': deleteBroker(3, 'running'),
  'unused-one-of-two-brokers-is-deleted': deleteBroker(1, 'unused'),
  'lost-broker-of-one-voter-is-deleted': deleteBroker(1, 'lost'),
  'one-of-two-brokers-is-replaced': replaceBroker(3),
  'broker-of-one-voter-is-replaced': replaceBroker(1),
  'third-broker-replaces-a-lost-one': addThirdBroker(1),
  'lost-one-of-two-brokers-loses-its-vote': removeVoteOfLostNode,

  /** The first acknowledged message of a new cluster is on both disks. */
  'two-voters-start-with-two-copies': async (stage) => {
    const ids = stage.prng.pick(['join', 'explicit'] as const);
    const { cluster } = stage.install({ nodes: times(2, 'meta', 'journal', 'broker'), ids });
    await form(cluster, 0);
    const lines = cluster.nodes.flatMap(({ server }) => server?.lines ?? []);
    if (lines.some((line) => line.includes('the replication factor rises')))
      stage.run.violate('it began with one copy');
    const shards = await cluster.node(1).list<{ replicaNodeIds: number[] }>('journal shards');
    if (shards.some(({ replicaNodeIds }) => replicaNodeIds.length < 2)) stage.run.violate('a shard has one copy');
  },

  /** The first broker stores messages alone. After two more have joined, it is not needed for them. */
  'one-broker-grows-to-three': async (stage) => {
    const parts = stage.install({ nodes: times(1, 'meta') });
    const { cluster, traffic } = parts;
    cluster.node(1).settings = { 'meta.bootstrap': true };
    const first = addBroker(parts);
    await form(cluster, 0);
    await traffic.start();
    for (const factor of [2, 3]) {
      await untilReady(cluster, cluster.add(['journal', 'broker']));
      const isCopied = async () => {
        const { text } = await first.command('journal replication --no-json', { isQuiet: true });
        return text.includes(`replication factor ${factor}; all replicas are in place`);
      };
      await stage.run.expect(`all messages have ${factor} replicas`, isCopied, WAIT_MS_MAX);
    }
    first.hold('power cut');
    await stage.serves(parts, cluster.with('broker').slice(1));
    await traffic.finish();
  },

  'one-of-two-brokers-is-restarted': async (stage) => {
    const [parts, stopped, survivor] = await formTwoBrokers(stage, 3);
    const { cluster, traffic } = parts;
    await traffic.start();
    const start = stopped.hold('by itself');
    await expectPause(stage, parts, survivor, async () => {
      const { exit, text } = await stopped.command('stop --when-safe');
      if (exit !== 0 || !text.includes('publishing pauses')) stage.run.violate(`no stop with a warning: ${text}`);
    });
    start();
    await heal(cluster, 0);
    await stage.serves(parts);
    await traffic.finish();
  },
};
