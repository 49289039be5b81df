// Tests membership changes across several groups, with the real driver and a manual clock.

import { expect, it } from '@jest/globals';
import { GROUP_IDS, type GroupName } from '../src/driver/group-id.js';
import { type ClusterNode, DriverTestCluster } from '../src/testing/driver-test-cluster.js';

const GROUPS: readonly GroupName[] = ['metadata', 'mqtt'];

const leadsAll = (node: ClusterNode) => GROUPS.every((name) => node.groupOf(name).status().role === 'leader');

async function leaderOfAll(cluster: DriverTestCluster, among = cluster.nodes): Promise<ClusterNode> {
  await cluster.until('one node leads all groups', () => among.some(leadsAll));
  return among.find(leadsAll) as ClusterNode; // there is one
}

/** Returns the voters of each group, as the node sees them. */
const votersOf = (node: ClusterNode) => GROUPS.map((name) => `${node.groupOf(name).status().membership.voters}`);

/** Whether all the nodes have these voters in every group. */
const haveVoters = (among: readonly ClusterNode[], voters: string) => () =>
  among.every((node) => votersOf(node).every((known) => known === voters));

it('the only voter of a group is not removed before another node has the group', async () => {
  const cluster = await DriverTestCluster.start([1], GROUPS);
  const one = await leaderOfAll(cluster);
  const two = await cluster.add(2);
  cluster.wires.loses = ({ group, message }) => group === GROUP_IDS.mqtt && message.to === 2;
  for (const change of ['add-learner', 'add-voter'] as const)
    await cluster.settled(one.alignment.change([{ change, node: 2 }], 1_000));
  const leaveOne = (through: ClusterNode) => through.alignment.change([{ change: 'retire', node: 1 }], 1_000);
  await expect(cluster.settled(leaveOne(one))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await cluster.settled(one.group.transferLeadership(2));
  await expect(cluster.settled(leaveOne(two))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  expect(votersOf(one)).toEqual(['1,2', '1']);

  cluster.wires.loses = () => false;
  await leaderOfAll(cluster, [two]);
  await cluster.settled(leaveOne(two));
  await one.kill(); // it is no longer needed
  for (const name of GROUPS) await cluster.settled(two.groupOf(name).propose(Buffer.from('alone')));
  expect(votersOf(two)).toEqual(['2', '2']);
});

it('an interrupted removal is rolled back by the next leader', async () => {
  const cluster = await DriverTestCluster.start([1, 2, 3], GROUPS);
  const leader = await leaderOfAll(cluster);
  const [goes, stays] = cluster.nodes.filter((node) => node !== leader) as [ClusterNode, ClusterNode]; // of three
  // The second group removes the node, but the first group never receives the change.
  cluster.wires.loses = ({ group }) => group === GROUP_IDS.metadata;
  const removal = leader.alignment.change([{ change: 'retire', node: goes.id }], 1_000);
  removal.catch(() => {}); // its node dies
  await cluster.until('the second group lets it go', () => votersOf(stays)[1] === [leader.id, stays.id].sort().join());
  await leader.kill();
  cluster.wires.loses = () => false;
  await cluster.restart(leader.id);
  await cluster.until('all are members again', haveVoters(cluster.nodes, '1,2,3'));
  await leaderOfAll(cluster);
});

it('a removed node that leads a group transfers its leadership', async () => {
  const cluster = await DriverTestCluster.start([1, 2, 3], GROUPS);
  const leader = await leaderOfAll(cluster);
  const [stranger, stays] = cluster.nodes.filter((node) => node !== leader) as [ClusterNode, ClusterNode]; // of three
  // It cannot transfer the second group before it has forgotten the leader of the first.
  cluster.wires.loses = ({ message }) => message.type === 'timeout-now' && message.to !== stranger.id;
  await cluster.settled(leader.groupOf('mqtt').transferLeadership(stranger.id));
  // Bypass the alignment, as if the node had just been added back.
  const steps = [{ change: 'remove', node: stranger.id }] as const;
  await cluster.settled(leader.group.changeMembership({ kind: 'simple', steps }));
  await cluster.until('it hears of no leader', () => stranger.group.status().leader === undefined);
  expect(stranger.groupOf('mqtt').status().role).toBe('leader');
  cluster.wires.loses = () => false;
  const rest = [leader, stays].sort((a, b) => a.id - b.id);
  await cluster.until('the groups have the same members', haveVoters(rest, rest.map(({ id }) => id).join()));
  await leaderOfAll(cluster, rest);
});

it('no node is removed that the live nodes need for a quorum', async () => {
  const cluster = await DriverTestCluster.start([1, 2, 3]);
  const leader = await cluster.leader();
  const [dead, alive] = cluster.nodes.filter((node) => node !== leader) as [ClusterNode, ClusterNode]; // of three
  await dead.kill();
  await cluster.pass(2_000);
  const remove = ({ id }: ClusterNode) =>
    cluster.settled(leader.alignment.change([{ change: 'retire', node: id }], 1_000));
  await expect(remove(alive)).rejects.toMatchObject({ code: 'UNHEALTHY' });
  await remove(dead);
  await remove(alive);
  expect(leader.group.status().membership.voters).toEqual([leader.id]);
});

it('a removal that times out does not cancel a concurrent removal of the same node', async () => {
  const cluster = await DriverTestCluster.start([1, 2, 3], GROUPS);
  const leader = await leaderOfAll(cluster);
  const [dead, alive] = cluster.nodes.filter((node) => node !== leader) as [ClusterNode, ClusterNode]; // of three
  await dead.kill();
  const remove = (timeoutMs: number) => leader.alignment.change([{ change: 'retire', node: dead.id }], timeoutMs);
  cluster.wires.loses = ({ group }) => group === GROUP_IDS.mqtt;
  const [impatient, patient] = [remove(1), remove(5_000)];
  await expect(cluster.settled(impatient)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  cluster.wires.loses = () => false;
  await cluster.settled(patient);
  const rest = [leader.id, alive.id].sort().join();
  expect(votersOf(leader)).toEqual([rest, rest]);
});
