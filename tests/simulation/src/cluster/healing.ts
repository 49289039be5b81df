// What must hold when no fault is in progress.
//
// Invariants:
//   - The cluster regains its fault tolerance without an operator, or names a remedy that works.
//   - The nodes that serve belong to one cluster, have distinct ids, and are in `nodes list`.

import type { Cluster } from './cluster.js';
import { type ClusterNode, DATA_PATH, lastWords, messageOf } from './cluster-node.js';

/** How long the operator waits for the cluster before following its advice. */
const PATIENCE_MS = 60_000;
/** The default of mqtt.cluster.forget_after. */
const FORGET_AFTER_MS = 120_000;
const REMEDIES_MAX = 6;
const POLL_MS = 2_000;
const RECENT_LINES = 30;

/** The commands that an operator copies from a message. */
const COMMANDS = [/nodes delete \d+ --force/, /recover --lost \d+(,\d+)*/, /journal set-replication-factor \d+/];
/** A refused server names this remedy. */
const EMPTY_DIRECTORY = /\bmove\b.*\baside\b|\b(empty|new) (data )?directory/i;

/** Returns why the cluster is not healthy, if it is not. */
async function problemOf(cluster: Cluster, tolerated: number): Promise<string | undefined> {
  for (const node of cluster.nodes) {
    const health = await node.health();
    const isStandby = cluster.shared['mqtt.cluster.brokers'] === 'one' && health?.status === 'standing by';
    if (health?.status !== 'ready' && !isStandby) return `${node.name} is not ready: ${lastWords(node.server)}`;
    const { degraded, detail } = health?.checks['cluster'] ?? {};
    if (degraded) return `${node.name} reports: ${detail}`;
  }
  const { toleratedNodeFailures, message } = await cluster.faultTolerance();
  return toleratedNodeFailures < tolerated ? message : undefined;
}

/** Resolves with what is still wrong after the wait. */
async function untilHealthy(cluster: Cluster, tolerated: number, withinMs = PATIENCE_MS): Promise<string | undefined> {
  let problem: string | undefined;
  const isHealthy = async () => {
    replaceRefusedDirectories(cluster);
    problem = await problemOf(cluster, tolerated);
    return problem === undefined;
  };
  await cluster.run.until(isHealthy, withinMs, POLL_MS);
  if (problem === undefined) for (const node of cluster.nodes) node.idWhenHealthy = node.id;
  return problem;
}

export async function form(cluster: Cluster, tolerated = 1): Promise<void> {
  for (const node of cluster.nodes) node.start();
  const problem = await untilHealthy(cluster, tolerated);
  if (problem !== undefined) throw new Error(`the cluster has not formed: ${problem}`);
}

/** An operator who knows that data is lost does not wait before following the advice. */
export async function heal(cluster: Cluster, tolerated = 1, { isUrgent = false } = {}): Promise<void> {
  const tried = new Set<string>();
  for (let isHurried = isUrgent; ; ) {
    const problem = await untilHealthy(cluster, tolerated, isHurried ? POLL_MS : PATIENCE_MS);
    if (problem === undefined) break;
    if (tried.size < REMEDIES_MAX && (await followAdvice(cluster, tried))) continue;
    if (isHurried) {
      isHurried = false;
      continue;
    }
    const mustForget = cluster.nodes.some(isReplacedBroker);
    const remaining = mustForget ? await untilHealthy(cluster, tolerated, FORGET_AFTER_MS) : problem;
    if (remaining === undefined) break;
    throw new Error(`the cluster does not heal, and names no remedy that works: ${remaining}`);
  }
  await checkMembers(cluster);
  for (const node of cluster.nodes) node.mayBeRefused = false;
  cluster.run.tell('cluster', 'is healthy');
}

/** A broker that stores nothing has no successor, so its old id is unreachable until the cluster forgets it. */
const isReplacedBroker = ({ roles, id, idWhenHealthy = id }: ClusterNode): boolean =>
  roles.join() === 'broker' && id !== idWhenHealthy;

function replaceRefusedDirectories({ nodes, run }: Cluster): void {
  const refused = nodes.filter(
    (node) => node.mayBeRefused && !node.isRunning && EMPTY_DIRECTORY.test(lastWords(node.server)),
  );
  for (const node of refused) {
    run.tell(node.name, 'gets an empty data directory, as its error advises');
    node.machine.disk.put(DATA_PATH, undefined);
    node.mayBeRefused = false;
    node.start();
  }
}

/** Runs the first new command that `status` or a log names. */
async function followAdvice({ nodes, run, abandoned }: Cluster, tried: Set<string>): Promise<boolean> {
  const texts: string[] = [];
  const ready: ClusterNode[] = [];
  for (const node of nodes) {
    texts.push((await node.command('status --no-json', { isQuiet: true })).text);
    if (await node.isReady()) ready.push(node);
    else texts.push(...(node.server?.lines.slice(-RECENT_LINES).map(messageOf) ?? []));
  }
  const commands = [...COMMANDS, ...Array.from(abandoned, (id) => new RegExp(`nodes delete ${id}\\b`))];
  const named = commands.flatMap((command) => texts.flatMap((text) => command.exec(text)?.[0] ?? []));
  const command = named.find((one) => !tried.has(one));
  const node = ready[0] ?? nodes.find(({ id }) => id !== undefined);
  if (command === undefined || node === undefined) return false;
  tried.add(command);
  run.count('remedies');
  await node.command(command.startsWith('journal') ? command : `${command} --yes`);
  return true;
}

async function checkMembers(cluster: Cluster): Promise<void> {
  const { nodes, run } = cluster;
  const clusterIds = nodes.flatMap((node) => node.readJson<{ cluster_id?: string }>('join.json')?.cluster_id ?? []);
  if (new Set(clusterIds).size > 1) run.violate(`the nodes belong to several clusters: ${clusterIds}`);
  const ids = nodes.map(({ id }) => id);
  if (new Set(ids).size < ids.length) run.violate(`two nodes serve with the same id: ${ids}`);
  const known = (await cluster.node(1).list<{ nodeId: number }>('nodes list')).map(({ nodeId }) => nodeId);
  const unknown = nodes.filter(({ id }) => !known.includes(id ?? 0)).map(({ name }) => name);
  if (unknown.length > 0) run.violate(`${unknown.join(', ')} serve, but are not in \`nodes list\``);
}
