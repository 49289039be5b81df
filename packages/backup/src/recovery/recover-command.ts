// `recover`: lets a node continue after most nodes are permanently lost.
//
// The command first does a dry run on a copy, and prints the plan and the data loss. The operator confirms by typing
// the ids of the lost nodes. A running node then restarts and applies the recovery itself. For a stopped node, this
// process applies it.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  declareNodesLost,
  listJournalNodes,
  type NodeLossReport,
  previewNodeLoss,
} from '@robustmq/journal-engine/client';
import { copyMetadata, type RepairPlan } from '@robustmq/meta-raft';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { fetchClusterId } from '@robustmq/meta-raft/client';
import {
  type Config,
  EXIT_CODES,
  type ExitCode,
  formatAddress,
  type LoadedConfig,
  limitedSignal,
  listNodes,
  openDataDirectory,
  RuntimeError,
} from '@robustmq/node-runtime';
import { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { loadPeerAccess } from '@robustmq/node-runtime/tls';
import {
  applyRecovery,
  askStanding,
  interrupted,
  metaDirectoryError,
  NOTHING_CHANGED,
  openStandalone,
  preserveOwnership,
  prompt,
  type RecoveryRequest,
  reachableNodes,
  removeLostNodes,
  requestPath,
  type StandaloneMetadata,
  unlessInterrupted,
  withMetadata,
  withRunningAddresses,
  writeRequest,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { plural } from '@robustmq/stdx/internal/wording';
import { pause } from '@robustmq/stdx/pause';
import { type Disk, directoryHolder, isHeldElsewhere, nodeDisk } from '@robustmq/wal';
import type { OfflineTerminal } from '../backups/offline-terminal.js';
import { findLostNodes, nothingToRecover, type Survey } from './select-lost-nodes.js';

export interface RecoverFlags {
  readonly lost?: string | undefined;
  readonly yes?: boolean | undefined;
}

/** How long to wait for a quorum. An election takes one or two seconds. */
const RESPONSE_MS_MAX = 6_000;
/**
 * How long to wait for a running node to apply the recovery request. The node polls for the request every second, and
 * then closes and reopens everything.
 */
const ACCEPT_MS_MAX = 60_000;
const POLL_INTERVAL_MS = 100;
/** The number of attempts to copy the metadata. A copy from a running node may be inconsistent. */
const COPIES_MAX = 3;

/** See docs/recovery.md. */
export async function recoverCluster(
  loaded: LoadedConfig,
  flags: RecoverFlags,
  terminal: OfflineTerminal,
): Promise<ExitCode> {
  const { print, result, stop } = terminal;
  const running = await withRunningAddresses(loaded).catch((error: unknown) => {
    if (error instanceof RuntimeError && error.code === 'NO_ANSWER') return undefined; // a stopped single node
    throw error;
  });
  const config = running ?? loaded.config;
  if (config.meta.backend === 'etcd')
    throw new RuntimeError(
      'USAGE',
      'the metadata is in an external etcd (meta.backend): recover it with the etcd tools',
    );
  const wanted = flags.lost === undefined ? undefined : numbersIn(flags.lost);
  const hasLeader =
    running !== undefined && (await unlessInterrupted(stop, NOTHING_CHANGED, () => hasMajority(running)));
  const surveyed = hasLeader ? await surveyLiveCluster(config, wanted) : await surveyCopy(config, wanted);
  if (stop.aborted) throw interrupted(NOTHING_CHANGED);
  if ('nobodyLost' in surveyed) {
    result({ applied: false, lostNodes: [], lostRanges: [] }, nothingToRecover(surveyed.nobodyLost));
    return EXIT_CODES.ok;
  }
  const { survey, lost, report } = surveyed;
  for (const line of describe(survey, lost, report)) print(line);
  const outcome = (applied: boolean) => ({ applied, lostNodes: lost, lostRanges: report.lost });
  if (wanted !== undefined) await terminal.confirm(() => `this declares node ${lost.join(', ')} permanently lost`);
  const answer = wanted !== undefined || flags.yes ? 'confirmed' : await confirmPlan(lost, terminal);
  if (answer !== 'confirmed') {
    result(outcome(false), []);
    return answer;
  }
  if (hasLeader) await declareLostOnLiveCluster(config, lost);
  else await requestLocalRecovery(config, { lost, addresses: onlyOf(survey.addresses, lost) }, terminal);
  await terminal.auditOffline(config, `recovered the cluster without node ${lost.join(', ')}`);
  result(outcome(true), nextSteps(config, survey, lost));
  return EXIT_CODES.ok;
}

/** The result if all peers respond, or there are none. */
interface NoLostNodes {
  readonly nobodyLost: Survey;
}

interface RecoveryPlan {
  readonly survey: Survey;
  readonly lost: readonly number[];
  readonly report: NodeLossReport;
}

/**
 * Whether the metadata has a quorum. If most configured nodes are unreachable, returns false without waiting. The
 * configured list may be outdated, but the survey that follows uses the actual membership.
 */
async function hasMajority(config: Config): Promise<boolean> {
  const { peers } = config.meta;
  const others = [...peers].filter(([node]) => node !== config.node_id);
  const reachable = await reachableNodes(new Map(others.map(([node, address]) => [node, formatAddress(address)])));
  if (peers.size > 1 && reachable.size + 1 <= peers.size / 2) return false;
  const limit = limitedSignal({ afterMs: RESPONSE_MS_MAX, clock: systemClock });
  return await withMetadata(config, (meta) => meta.get('nodes/', { signal: limit.signal }))
    .then(
      () => true,
      () => false,
    )
    .finally(() => limit.end());
}

/**
 * Surveys a cluster whose metadata has a quorum. In such a cluster, only journal nodes can be lost. The operator must
 * name the lost nodes, because a node that does not respond may only be stopped.
 */
async function surveyLiveCluster(
  config: Config,
  wanted: readonly number[] | undefined,
): Promise<RecoveryPlan | NoLostNodes> {
  return await withMetadata(config, async (meta) => {
    const survey = await surveyOf(config, meta, undefined);
    if (wanted === undefined)
      throw new RuntimeError(
        'USAGE',
        `the metadata has a quorum, so there is nothing to recover: replace the lost node instead. If all replicas of some messages are permanently lost, specify their nodes: --lost ${survey.silent.join(',') || '…'}`,
      );
    return await planRecovery(config, meta, {
      survey: { ...survey, silent: survey.silent.filter((node) => wanted.includes(node)) },
      wanted,
    });
  });
}

/** Surveys a standalone copy of this node's metadata, because the cluster has no quorum to serve reads. */
function surveyCopy(config: Config, wanted: readonly number[] | undefined): Promise<RecoveryPlan | NoLostNodes> {
  return onCopy(config, async ({ meta: { client }, plan }) =>
    planRecovery(config, client, { survey: await surveyOf(config, client, plan), wanted }),
  );
}

async function planRecovery(
  { node_id: survivor }: Config,
  meta: MetaClient,
  { survey, wanted }: { readonly survey: Survey; readonly wanted: readonly number[] | undefined },
): Promise<RecoveryPlan | NoLostNodes> {
  const lost = findLostNodes(survey, wanted);
  if (lost.length === 0) return { nobodyLost: survey };
  const nowMs = systemClock.wallTime();
  return { survey, lost, report: await previewNodeLoss(meta, { nodes: lost, survivor, nowMs }) };
}

async function onCopy<Result>(config: Config, poll: (alone: StandaloneMetadata) => Promise<Result>): Promise<Result> {
  const disk = nodeDisk();
  const directory = join(config.data_path, `recover-look-${process.pid}`);
  const from = join(config.data_path, 'meta');
  for (let attempt = 1; ; attempt++) {
    try {
      await copyMetadata({ from, to: directory }, { disk });
      await using alone = await openStandalone(config, { directory, disk });
      return await poll(alone);
    } catch (error) {
      if (attempt === COPIES_MAX || error instanceof RuntimeError) throw metaDirectoryError(error);
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  }
}

async function surveyOf(config: Config, meta: MetaClient, plan: RepairPlan | undefined): Promise<Survey> {
  const { node_id: self } = config;
  const registered = await listNodes(meta);
  const journal = (await listJournalNodes(meta)).map(({ node }) => node);
  const voters = plan?.voters ?? [self];
  const others = [...new Set([...(plan?.lost ?? []), ...journal])]
    .filter((node) => node !== self)
    .sort((a, b) => a - b);
  const addresses = new Map(
    others.flatMap((node) => {
      const peer = config.meta.peers.get(node);
      const address =
        registered.find(({ nodeId }) => nodeId === node)?.addresses['grpc'] ?? (peer && formatAddress(peer));
      return address === undefined ? [] : [[node, address] as const];
    }),
  );
  const answering = await reachableNodes(addresses);
  const silent = others.filter((node) => !answering.has(node));
  const alreadyRecovered = plan ? await alreadyRecoveredNodes(config, plan, onlyOf(addresses, [...answering])) : [];
  const wiped = plan ? await wipedNodes(config, onlyOf(addresses, [...answering])) : [];
  const runs = (await directoryHolder(config.data_path)) !== undefined || (await isHeldElsewhere(config.data_path));
  return {
    self,
    runs,
    voters,
    answering: [...answering],
    silent,
    addresses,
    alreadyRecovered,
    wiped,
    last: plan?.last,
  };
}

/** Prompts for confirmation. Returns the exit code of the command if the plan is not confirmed. */
export async function confirmPlan(
  lost: readonly number[],
  terminal: Pick<OfflineTerminal, 'print' | 'input' | 'prompts' | 'stop'>,
): Promise<'confirmed' | ExitCode> {
  if (await isConfirmed(lost, terminal)) return 'confirmed';
  terminal.print(`nothing was changed; to apply this plan, add --lost ${lost.join(',')}`);
  // Without a terminal, only the plan was requested.
  return terminal.input.isTTY === true ? EXIT_CODES.runtime : EXIT_CODES.ok;
}

async function isConfirmed(
  lost: readonly number[],
  { input, prompts, stop }: Pick<OfflineTerminal, 'input' | 'prompts' | 'stop'>,
): Promise<boolean> {
  if (input.isTTY !== true) return false;
  const question = `type the ids of these nodes to declare them permanently lost (${lost.join(',')}): `;
  const typed = await prompt(question, input, stop, prompts);
  return typed.trim() !== '' && numbersIn(typed).join() === lost.join();
}

async function declareLostOnLiveCluster(config: Config, nodes: readonly number[]): Promise<void> {
  await withMetadata(config, async (meta) => {
    await declareNodesLost(meta, { nodes, survivor: config.node_id, nowMs: systemClock.wallTime() });
    await removeLostNodes(meta, nodes);
  });
}

function onlyOf(addresses: ReadonlyMap<number, string>, nodes: readonly number[]): ReadonlyMap<number, string> {
  return new Map([...addresses].filter(([node]) => nodes.includes(node)));
}

async function requestLocalRecovery(
  config: Config,
  order: RecoveryRequest,
  { print, stop }: OfflineTerminal,
): Promise<void> {
  const disk = nodeDisk();
  {
    using _ownership = preserveOwnership(config); // a running node reads the request
    await writeRequest(disk, config.data_path, order);
  }
  if ((await directoryHolder(config.data_path)) === undefined && (await isLocalRecoveryDone(config, disk))) {
    print('done; start this node');
    return;
  }
  print('this node is running: restarting it without the lost nodes …');
  const deadlineMs = systemClock.now() + ACCEPT_MS_MAX;
  while (await disk.exists(requestPath(config.data_path))) {
    if (stop.aborted)
      throw interrupted(
        `the node still applies the recovery, unless you remove ${requestPath(config.data_path)} first`,
      );
    if (systemClock.now() > deadlineMs)
      throw new RuntimeError(
        'STOP_DEADLINE',
        `the node did not apply the recovery within ${ACCEPT_MS_MAX / 1000} s: kill its process and restart it to apply the recovery. To cancel the recovery and start the other nodes instead, remove ${requestPath(config.data_path)} first`,
      );
    await pause(systemClock, POLL_INTERVAL_MS);
  }
  print('done; `status` shows when the node is ready');
}

/**
 * Applies the recovery in this process. Returns false if the node has started in the meantime and locked the directory.
 * The node then applies the recovery itself.
 */
async function isLocalRecoveryDone(config: Config, disk: Disk): Promise<boolean> {
  const { data_path: path, cluster_name: clusterName, node_id: nodeId } = config;
  using _ownership = preserveOwnership(config);
  try {
    await using _held = await openDataDirectory({ path, clusterName, nodeId }, { disk });
    await applyRecovery(config, { disk });
    return true;
  } catch (error) {
    if (error instanceof RuntimeError && error.code === 'DATA_PATH_IN_USE') return false;
    throw metaDirectoryError(error);
  }
}

function describe(
  { self, voters, answering, addresses, last }: Survey,
  lost: readonly number[],
  { shards, lost: ranges, isDone }: NodeLossReport,
): string[] {
  const where = (node: number) => `${node} (${addresses.get(node) ?? 'address unknown'})`;
  const lines = [
    `no response from node ${lost.map(where).join(', ')}`,
    ...(last
      ? [
          `the metadata continues with node ${self} as its only voter, instead of ${voters.join(', ')}; its log ends at index ${last.index}, term ${last.term}`,
        ]
      : []),
    `${plural(shards, 'shard continues', 'shards continue')} on the remaining disks`,
  ];
  const shown = ranges.slice(0, RANGES_SHOWN);
  for (const { shard, from, to, end } of shown)
    lines.push(
      `LOST: shard ${shard}, offsets ${from} to ${end === 'known' ? to - 1 : 'its end'}: stored only on the lost nodes`,
    );
  if (ranges.length > shown.length) lines.push(`LOST: ${ranges.length - shown.length} more ranges of other shards`);
  if (ranges.length === 0) lines.push('no record is known to be stored only on the lost nodes');
  lines.push('possibly lost: the last writes that the lost nodes acknowledged and did not replicate to this node');
  if (!isDone) lines.push('no journal node is left: start one with an empty directory, and run this again');
  lines.push(
    `declared lost: node ${lost.join(', ')}. Do not restart them with their old data; they can rejoin with an empty directory and a new id`,
  );
  if (answering.length > 0 && last)
    lines.push(
      `node ${answering.join(', ')} is reachable and retains its messages: start it without the meta role (see docs/recovery.md)`,
    );
  return lines;
}

const RANGES_SHOWN = 20;

function nextSteps({ join }: Config, { self }: Survey, lost: readonly number[]): string[] {
  const settings = join
    ? 'and the usual --join command'
    : `a node_id other than ${lost.join(', ')}, meta.join = true, and node ${self} in meta.peers`;
  return [`then replace the lost nodes to restore fault tolerance: each with an empty data_path, ${settings}`];
}

function numbersIn(text: string): number[] {
  const words = text.split(/[\s,]+/).filter((word) => word !== '');
  if (words.length === 0 || !words.every((word) => /^[1-9]\d*$/.test(word)))
    throw new RuntimeError('USAGE', `--lost expects node ids such as 2,3, not "${text}"`);
  return [...new Set(words.map(Number))].sort((a, b) => a - b);
}

/**
 * Returns the nodes that have already recovered without this one, detected by their new cluster id. Nodes that do not
 * report an id are excluded.
 */
async function alreadyRecoveredNodes(
  config: Config,
  { clusterId, lost }: RepairPlan,
  addresses: ReadonlyMap<number, string>,
): Promise<readonly number[]> {
  const access = await loadPeerAccess(config);
  const members = [...addresses].filter(([node]) => lost.includes(node)); // other nodes may have no metadata
  const request = members.map(async ([node, address]) => {
    const id = await fetchClusterId({ address, ...access }, { clock: systemClock });
    return id === undefined || id === clusterId ? [] : [node];
  });
  return (await Promise.all(request)).flat();
}

async function wipedNodes(config: Config, addresses: ReadonlyMap<number, string>): Promise<readonly number[]> {
  const calls = new NodeCalls(await loadPeerAccess(config));
  const request = [...addresses].map(async ([node, address]) =>
    (await askStanding(calls, address)).standing?.state === 'empty' ? [node] : [],
  );
  return (await Promise.all(request)).flat();
}
