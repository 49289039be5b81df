// The `journal` commands, which list, drain and remove journal nodes through the metadata of a running cluster.

import {
  forgetJournalNode,
  giveUpNodes,
  type JournalNodeHoldings,
  listJournalNodes,
  setJournalNodeMode,
} from '@robustmq/journal-engine/client';
import { type Config, EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { forgetNode, withMetadata } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { awaitOffline, respondsWith } from './await-offline.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { printList } from './print-list.js';

export interface JournalFlags {
  readonly node?: number | undefined;
  readonly json?: boolean | undefined;
}

/** The handler of a `journal` command. */
export type JournalHandler = (
  config: Config,
  flags: JournalFlags,
  print: (line: string) => unknown,
) => Promise<ExitCode>;

export const JOURNAL_GROUP = { journal: 'manage the journal nodes of a running cluster' };

type Run = (work: JournalHandler) => (flags: ConfigFlags & JournalFlags) => Promise<ExitCode>;

export function journalCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = { node: { type: 'number', demandOption: true, describe: 'the node_id of the node' } } as const;
  const flags = CONFIG_FLAGS;
  return [
    command({
      typed: 'journal nodes',
      about: 'list journal nodes with their segment and shard counts',
      args: {},
      flags: { ...flags, ...JSON_FLAG },
      examples: [{ typed: 'journal nodes', does: 'show the progress of a drain' }],
      run: run(listNodes),
    }),
    command({
      typed: 'journal drain <node>',
      about: 'move all data off a node, to decommission it',
      args,
      flags,
      examples: [{ typed: 'journal drain 2', does: 'replicate the data of node 2 to the other nodes' }],
      run: run(drain),
    }),
    command({
      typed: 'journal serve <node>',
      about: 'return a drained node to service',
      args,
      flags,
      examples: [{ typed: 'journal serve 2', does: 'cancel the drain of node 2' }],
      run: run(serve),
    }),
    command({
      typed: 'journal forget <node>',
      about: 'remove a stopped, fully drained node from the list',
      args,
      flags,
      examples: [{ typed: 'journal forget 2', does: 'forget node 2 after draining and stopping it' }],
      run: run(forget),
    }),
  ];
}

const listNodes: JournalHandler = async (config, { json }, print) => {
  printList(await withMetadata(config, listJournalNodes), { json, print, format: describeNode });
  return EXIT_CODES.ok;
};

const drain: JournalHandler = async (config, { node = 0 }, print) => {
  await setMode(config, node, 'drains');
  return reportDrain(node, await withMetadata(config, listJournalNodes), print);
};

/** Prints the effect of `journal drain`. The exit code is 1 if the drain cannot proceed. */
export function reportDrain(
  node: number,
  nodes: readonly JournalNodeHoldings[],
  print: (line: string) => unknown,
): ExitCode {
  const result = formatDrainResult(node, nodes);
  print(result);
  return result.startsWith(CANNOT_DRAIN) ? EXIT_CODES.runtime : EXIT_CODES.ok;
}

const CANNOT_DRAIN = 'the drain cannot proceed';

/** Describes the effect of `journal drain` and the operator's next step. */
export function formatDrainResult(node: number, nodes: readonly JournalNodeHoldings[]): string {
  const isOffline = nodes.some((one) => one.node === node && one.standing === 'gone');
  if (!nodes.some(({ mode, standing }) => mode === 'serves' && standing === 'live'))
    return `node ${node} is marked for draining, but no other node can take its data: the drain starts when one joins`;
  const alone = nodes.find((one) => one.node === node)?.alone ?? 0;
  if (alone > 0) return `${CANNOT_DRAIN}: ${describeSoleReplicas(node, alone)}`;
  const until = 'when `journal nodes` reports that nothing is left, or that all its data is replicated elsewhere';
  return isOffline
    ? `node ${node} is offline: its data is being replicated to other nodes. Run \`journal forget ${node}\` ${until}`
    : `node ${node} is draining. Stop it ${until}`;
}

/** Explains that a node has the only replica of some shards, and how to fix that. */
function describeSoleReplicas(node: number, shards: number): string {
  const what = shards === 1 ? '1 shard has its only replica' : `${shards} shards have their only replica`;
  return `${what} on node ${node}. Set journal.replication_factor = 2 on all nodes and restart them one at a time to create more replicas`;
}

const serve: JournalHandler = async (config, { node = 0 }, print) => {
  await setMode(config, node, 'serves');
  print(`node ${node} is back in service`);
  return EXIT_CODES.ok;
};

const forget: JournalHandler = async (config, { node = 0 }, print) => {
  const { outcome, alone } = await withMetadata(config, async (meta) => {
    await awaitOffline(node, { meta, clock: systemClock, print, responds: respondsWith(config) });
    const found = await forgetJournalNode(meta, node);
    const nodes = found === 'has something' ? await listJournalNodes(meta) : [];
    const holdings = nodes.find((one) => one.node === node);
    const survivor = nodes.find((one) => one.node !== node && one.standing === 'live')?.node;
    const isSpare = holdings?.isSpare === true && survivor !== undefined;
    if (isSpare) await giveUpNodes(meta, { nodes: [node], survivor, nowMs: systemClock.wallTime() });
    if (found === 'forgotten' || isSpare) await forgetNode(meta, node);
    return { outcome: isSpare ? ('given up' as const) : found, alone: holdings?.alone ?? 0 };
  });
  if (outcome === 'unknown') throw unknownNode(node);
  if (outcome === 'is live')
    throw new RuntimeError(
      'USAGE',
      `node ${node} is in service; drain it, wait until nothing is left, and stop it first`,
    );
  if (outcome === 'has something' && alone > 0) throw new RuntimeError('USAGE', describeSoleReplicas(node, alone));
  if (outcome === 'has something')
    throw new RuntimeError(
      'USAGE',
      `node ${node} still holds replicas; run \`journal drain ${node}\`, and wait until \`journal nodes\` reports that nothing is left`,
    );
  print(`node ${node} is no longer on the list`);
  if (outcome === 'given up')
    print('empty its journal directory before you restart it: the cluster no longer uses that data');
  if (config.meta.backend === 'embedded')
    print(
      `if node ${node} is still a metadata member, it still counts toward the quorum: remove it with \`etcdctl member remove\``,
    );
  return EXIT_CODES.ok;
};

const unknownNode = (node: number) =>
  new RuntimeError('USAGE', `node ${node} is not a journal node; see \`journal nodes\``);

async function setMode(config: Config, node: number, mode: JournalNodeHoldings['mode']): Promise<void> {
  const outcome = await withMetadata(config, (meta) => setJournalNodeMode(meta, node, mode));
  if (outcome === 'unknown') throw unknownNode(node);
}

/** Formats a journal node as one line. */
export function describeNode(holdings: JournalNodeHoldings): string {
  const { node, mode, standing, segments, shards, isSpare, filesToRemove, deadDisks } = holdings;
  const has = `${segments} segments, writer of ${shards} shards`;
  if (mode === 'drains' && segments + shards === 0) {
    if (standing === 'gone' || filesToRemove === 0) return `node ${node} is drained: nothing is left`;
    // Files count as pending until they are deleted from all of the node's disks.
    if (deadDisks.length > 0)
      return `node ${node} is drained: all its data is replicated elsewhere. Files remain in ${deadDisks.join(', ')}, where the disk has failed`;
    return `node ${node} is draining: all its data is replicated elsewhere, and ${filesToRemove} files remain to be deleted`;
  }
  if (isSpare && standing === 'gone')
    return `node ${node} is offline, and all its data is replicated elsewhere. It rejoins when it restarts; to remove it, run \`journal forget ${node}\``;
  if (isSpare && mode === 'drains' && shards === 0)
    return `node ${node} is drained: all its data is replicated elsewhere, and no further node is available for its replicas. Stop it`;
  const status = mode === 'drains' ? 'is draining' : 'is active';
  return standing === 'live' ? `node ${node} ${status}: ${has}` : `node ${node} is offline: ${has}`;
}
