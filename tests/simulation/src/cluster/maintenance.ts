// Removals, interrupted commands, a new secret and a new list.
//
// Invariants:
//   - What an operator has left unfinished is named, with its cause or its remedy.
//   - A voter keeps an address at which its peers reach it.

import { at } from '@robustmq/stdx/at';
import type { End, Site } from './fault.js';
import { NOTICED_MS } from './fault.js';
import { heal } from './healing.js';
import { decommission, expectAdvice, insist, restart, untilReady } from './operator.js';

const SHARED_NAME = 'service';

/** Removes the running node, and starts a replacement. */
export function replaceRunningNode({ cluster, node }: Site): End {
  const replacing = decommission(cluster, node)
    .then(() => untilReady(cluster, cluster.addSuccessor(node, node.roles)))
    .catch(cluster.run.violate);
  return () => replacing;
}

/** The operator keeps the node if it still runs, but at first forgets its journal. */
export async function interruptRemoval(site: Site): Promise<End> {
  const { cluster, traffic, node, prng } = site;
  const { id, server } = node;
  const other = at(cluster.othersThan(node), 0);
  const client = await traffic.connect(node, { clientId: 'delays the removal' });
  node.mayBeRefused = true;
  await other.command(`nodes delete ${id} --yes --no-json`, {
    onStart(command) {
      command.onLine = (line) => {
        if (/moving|stopping/.test(line)) void command.signal(prng.pick(['SIGINT', 'SIGKILL'] as const));
      };
    },
  });
  await cluster.run.pause(NOTICED_MS / 2);
  client?.leave();
  if (!server?.isRunning) return replaceRunningNode(site);
  if (node.has('broker')) await insist(cluster, () => other, `nodes resume ${id}`);
  await expectAdvice(cluster, other, `journal serve ${id}`);
  return () => insist(cluster, () => other, `journal serve ${id}`);
}

/** Nobody repeats the command, so the cluster must heal without that. */
export function interruptCommand({ cluster, node, prng }: Site): End {
  const line = prng.pick(['stop --when-safe', 'nodes balance', 'journal rebalance', 'backups add --to /interrupted']);
  const [signal, afterMs] = [prng.pick(['SIGINT', 'SIGKILL'] as const), prng.between(150, 400)];
  const running = node.command(line, {
    onStart: (command) => void cluster.run.pause(afterMs).then(() => command.signal(signal)),
  });
  return () => running;
}

/** Follows docs/reference/rotate-credentials.md while the node is down. It then starts with the old secret. */
export async function rotateSecret({ cluster, node }: Site): Promise<End> {
  const { run, secrets: before } = cluster;
  const { settings } = node;
  const [old, next] = [`${before['grpc.secret']}`, `${before['grpc.secret']}-next`];
  const start = node.hold('SIGTERM');
  await node.server?.exited;
  for (const secrets of [
    { 'grpc.secret': old, 'grpc.additional_secret': next },
    { 'grpc.secret': next, 'grpc.additional_secret': old },
    { 'grpc.secret': next },
  ]) {
    run.tell('cluster', 'takes a step of the rotation');
    cluster.secrets = secrets;
    for (const other of cluster.othersThan(node)) await restart(cluster, other);
  }
  Object.assign(node, { settings: { ...settings, ...before }, mayBeRefused: true });
  start();
  const namesSecret = () => node.server?.lines.some((line) => line.includes('grpc.secret')) === true;
  await run.expect(`the log of ${node.name} names the secret`, namesSecret, NOTICED_MS);
  if (cluster.voters.includes(node)) await expectAdvice(cluster, at(cluster.othersThan(node), 0), 'grpc.secret');
  return () => {
    node.settings = settings;
    node.restart('SIGKILL');
  };
}

/** The only entry of the list leads to the voter on its own machine, and to another voter elsewhere. */
export async function joinBySharedName({ cluster, node, prng }: Site): Promise<End> {
  const { run, voters } = cluster;
  const [other, peer] = voters.filter((voter) => voter !== node);
  const restarted = peer && prng.chance(0.5) ? [node, peer] : [node];
  run.runtime.names.set(SHARED_NAME, (other ?? node).machine.address);
  node.machine.hosts.set(SHARED_NAME, node.machine.address);
  for (const voter of restarted) {
    voter.settings = { join: SHARED_NAME };
    await restart(cluster, voter);
    const { assignment } = voter.readJson<{ assignment: object }>('join.json') ?? {};
    if (JSON.stringify(assignment).includes(SHARED_NAME))
      run.violate(`${voter.name} takes ${SHARED_NAME} for the address of a voter`);
    await heal(cluster);
  }
  return () => {
    node.machine.hosts.clear();
    for (const voter of restarted) voter.settings = {};
  };
}
