// The procedures of the manual that change the roles of a node.
//
// Invariants:
//   - The fault tolerance is true whichever roles the nodes run.
//   - The settings of a former broker lock no client out.

import { at } from '@robustmq/stdx/at';
import type { Cluster } from './cluster.js';
import type { App, ClusterNode, Role } from './cluster-node.js';
import { configurationOf } from './configuration.js';
import { type End, NOTICED_MS, type Site } from './fault.js';
import { heal } from './healing.js';
import { decommission, expectAdvice, insist, restart, untilReady } from './operator.js';

const DRAINED_MS_MAX = 120_000;
const POLL_MS = 5_000;

const without = (roles: readonly Role[], role: Role): Role[] => roles.filter((one) => one !== role);

function switchTo(cluster: Cluster, node: ClusterNode, roles: readonly Role[], app: App = 'robust-server') {
  cluster.run.tell(node.name, `restarts as ${app}, with ${roles}`);
  Object.assign(node, { roles, app });
  return restart(cluster, node);
}

/** If the cluster says that it tolerates a failure, it must serve without this node. */
async function proveTolerance({ cluster, traffic }: Site, victim: ClusterNode): Promise<void> {
  const { run } = cluster;
  if ((await cluster.faultTolerance()).toleratedNodeFailures === 0) return;
  run.tell(victim.name, 'is killed');
  const start = victim.hold('SIGKILL');
  await run.pause(NOTICED_MS / 2);
  const what = `the cluster tolerated a failure, so it serves without ${victim.name}`;
  await run.expect(what, () => traffic.isServed(), NOTICED_MS / 2);
  start();
}

/** A journal node gains a broker, or loses a role without having been drained. */
export function changeRoles({ node, prng }: Site): End {
  const { roles } = node;
  node.roles = node.has('broker') ? without(roles, prng.pick<Role>(['broker', 'journal'])) : [...roles, 'broker'];
  node.restart('SIGTERM');
  return () => {
    node.roles = roles;
    node.restart('SIGTERM');
  };
}

/** The former broker may be stopped while the rules change. */
export async function dropBrokerRole({ cluster, traffic, node, prng }: Site): Promise<End> {
  const { roles } = node;
  if (!node.has('broker')) await switchTo(cluster, node, [...roles, 'broker']);
  await switchTo(cluster, node, without(roles, 'broker'));
  const start = prng.chance(0.5) ? node.hold('SIGTERM') : undefined;
  if (start) await node.server?.exited;
  await configurationOf(cluster).revokeTopic(traffic, prng);
  start?.();
  return () => switchTo(cluster, node, roles);
}

const withoutMeta = ({ roles }: ClusterNode): Role[] => (roles.length > 1 ? without(roles, 'meta') : ['broker']);

/** The operator forgets the vote, and later restores the role. */
export async function dropMetaRole(site: Site): Promise<End> {
  const { cluster, node, prng } = site;
  const { roles } = node;
  const other = prng.pick(cluster.voters.filter((voter) => voter !== node));
  await switchTo(cluster, node, withoutMeta(node));
  await cluster.run.pause(NOTICED_MS);
  await proveTolerance(site, other);
  await expectAdvice(cluster, other, `members remove ${node.id}`);
  return () => switchTo(cluster, node, roles);
}

/** Follows "Give up a vote" in docs/reference/split-roles.md. */
export async function moveVote({ cluster, node }: Site): Promise<End> {
  const successor = cluster.addSuccessor(node, ['meta']);
  const remedy = `members remove ${node.id}`;
  await untilReady(cluster, successor);
  const allVote = async () =>
    (await successor.list<{ role: string }>('members list')).every(({ role }) => role !== 'learner');
  await cluster.run.expect(`${successor.name} votes`, allVote, NOTICED_MS);
  await switchTo(cluster, node, withoutMeta(node));
  await expectAdvice(cluster, successor, remedy);
  return async () => {
    await insist(cluster, () => successor, `${remedy} --yes`);
    await heal(cluster);
    await restart(cluster, node);
  };
}

/** Follows docs/reference/split-roles.md. The end of the fault migrates back. */
export async function migrateToSplitRoles(site: Site): Promise<End> {
  const { cluster, traffic, prng } = site;
  const { run, voters } = cluster;
  const [first, journals] = [at(voters, 0), cluster.with('journal')];
  const rolesBefore = voters.map(({ roles }) => roles);
  for (const { id } of journals) await insist(cluster, () => first, `journal drain ${id} --allow-pending`);
  const brokers = [1, 2, 3].map(() => Object.assign(cluster.add(['journal', 'broker']), { app: 'broker-only' }));
  await Promise.all(brokers.map((broker) => untilReady(cluster, broker)));
  const isDrained = async () => {
    const { text } = await first.command('journal nodes --no-json', { isQuiet: true });
    return text.match(/nothing is left/g)?.length === journals.length;
  };
  if (!(await run.until(isDrained, DRAINED_MS_MAX, POLL_MS))) throw new Error('the journals are not drained');
  for (const voter of voters) await switchTo(cluster, voter, ['meta'], 'meta-only');
  await configurationOf(cluster).revokeTopic(traffic, prng);
  await first.command(`journal serve ${at(journals, 0).id}`); // too early: it must not end the brokers' failover
  await heal(cluster);
  await proveTolerance(site, prng.pick(brokers));
  return async () => {
    await heal(cluster);
    for (const [index, voter] of voters.entries()) await switchTo(cluster, voter, at(rolesBefore, index));
    for (const { id } of journals) await insist(cluster, () => first, `journal serve ${id}`);
    for (const broker of brokers) await decommission(cluster, broker);
  };
}
