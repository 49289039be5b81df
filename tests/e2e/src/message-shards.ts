// Changes mqtt.cluster.message_shards in a configuration file that all nodes share.

import { writeFile } from 'node:fs/promises';
import { until } from './eventually.js';
import { fetchAsAdmin } from './node-report.js';
import type { ServingTogether } from './serving-together.js';

/** Writes the file, reloads these nodes, and returns the arguments with which a node reads it. */
export async function configureShards(
  cluster: ServingTogether,
  count: number,
  nodes: readonly number[] = [],
): Promise<string[]> {
  const file = `${cluster.pathOf(0)}.toml`;
  await writeFile(file, `mqtt.cluster.message_shards = ${count}\n`);
  for (const node of nodes) cluster.serverOf(node).signal('SIGHUP');
  return ['--config', file];
}

/** Resolves when this number is in effect on the nodes. */
export async function untilShards(cluster: ServingTogether, count: number, nodes: readonly number[]): Promise<void> {
  const activeOn = async (node: number) => {
    const response = await fetchAsAdmin(cluster.pathOf(node), `http://${cluster.http.get(node)}/status`);
    return ((await response.json()) as { messageShards?: { active: number } }).messageShards?.active;
  };
  for (const node of nodes) await until(async () => (await activeOn(node)) === count);
}
