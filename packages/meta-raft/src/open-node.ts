// Opens a node's identity, Raft log and group states from disk, and assembles the node.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Raft } from './core/raft.js';
import type { NodeId } from './core/types.js';
import { GROUP_IDS, type GroupId, type GroupName, groupNameOf } from './driver/group-id.js';
import { KnownPositions } from './driver/known-positions.js';
import { MultiRaft } from './driver/multi-raft.js';
import type { NodeIdentity } from './driver/node-identity-codec.js';
import { PeerIncarnations } from './driver/peer-incarnations.js';
import type { PeerTransport } from './driver/peer-transport.js';
import { SnapshotSpool } from './driver/snapshot-spool.js';
import { recoverRaft } from './driver/startup-recovery.js';
import { MetaError } from './errors.js';
import { type ClaimedNode, claimNode, clusterNames } from './lock-meta-directory.js';
import type { MetaNodeDeps } from './meta-node-deps.js';
import { NodeMembership } from './node-membership.js';
import type { ResolvedMetaOptions } from './options.js';
import type { ResourceCleanupStack } from './resource-cleanup-stack.js';
import type { OpenGroup } from './running-raft-group.js';
import type { CommandResult } from './state/command.js';
import { logDirectoryIn, positionsFileIn, stateDirectoryIn } from './storage/directory-layout.js';
import { DiskSpaceGuard } from './storage/disk-space-guard.js';
import { assertNotDiverged, markDiverged } from './storage/divergence-marker.js';
import { openLevelDatabase } from './storage/level-database.js';
import { MetaStateMachine } from './storage/persistent-state-machine.js';
import { RaftLogStore } from './storage/raft-log-store.js';
import { StateBackup } from './storage/state-backup.js';
import { GrpcPeerTransport } from './transport/grpc-peer-transport.js';

export interface NodeComponents {
  readonly options: ResolvedMetaOptions;
  readonly deps: MetaNodeDeps;
  readonly claimed: ClaimedNode;
  /** The first group is `metadata`, whose membership is the cluster's. */
  readonly groups: readonly OpenGroup[];
  readonly logStore: RaftLogStore;
  readonly transport: PeerTransport;
  readonly raft: MultiRaft;
  readonly cluster: NodeMembership;
  readonly guard: DiskSpaceGuard;
  readonly closing: ResourceCleanupStack;
}

/**
 * Opens the directories and assembles a node without starting it. Opened resources are pushed onto `closing`, even on
 * failure.
 */
export async function openNode(
  options: ResolvedMetaOptions,
  deps: MetaNodeDeps,
  closing: ResourceCleanupStack,
): Promise<NodeComponents> {
  const { directory, node } = options;
  const { disk, clock, logger, metrics } = deps;
  const guard = new DiskSpaceGuard({ ...options.space, directory }, { disk, clock, logger });
  await guard.freeSpaceForStartup();
  const claimed = await claimNode(options, deps, closing);
  const { identity } = claimed.file;
  const marked = { disk, directory, clusterId: claimed.clusterId };
  await assertNotDiverged(marked);
  let marking: Promise<void> | undefined;
  closing.push('divergence marker', () => marking);
  const logStore = await RaftLogStore.open(
    { directory: logDirectoryIn(directory) },
    { disk, clock, logger, metrics, onProgress: deps.onProgress },
  );
  closing.push('raft log', () => logStore.close());
  checkGroups(options, identity, logStore.recoveredGroups);
  const machines = new Map<GroupName, MetaStateMachine>();
  for (const name of options.groups) machines.set(name, await openMachine(name, { options, deps, closing }));
  const spool = await SnapshotSpool.open(disk, `${directory}/incoming`);
  // Assigned below. The callbacks that read it run only after the groups start.
  let cluster: NodeMembership | undefined;
  const incarnations = new PeerIncarnations(claimed.file, () => cluster?.membership());
  const ownAddress = () => cluster?.addressOf(node);
  const transport = deps.transport ?? openTransport(options, deps, { claimed, incarnations, ownAddress });
  closing.push('connections to peers', () => transport.close());
  const raft = new MultiRaft({
    node,
    clock,
    logger,
    logStore,
    transport,
    tickMs: options.tickMs,
    diskStallMs: options.electionMs,
    failed: (_group, error) => {
      if (error.code === 'DIVERGED')
        marking ??= markDiverged(marked, error).catch((cause: unknown) =>
          logger.error(
            { directory },
            `do not start this node again, because it was not marked: ${errorMessage(cause)}`,
          ),
        );
      deps.failed?.(error);
    },
    space: () => ([...machines.values()].some(({ isFull }) => isFull) ? 'short' : guard.space),
    membershipChanged: () => cluster?.membershipChanged(),
  });
  const groups: OpenGroup[] = [];
  for (const [name, machine] of machines) {
    const recovered = await recoverGroup(name, machine, { options, deps, identity, logStore });
    const copy = new StateBackup(directory, name, { disk, logger });
    machine.copyTo(copy);
    // The state copy is missing after a repair, and in a directory created by a version without this feature.
    if (recovered.raft.log.firstIndex > 1 && (await copy.isMissing(machine.stateBytes))) await machine.keepCopy?.();
    const limits = options.group;
    const positions = await KnownPositions.open({ disk, path: positionsFileIn(directory, name), clock, logger });
    closing.push(`positions of ${name}`, () => positions.flush());
    const group = raft.addGroup<CommandResult>({
      ...recovered,
      stateMachine: machine,
      spool,
      logger,
      limits,
      positions,
    });
    groups.push({ name, machine, group });
  }
  await claimed.file.change(({ begun }) => (begun ? undefined : { begun: true }));
  closing.push('raft', () => raft.close());
  for (const machine of machines.values()) closing.push('waiting for space', () => machine.stopWaitingForSpace());
  closing.push('space guard', () => guard.stop());
  cluster = new NodeMembership({
    options,
    deps,
    learned: claimed.learned,
    transport,
    groups: groups.map(({ group }) => group),
  });
  closing.push('membership', () => cluster?.close());
  return { options, deps, claimed, groups, logStore, transport, raft, cluster, guard, closing };
}

async function openMachine(
  name: GroupName,
  { options, deps, closing }: Pick<NodeComponents, 'options' | 'deps' | 'closing'>,
): Promise<MetaStateMachine> {
  const { disk, clock, logger, openDatabase = openLevelDatabase, onProgress } = deps;
  const directory = stateDirectoryIn(options.directory, name);
  const freeBytes = () => disk.freeBytes(options.directory);
  const onLoaded = (records: number) => onProgress?.(`loading metadata from disk, ${records} records so far`);
  const db = await openDatabase(directory, onProgress);
  const reopening = { open: () => openDatabase(directory), freeBytes, clock, logger };
  const machine = await MetaStateMachine.open(db, clock, reopening, onLoaded).catch(async (error: unknown) => {
    await db.close(); // this process may repair the directory next
    throw error;
  });
  onProgress?.(undefined);
  closing.push(`state of ${name}`, () => machine.close());
  return machine;
}

async function recoverGroup(
  name: GroupName,
  machine: MetaStateMachine,
  from: Pick<NodeComponents, 'options' | 'deps' | 'logStore'> & { readonly identity: NodeIdentity },
): Promise<{ readonly group: GroupId; readonly raft: Raft }> {
  const { options, deps, identity, logStore } = from;
  const group = GROUP_IDS[name];
  const raft = await recoverRaft({
    group,
    node: options.node,
    founders: foundersOf(identity, options.founders),
    incarnations: identity.founders,
    logStore,
    applied: machine.applied,
    config: options.core,
    prng: deps.prng.fork(name),
  });
  return { group, raft };
}

/**
 * Throws if the configured groups differ from those in the directory. Groups are fixed at bootstrap, because a group
 * added later would vote with an empty log.
 */
function checkGroups(
  { groups, directory }: ResolvedMetaOptions,
  { begun, joined }: NodeIdentity,
  recovered: readonly GroupId[],
): void {
  const configured = groups.map((name) => GROUP_IDS[name] as GroupId); // widens the literal types
  const unwanted = recovered.filter((id) => !configured.includes(id));
  const missing = begun && !joined ? configured.filter((id) => !recovered.includes(id)) : [];
  if (unwanted.length === 0 && missing.length === 0) return;
  const has = recovered.map((id) => groupNameOf(id) ?? id).join(', ');
  const message = `${directory} was created with the groups ${has}, not ${groups.join(', ')}. Groups are fixed at bootstrap: configure the original groups, or start with empty directories.`;
  throw new MetaError('DIRECTORY_MISMATCH', message);
}

/** Returns the voters for log entry 1. */
function foundersOf({ joined, agreed, founders }: NodeIdentity, configured: readonly NodeId[]): readonly NodeId[] {
  if (joined) return [];
  return agreed ? [...founders.keys()] : configured; // the directory had format 1
}

interface PeerNames {
  readonly claimed: ClaimedNode;
  readonly incarnations: PeerIncarnations;
  readonly ownAddress: () => string | undefined;
}

function openTransport(
  options: ResolvedMetaOptions,
  deps: MetaNodeDeps,
  { claimed, incarnations, ownAddress }: PeerNames,
): PeerTransport {
  // Without a gRPC server, no peer can connect. With one, a single node may get peers later.
  if (!deps.rpc && options.addresses.size < 2) return noPeers;
  const { node, secret, credentials: given, addresses } = options;
  const configured = new Map([...claimed.learned, ...addresses]);
  const { clock, prng, logger } = deps;
  return new GrpcPeerTransport(
    { ...clusterNames(claimed.file), node, ownAddress, incarnations, secret, credentials: given, configured },
    { clock, prng: prng.fork('peers'), logger, ...(deps.locatePeer && { locate: deps.locatePeer }) },
  );
}

/** The no-op transport of a standalone node. */
const noPeers: PeerTransport = {
  start: () => {},
  setPeers: () => {},
  send: () => {},
  sendSnapshot: (group) => Promise.reject(new MetaError('UNAVAILABLE', `Group ${group} has no other members.`)),
  close: async () => {},
};
