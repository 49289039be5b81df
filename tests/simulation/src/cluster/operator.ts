// The procedures of the manual that take several steps, and the mistakes that an operator makes in them.

import { at } from '@robustmq/stdx/at';
import type { Cluster } from './cluster.js';
import { type ClusterNode, type CommandOptions, DATA_PATH } from './cluster-node.js';
import { type End, NOTICED_MS, type Site } from './fault.js';
import type { Inode } from './runtime/file-system.js';
import type { Traffic } from './traffic.js';

/** Peers remember that a node was further within this time (docs/reference/recovery.md, "Undetectable data loss"). */
const DETECTABLE_MS = 15_000;
const START_MS_MAX = 60_000;
/** Enough for two hung disks in a row, and for the 30 s until the second takes part in writing again. */
const ATTEMPTS_MAX = 16;
const RETRY_MS = 10_000;
export const BACKUP_PATH = '/backup';

const images = new WeakMap<ClusterNode, Inode>();

export function takeImage({ node }: Pick<Site, 'node'>): Promise<void> {
  const { disk } = node.machine;
  const data = disk.find(DATA_PATH);
  if (data) images.set(node, disk.copyOf(data));
  return Promise.resolve();
}

export async function takeDetectableImage(site: Site): Promise<void> {
  await takeImage(site);
  await site.cluster.run.pause(DETECTABLE_MS);
}

/** The service has run for a moment while the machine was being prepared. */
export async function takeEarlyImage({ cluster, node }: Pick<Site, 'cluster' | 'node'>): Promise<void> {
  node.start();
  await cluster.run.pause(1_000);
  await node.server?.signal('SIGTERM');
  await takeImage({ node });
}

export function imageOf(node: ClusterNode): Inode | undefined {
  const image = images.get(node);
  return image && node.machine.disk.copyOf(image);
}

/** The clone stays if the cluster has made it a node of its own. */
export function startClone({ cluster, node }: Site): End {
  const clone = Object.assign(cluster.add(node.roles), { mayBeRefused: true });
  if (cluster.layout.ids === 'explicit') clone.settings = { node_id: node.id ?? 0 };
  cluster.run.tell(clone.name, `starts from an image of ${node.name}`);
  clone.machine.disk.put(DATA_PATH, imageOf(node));
  clone.start();
  return async () => {
    const isMember = () => clone.isRunning && clone.id !== undefined && clone.id !== node.id;
    if (!(await cluster.run.until(isMember, 5_000))) cluster.remove(clone);
  };
}

/** Repeats a command that is refused while another fault lasts. */
export async function insist(
  cluster: Cluster,
  on: () => ClusterNode,
  line: string,
  options?: CommandOptions,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const { exit, text } = await on().command(line, options);
    if (exit === 0) return;
    if (attempt === ATTEMPTS_MAX) throw new Error(`\`${line}\` keeps failing: ${text}`);
    await cluster.run.pause(RETRY_MS);
  }
}

/** Starts the node unless it runs. */
export function untilReady({ run }: Cluster, node: ClusterNode): Promise<void> {
  node.start();
  return run.expect(`${node.name} is ready`, () => node.isReady(), 2 * START_MS_MAX);
}

export async function restart(cluster: Cluster, node: ClusterNode): Promise<void> {
  const start = node.hold('SIGTERM');
  await node.server?.exited;
  start();
  await untilReady(cluster, node);
}

export async function decommission(cluster: Cluster, node: ClusterNode): Promise<void> {
  node.mayBeRefused = true;
  const stays = () => cluster.othersThan(node).find(({ isRunning }) => isRunning) ?? cluster.node(1);
  await insist(cluster, stays, `nodes delete ${node.id} --yes`);
  cluster.remove(node);
}

export async function expectAdvice({ run }: Cluster, node: ClusterNode, advice: string): Promise<void> {
  const isNamed = async () => (await node.command('status --no-json', { isQuiet: true })).text.includes(advice);
  if (!(await run.until(isNamed, NOTICED_MS, RETRY_MS)))
    throw new Error(`\`status\` on ${node.name} does not name ${advice}`);
}

export function stopWhenSafe({ node, expectService }: Site): End {
  const { server } = node;
  const start = node.hold('by itself');
  const stopped = node.command('stop --when-safe');
  void server?.exited.then((exit) => exit === 0 && expectService('`stop --when-safe` has stopped a node'));
  return () => stopped.then(start);
}

/** As an autoscaler does, which later stops it again. */
export function addBroker(cluster: Cluster, { hasFile }: { readonly hasFile: boolean }): End {
  const broker = Object.assign(cluster.add(['broker']), { hasFile, mayBeRefused: !hasFile });
  broker.start();
  return async () => {
    // A broker that has crashed or is cut off cannot leave the cluster.
    const { id, isRunning } = broker;
    broker.hold('SIGTERM');
    const exit = isRunning ? await broker.server?.exited : undefined;
    cluster.remove(broker);
    if ((typeof exit !== 'number' || cluster.activeFaults > 1) && id !== undefined) cluster.abandoned.add(id);
  };
}

/** Adds a journal node, and then removes the node, or the new one again if the node is a voter. */
export function replaceJournalNode({ cluster, node }: Site): End {
  const added = cluster.add(['journal']);
  const removed = node.has('meta') ? added : node;
  added.start();
  return async () => {
    await cluster.run.expect(`${added.name} joins`, () => added.isReady(), 2 * START_MS_MAX);
    await decommission(cluster, removed);
  };
}

/** Slow lookups may only delay a start. */
export const startWithSlowLookups =
  (slowDown: (site: Site) => End) =>
  (site: Site): End => {
    const { cluster, node } = site;
    const end = slowDown(site);
    node.restart('SIGTERM');
    return async () => {
      await cluster.run.until(() => cluster.activeFaults <= 1, START_MS_MAX);
      await cluster.run.expect(`${node.name} starts with slow lookups`, () => node.isReady(), 2 * START_MS_MAX);
      end?.();
    };
  };

/** Two machines reboot, and the node gets the former address of the other. The name records follow later. */
export function swapAddresses({ cluster, node, prng }: Site): End {
  const other = prng.pick(cluster.voters.filter((voter) => voter !== node));
  const [startNode, startOther] = [node.hold('power cut'), other.hold('power cut')];
  cluster.run.tell(node.name, `gets the address of ${other.name}`);
  [node.machine.address, other.machine.address] = [other.machine.address, cluster.newAddress()];
  node.mayBeRefused = true;
  startNode();
  return () => {
    for (const { name, machine } of [node, other]) cluster.run.runtime.names.set(name, machine.address);
    startOther();
  };
}

/** The replacement of a voter is given a list with only its own name, which the operator then corrects. */
export function startEmptyWithOwnName({ node }: Site): End {
  const { settings } = node;
  const start = node.hold('power cut');
  node.machine.disk.put(DATA_PATH, undefined);
  node.settings = { join: node.name };
  start();
  return () => {
    node.settings = settings;
    node.restart('SIGTERM');
  };
}

/** All machines get new addresses and names, and a list with these. */
export async function moveCluster({ cluster, prng }: Site): Promise<End> {
  const { nodes, run } = cluster;
  const holds = nodes.map((node) => node.hold('power cut'));
  for (const node of nodes) {
    run.runtime.names.delete(node.name);
    node.settings = {};
    node.machine.address = cluster.newAddress();
    node.name = `${node.machine.name}.site${node.machine.address}`;
    run.runtime.names.set(node.name, node.machine.address);
  }
  return () => Promise.all(holds.map((start) => run.pause(prng.pick([0, 3_000])).then(start)));
}

/** The newest messages are only on the two disks. If these nodes are voters, the operator recovers on the third. */
export async function loseTwoDisks({ cluster, traffic, node, prng }: Site): Promise<End> {
  const { run } = cluster;
  const lost = cluster
    .with('journal')
    .filter((other) => other !== node)
    .slice(0, 2);
  const ids = lost.map(({ id }) => id);
  const startSurvivor = node.hold('power cut');
  await run.pause(prng.pick([0, 20_000, 20_000]));
  run.tell(lost.map(({ name }) => name).join(), 'lose their disks');
  traffic.mayLoseData = true;
  const starts = lost.map((one) => one.hold('power cut'));
  for (const { machine } of lost) machine.disk.put(DATA_PATH, undefined);
  startSurvivor();
  return async () => {
    if (node.has('meta')) await insist(cluster, () => node, `recover --lost ${ids} --yes`);
    for (const start of starts) start();
  };
}

/** Repeats the backup until one succeeds. */
export async function backUp(
  cluster: Cluster,
  { timeline }: Traffic,
  node: ClusterNode,
  options?: CommandOptions,
): Promise<void> {
  const on = () => {
    timeline.beganMs = cluster.run.nowMs;
    return node;
  };
  await insist(cluster, on, `backups add --to ${BACKUP_PATH}`, options);
  timeline.endedMs = cluster.run.nowMs;
}

/** Lets the clients return to a restored cluster. */
export function resumeAfterRestore({ run }: Cluster, { clients, offline, timeline }: Traffic): void {
  timeline.restoredMs = run.nowMs;
  for (const client of clients.filter(({ plan }) => !offline.has(plan.clientId))) {
    client.forgetUnreleased(); // the backup cannot know the handshakes that began after it
    client.resume();
  }
}

/**
 * The machines that run only the metadata are lost, or else the node. The operator restores a backup while the others
 * run, and empties them only if the command refuses.
 */
export async function restoreBesideRunningNodes({ cluster, traffic, node }: Site): Promise<End> {
  const { run, voters } = cluster;
  await backUp(cluster, traffic, node);
  await run.pause(5_000);
  for (const client of traffic.clients) client.suspend();
  const starts = new Map<ClusterNode, () => void>();
  const lose = (nodes: readonly ClusterNode[]) => {
    run.tell(nodes.map(({ name }) => name).join(), 'are emptied');
    for (const one of nodes) {
      starts.set(one, one.hold('power cut'));
      one.machine.disk.put(DATA_PATH, undefined);
    }
  };
  lose(node.has('journal') ? [node] : voters);
  for (const one of cluster.nodes) one.mayBeRefused = !starts.has(one);
  const restore = `restore --from ${BACKUP_PATH} --take-over`;
  if ((await node.command(restore)).exit !== 0) {
    lose(cluster.othersThan(...starts.keys()));
    await insist(cluster, () => node, restore);
  }
  for (const start of starts.values()) start();
  return async () => {
    await run.until(() => at(voters, 0).isReady(), START_MS_MAX);
    await run.until(() => cluster.nodes.every((one) => !one.mayBeRefused || !one.isRunning), START_MS_MAX / 2);
    resumeAfterRestore(cluster, traffic);
  };
}
