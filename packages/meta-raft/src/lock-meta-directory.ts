// Locks the metadata directory and verifies its identity. With a fresh directory, bootstraps or joins a cluster.

import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { Disk } from '@robustmq/wal';
import { bootstrapCluster } from './bootstrap-cluster.js';
import { channelCredentials } from './client/first-byte-timeout.js';
import type { NodeId } from './core/types.js';
import { Bootstrap } from './driver/bootstrap.js';
import { type Introduction, introductionOf } from './driver/bootstrap-handshake.js';
import { clusterIdOf, IdentityFile } from './driver/node-identity.js';
import { MetaError, REPAIR_OR_REPLACE } from './errors.js';
import { RaftPeerServiceService } from './gen/robustmq/raft/v1/raft.js';
import type { MetaNodeDeps } from './meta-node-deps.js';
import { joinAsLearner } from './node-membership.js';
import type { ResolvedMetaOptions } from './options.js';
import type { ResourceCleanupStack } from './resource-cleanup-stack.js';
import { logDirectoryIn } from './storage/directory-layout.js';
import { lockDirectory } from './storage/directory-lock.js';
import { introduceOverGrpc, PeerService } from './transport/bootstrap-rpc.js';

const LATE_FOUNDER =
  'rejected a node with an empty directory that tried to bootstrap, because this cluster already exists. To join, it needs meta.join = true and a node_id that was never used';
const FOREIGN_NODE =
  'rejected a node of another cluster that tried to bootstrap with this node: correct its cluster_name, join or meta.peers';

export interface ClaimedNode {
  readonly file: IdentityFile;
  readonly clusterId: string;
  /** The member addresses that this node learned when it joined during this startup. */
  readonly learned: ReadonlyMap<NodeId, string>;
  /** The peer service, already mounted. It accepts Raft streams once it is opened. */
  readonly peerService: PeerService;
}

/**
 * Resolves when the node belongs to a cluster. Rejects with DIRECTORY_MISMATCH, DAMAGED, or a bootstrap or join error.
 */
export async function claimNode(
  options: ResolvedMetaOptions,
  deps: MetaNodeDeps,
  closing: ResourceCleanupStack,
): Promise<ClaimedNode> {
  const { directory, cluster, node } = options;
  const { disk, prng } = deps;
  const lock = await lockDirectory(disk, directory);
  closing.push('directory lock', () => lock.release());
  const file = await IdentityFile.open(disk, { directory, cluster, node, prng: prng.fork('incarnation') });
  await checkLogExists(disk, directory, file);
  const founders = options.bootstrap ? [node] : options.founders;
  const founding = options.join ? undefined : new Bootstrap(file, founders, deps.logger);
  const rejections = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 2, windowMs: 60_000 });
  const answer = async (other: Introduction) => {
    // The other node learns from the response that it does not belong to this cluster, and exits.
    if (file.identity.clusterId !== undefined && file.identity.founders.get(other.node) !== other.incarnation)
      rejections.log(
        { caller: other.node, cluster: other.cluster, founders: other.founders },
        other.cluster === cluster ? LATE_FOUNDER : FOREIGN_NODE,
      );
    await founding?.handleIntroduction(other);
    return founding?.introduction ?? introductionOf(file, []);
  };
  const peerService = new PeerService(node, answer);
  deps.introductions?.setHandler(answer);
  deps.rpc?.mount(RaftPeerServiceService, { ...peerService.service });
  const learned = new Map<NodeId, string>();
  if (file.identity.clusterId === undefined) {
    if (founding) await bootstrapNode(founding, options, deps);
    else await join(file, learned, { options, deps });
  }
  const { clusterId } = file.identity;
  if (clusterId === undefined) throw new MetaError('FAILED', `${directory} did not store the cluster id.`);
  return { file, clusterId, learned, peerService };
}

/** Throws if the log is missing. A node that has voted or acknowledged entries must not restart with an empty log. */
async function checkLogExists(disk: Disk, directory: string, { identity }: IdentityFile): Promise<void> {
  const log = logDirectoryIn(directory);
  if (!identity.begun || ((await disk.exists(log)) && (await disk.list(log)).length > 0)) return;
  const message = `The Raft log is missing from ${log}: this node has lost its votes and acknowledgements. ${REPAIR_OR_REPLACE}`;
  throw new MetaError('DAMAGED', message);
}

async function bootstrapNode(founding: Bootstrap, options: ResolvedMetaOptions, deps: MetaNodeDeps): Promise<void> {
  const { node, addresses, credentials, secret, startTimeoutMs } = options;
  const { clock, logger, signal } = deps;
  checkBootstrapAllowed(founding, options);
  if (options.bootstrap && options.founders.length > 1) {
    logger.warn({ node }, 'bootstrapping a single-node cluster as requested; the other nodes must join it');
  }
  await bootstrapCluster({
    founding,
    self: node,
    meet:
      deps.introductions?.meet ??
      introduceOverGrpc({ self: node, addresses, credentials: channelCredentials(credentials), secret, clock }),
    clock,
    logger,
    timeoutMs: startTimeoutMs,
    signal,
    addressOf: (id) => addresses.get(id),
  });
}

/**
 * Refuses to bootstrap a single-node cluster if the other founders may already have created a cluster that includes
 * this node.
 */
function checkBootstrapAllowed(founding: Bootstrap, { bootstrap, node }: ResolvedMetaOptions): void {
  if (!bootstrap || founding.introduction.standing !== 'agreed' || founding.founders.length === 1) return;
  const others = founding.founders.filter((id) => id !== node).join(', ');
  const message = `Node ${node} has agreed with nodes ${others} to bootstrap a cluster, which they may already have done. Start it without --bootstrap, or with an empty metadata directory if none of them has ever served requests.`;
  throw new MetaError('ALREADY_FOUNDED', message);
}

async function join(
  file: IdentityFile,
  learned: Map<NodeId, string>,
  { options, deps }: { readonly options: ResolvedMetaOptions; readonly deps: MetaNodeDeps },
): Promise<void> {
  const { clusterId, addresses } = await joinAsLearner(options, deps, file.identity.incarnation);
  for (const [id, address] of addresses) learned.set(id, address);
  await file.change(() => ({ clusterId, joined: true }));
}

/**
 * Returns the cluster's current and former names for handshakes. They include the cluster id, to distinguish clusters
 * with the same name.
 */
export function clusterNames({ identity }: IdentityFile): { readonly cluster: string; readonly formerly: string[] } {
  const { cluster, clusterId, founders, formerIds } = identity;
  const named = (id: string) => `${cluster}#${id}`;
  return { cluster: named(clusterId ?? clusterIdOf(cluster, founders)), formerly: formerIds.map(named) };
}
