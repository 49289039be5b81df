// The first startup step of a node with `join`. It locks the data directory, answers the other nodes, and repeats
// findAssignment() until join.json names the node's id and peers.

import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import {
  checkDataDirectory,
  factorOfNewCluster,
  JOIN_FILE,
  type JoinRecord,
  joinRecordDamage,
  type LoadedConfig,
  lockDataDirectory,
  type RpcServer,
  RuntimeError,
  readDirectoryIdentity,
  readJoinRecord,
  startRpcServer,
} from '@robustmq/node-runtime';
import { stillStarting } from '@robustmq/node-runtime/internal';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { Disk } from '@robustmq/wal';
import { writeJsonFile } from '../data-directory/atomic-json-write.js';
import { readKnownMembers } from '../data-directory/member-address-cache.js';
import { removeStaleServerFile, writeServerFile } from '../data-directory/server-address-file.js';
import { quorumOf } from '../fault-tolerance/outages.js';
import { isRetryable } from '../rpc-clients/retry-until-ready.js';
import { servicesOf } from '../rpc-clients/service-list.js';
import { unlessInterrupted } from '../terminal/interruption.js';
import { ClusterConnection, type ConnectionDeps } from './cluster-connection.js';
import { assertJoinRecordUsable } from './damaged-record.js';
import { findAssignment, type JoiningNode } from './find-assignment.js';
import { readRaftIdentity, STANDING_QUERY, type Standing, sortedList, standingOf } from './standing.js';

export interface JoinDeps extends ConnectionDeps {
  readonly disk: Disk;
  readonly isEmbedded: boolean;
  readonly signal: AbortSignal;
  /** Called after each attempt that has to be repeated. */
  readonly onWaiting: (waitingFor: string) => void;
}

const RETRY_MS = { first: 100, longest: 1_000 } as const;
/** No warning is logged during this time, because nodes that are started together find each other within it. */
const QUIET_MS = 2_000;
const REPEAT_WARNING_MS = 30_000;

/** Errors: those of findAssignment(), lockDataDirectory() and startRpcServer(); INTERRUPTED. */
export async function awaitAssignment(deps: JoinDeps): Promise<void> {
  const { loaded, disk, log, signal } = deps;
  const path = loaded.config.data_path;
  const lock = await lockDataDirectory(path, disk, deps);
  await using _lock = { [Symbol.asyncDispose]: () => lock.release() };
  await removeStaleServerFile(disk, path);
  assertJoinRecordUsable(loaded, (warning) => log.warn(warning));
  const stored = readJoinRecord(path);
  let node = await readJoiningNode(loaded, stored, disk);
  if (stored === undefined && node.nodeId === undefined && !node.isRecordDamaged)
    await writeJsonFile(disk, path, JOIN_FILE, node.record);
  const own = { processId: node.processId, list: node.record.list, hasMetaRole: node.roles.includes('meta') };
  await using _rpc = await listen(() => standingOf(node, own), deps);
  await using cluster = new ClusterConnection(deps);
  /** Returns what the node is waiting for, or undefined once it can start. */
  const attempt = async (): Promise<string | undefined> => {
    const { record, waitingFor, warning } = await findAssignment(node, cluster);
    if (record === undefined) return waitingFor;
    signal.throwIfAborted(); // after an abort, the directory lock may be released, so do not write
    // An unchanged record is not written, so that a node with a full disk can start.
    if (JSON.stringify(record) !== JSON.stringify(readJoinRecord(path)))
      await writeJsonFile(disk, path, JOIN_FILE, record);
    node = { ...node, record };
    if (record.assignment === undefined) {
      if (warning) log.warn(warning);
      return 'waiting for an id';
    }
    const missing = await missingJournalNodes(loaded, record, cluster.lastMeta);
    if (missing === undefined && warning) log.warn(warning);
    return missing;
  };
  await repeatWhileWaiting(attempt, deps);
}

/**
 * Starts a temporary gRPC server that tells other joining nodes this node's state. It declares the services of the
 * node's roles, so that their callers get UNAVAILABLE, and try another node.
 */
function listen(standing: () => Standing, { loaded: { config }, tls, log, clock }: JoinDeps): Promise<RpcServer> {
  const { bind, secret, additional_secret: additionalSecret } = config.grpc;
  const refuseWhileStarting = async (): Promise<never> => {
    throw stillStarting();
  };
  const ask = async (query: string) => (query === STANDING_QUERY ? standing() : refuseWhileStarting());
  const services = servicesOf((role) => config.roles.includes(role));
  return startRpcServer(
    { bind, secret, additionalSecret, tls: tls?.server, services, closeDeadlineMs: 100 },
    {
      log,
      clock,
      answers: { ask, broker: refuseWhileStarting, clients: refuseWhileStarting, change: refuseWhileStarting },
      activity: () => 'it has not joined its cluster yet',
    },
  );
}

/** Collects what the settings and the data directory say about this node. `stored` is the content of join.json. */
async function readJoiningNode(
  { config, given }: LoadedConfig,
  stored: JoinRecord | undefined,
  disk: Disk,
): Promise<JoiningNode> {
  const path = config.data_path;
  const identity = await readDirectoryIdentity(path, disk).catch((error: unknown) => {
    // With an assignment, a damaged identity is left to the repair at startup.
    if (stored?.assignment === undefined) throw error;
  });
  // Reject a changed cluster_name now. The certificates are derived from it, so the node would otherwise wait forever.
  if (identity && stored?.cluster_name !== config.cluster_name)
    await checkDataDirectory(
      { path, clusterName: config.cluster_name, nodeId: identity.node_id, metadata: config.meta.backend },
      disk,
    );
  if (!stored?.assignment && !identity)
    for (const directory of config.journal.data_dirs)
      if (await disk.exists(join(directory, 'journal.json')))
        throw new RuntimeError(
          'DATA_PATH_MISMATCH',
          `${path} is empty, but ${directory} (journal.data_dirs) belongs to an earlier node. Mount the disk of data_path; or, if it is lost, move the journal directories aside`,
        );
  return {
    record: {
      id: (stored?.assignment ? stored.id : identity?.id) ?? stored?.id ?? randomUUID(),
      cluster_name: config.cluster_name,
      list: sortedList(config),
      from_secret: config.grpc.tls.from_secret === true,
      cluster_id: stored?.cluster_id,
      assignment: stored?.assignment,
    },
    isRecordDamaged: joinRecordDamage(path) !== undefined,
    nodeId: identity?.node_id,
    raft: await readRaftIdentity(path),
    known: await readKnownMembers(path),
    processId: randomUUID(),
    roles: [...config.roles],
    wantsVote: !given.has('roles') || [given.get('roles')].flat().includes('meta'),
    bootstrap: config.meta.bootstrap,
    machine: hostname(),
  };
}

/** Repeats `attempt` until it returns nothing to wait for. */
async function repeatWhileWaiting(attempt: () => Promise<string | undefined>, deps: JoinDeps): Promise<void> {
  const { loaded, clock, log, signal } = deps;
  const startMs = clock.now();
  let last = { text: '', atMs: startMs };
  for (let delayMs: number = RETRY_MS.first; ; delayMs = Math.min(2 * delayMs, RETRY_MS.longest)) {
    const waitingFor = await unlessInterrupted(signal, 'the node has not joined its cluster', attempt).catch(
      (error: unknown) => {
        if (signal.aborted || !isRetryable(error)) throw error;
        return `waiting for the metadata: ${errorMessage(error)}`;
      },
    );
    if (waitingFor === undefined) return;
    deps.onWaiting(waitingFor);
    const nowMs = clock.now();
    if (nowMs - startMs >= QUIET_MS && (waitingFor !== last.text || nowMs - last.atMs >= REPEAT_WARNING_MS)) {
      last = { text: waitingFor, atMs: nowMs };
      log.warn(waitingFor);
      await writeServerFile({ ...deps, config: loaded.config, context: { stopSignal: signal }, waitingFor }, new Map());
    }
    await pause(clock, delayMs, signal);
  }
}

/**
 * Makes a broker-only node wait here until enough journal nodes run. The first broker creates the shards, which needs a
 * majority of their replicas, and its own startup step would time out.
 */
async function missingJournalNodes(
  { config: { storage, journal }, given }: LoadedConfig,
  { assignment }: JoinRecord,
  meta: MetaClient | undefined,
): Promise<string | undefined> {
  if (meta === undefined || storage.type !== 'journal' || assignment?.roles.join() !== 'broker') return undefined;
  if ((await meta.range({ prefix: JOURNAL_KEYS.shards }, { limit: 1 })).count > 0) return undefined;
  const { count } = await meta.range({ prefix: JOURNAL_KEYS.live });
  const defaultFactor = given.has('journal.replication_factor')
    ? 1
    : factorOfNewCluster(Object.keys(assignment.peers).length);
  const needed = quorumOf(Math.max(journal.replication_factor, defaultFactor));
  if (count >= needed) return undefined;
  return `waiting for nodes that store the messages: ${count} of at least ${needed} are running. Start them with --roles journal; or, to keep fewer replicas, lower journal.replication_factor on all nodes`;
}
