// The `journal` commands, which list, drain and remove journal nodes through the metadata of a running cluster.

import {
  forgetJournalNode,
  giveUpNodes,
  type JournalNodeHoldings,
  listJournalNodes,
  setJournalNodeMode,
} from '@robustmq/journal-engine/client';
import { type Config, EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { forgetNode } from '../claim/unreachable-node-tracker.js';
import { type Command, command } from '../cli-parser/program.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { withMetadata } from './metadata-access.js';
import { printList } from './print-list.js';
import { awaitOffline, respondsWith } from './recovery/await-offline.js';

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

export const JOURNAL_GROUP = { journal: 'the nodes that keep records, in a running cluster' };

type Run = (work: JournalHandler) => (flags: ConfigFlags & JournalFlags) => Promise<ExitCode>;

export function journalCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = { node: { type: 'number', demandOption: true, describe: 'its node_id' } } as const;
  const flags = CONFIG_FLAGS;
  return [
    command({
      typed: 'journal nodes',
      about: 'list them, and what each has',
      args: {},
      flags: { ...flags, ...JSON_FLAG },
      examples: [{ typed: 'journal nodes', does: 'also says when a drained node has nothing left' }],
      run: run(listNodes),
    }),
    command({
      typed: 'journal drain <node>',
      about: 'have a node give away what it has, to take it out of service',
      args,
      flags,
      examples: [{ typed: 'journal drain 2', does: 'the others make copies of what node 2 has' }],
      run: run(drain),
    }),
    command({
      typed: 'journal serve <node>',
      about: 'have it take part again',
      args,
      flags,
      examples: [{ typed: 'journal serve 2', does: 'after a drain that was not meant' }],
      run: run(serve),
    }),
    command({
      typed: 'journal forget <node>',
      about: 'take a node off the list that is gone and has nothing left',
      args,
      flags,
      examples: [{ typed: 'journal forget 2', does: 'after it was drained and stopped' }],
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
  print(formatDrainResult(node, await withMetadata(config, listJournalNodes)));
  return EXIT_CODES.ok;
};

/** Describes the effect of `journal drain` and the operator's next step. */
export function formatDrainResult(node: number, nodes: readonly JournalNodeHoldings[]): string {
  const isGone = nodes.some((one) => one.node === node && one.standing === 'gone');
  if (!nodes.some(({ mode, standing }) => mode === 'serves' && standing === 'live'))
    return `node ${node} is to give away what it has, and no other node takes it: nothing moves until one has joined`;
  const alone = nodes.find((one) => one.node === node)?.alone ?? 0;
  if (alone > 0) return `nothing moves: ${describeSoleReplicas(node, alone)}`;
  const until = 'when `journal nodes` says that nothing is left, or that the others have all of it';
  return isGone
    ? `node ${node} is gone: the others make their own copies of what it had. Type \`journal forget ${node}\` ${until}`
    : `node ${node} gives away what it has. Stop it ${until}`;
}

/** Explains that a node has the only replica of some shards, and how to fix that. */
function describeSoleReplicas(node: number, shards: number): string {
  const what = shards === 1 ? '1 shard has its only copy' : `${shards} shards have their only copies`;
  return `${what} on node ${node}. Set journal.replication_factor = 2 on all nodes and restart them, one after the other: then the others get copies`;
}

const serve: JournalHandler = async (config, { node = 0 }, print) => {
  await setMode(config, node, 'serves');
  print(`node ${node} takes part again`);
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
    throw new RuntimeError('USAGE', `node ${node} takes part; drain it, wait until nothing is left, and stop it first`);
  if (outcome === 'has something' && alone > 0) throw new RuntimeError('USAGE', describeSoleReplicas(node, alone));
  if (outcome === 'has something')
    throw new RuntimeError(
      'USAGE',
      `node ${node} still counts as a copy; \`journal drain ${node}\` has the others make their own, \`journal nodes\` says when nothing is left`,
    );
  print(`node ${node} is no longer on the list`);
  if (outcome === 'given up')
    print(`if it is to come back, empty its journal directory first: the cluster goes on without what is there`);
  if (config.meta.backend === 'embedded')
    print(
      `if node ${node} had the role meta and was not removed from the metadata yet, its vote still counts: \`etcdctl member remove\` takes it out`,
    );
  return EXIT_CODES.ok;
};

const unknownNode = (node: number) =>
  new RuntimeError('USAGE', `no node ${node} keeps records here; \`journal nodes\` lists those that do`);

async function setMode(config: Config, node: number, mode: JournalNodeHoldings['mode']): Promise<void> {
  const outcome = await withMetadata(config, (meta) => setJournalNodeMode(meta, node, mode));
  if (outcome === 'unknown') throw unknownNode(node);
}

/** Formats a journal node as one line. */
export function describeNode(holdings: JournalNodeHoldings): string {
  const { node, mode, standing, segments, shards, isSpare, filesToRemove, deadDisks } = holdings;
  const has = `${segments} segments, writes ${shards} shards`;
  if (mode === 'drains' && segments + shards === 0) {
    if (standing === 'gone' || filesToRemove === 0) return `node ${node} is drained: nothing is left`;
    // Files count as pending until they are deleted from all of the node's disks.
    if (deadDisks.length > 0)
      return `node ${node} is drained: the others have all of it. Files stay in ${deadDisks.join(', ')}, where the disk does not work`;
    return `node ${node} drains: the others have all of it, and it still removes ${filesToRemove} files`;
  }
  if (isSpare && standing === 'gone')
    return `node ${node} is gone, and the others have all of it. It takes part again when it is back; if it is not to come back: \`journal forget ${node}\``;
  if (isSpare && mode === 'drains' && shards === 0)
    return `node ${node} is drained: the others have all of it, and there is no further node for its copies. Stop it`;
  const does = mode === 'drains' ? 'drains' : 'serves';
  return standing === 'live' ? `node ${node} ${does}: ${has}` : `node ${node} is gone, and counts for ${has}`;
}
