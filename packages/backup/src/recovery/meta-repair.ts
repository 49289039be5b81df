// `meta repair`: makes a surviving metadata node a single-node cluster after the quorum is permanently lost.

import { join } from 'node:path';
import { planRepair, type RepairPlan, repairQuorum } from '@robustmq/meta-raft';
import { type Config, EXIT_CODES, type ExitCode } from '@robustmq/node-runtime';
import { metaDirectoryError, preserveOwnership, randomSeed } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';

export interface RepairFlags {
  readonly confirm?: boolean | undefined;
}

/** Prints the plan, and applies it with `--confirm`. See docs/recovery.md. */
export async function repairMeta(
  config: Config,
  { confirm }: RepairFlags,
  print: (line: string) => unknown,
): Promise<ExitCode> {
  const options = {
    nodeId: config.node_id,
    clusterName: config.cluster_name,
    dataDirectory: join(config.data_path, 'meta'),
  };
  const deps = { disk: nodeDisk(), clock: systemClock, prng: createPrng(randomSeed()) };
  using _ownership = preserveOwnership(config);
  try {
    if (!confirm) {
      for (const line of linesOf(await planRepair(options, deps))) print(line);
      print('nothing was changed; run it again with --confirm to apply this plan');
      return EXIT_CODES.ok;
    }
    const done = await repairQuorum(options, deps);
    for (const line of linesOf(done)) print(line);
    print(`done; the original files are backed up in ${done.backup}`);
    print(
      `start this node, then add nodes: each with meta.join = true, an empty directory, and an id other than ${done.lost.join(', ')}`,
    );
    return EXIT_CODES.ok;
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

function linesOf(plan: RepairPlan): string[] {
  const { node, cluster, role, voters, lost, last, commitIndex, appliedIndex, revision, entry } = plan;
  const unsure = last.index - commitIndex;
  return [
    `node ${node} of "${cluster}" is a ${role}; the voters are ${voters.join(', ')}`,
    `its log ends at index ${last.index}, term ${last.term}; its state is at index ${appliedIndex}, revision ${revision}`,
    unsure > 0
      ? `the last ${unsure} entries are not known to be committed; they are retained`
      : 'its entire log is known to be committed',
    `lost: writes that other nodes acknowledged after index ${last.index} and did not replicate to this node`,
    `declared lost: ${lost.join(', ')}; these ids cannot be reused, and their nodes are rejected`,
    `node ${node} becomes the only voter by entry ${entry.index} of term ${entry.term}; the cluster gets the id ${plan.nextClusterId} (now ${plan.clusterId})`,
  ];
}
