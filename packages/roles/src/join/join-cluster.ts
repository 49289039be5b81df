// The step before the startup of a node with `join`. It locks the data directory, answers the other nodes, and repeats
// findAssignment() until join.json names the node's id and peers.

import { randomUUID } from 'node:crypto';
import { connect } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import {
  connectMeta,
  type DisposableMetaClient,
  fetchMembership,
  type MemberEndpoint,
  type MembershipStatus,
  type MetaClient,
  MetaError,
} from '@robustmq/meta-raft/client';
import {
  type Address,
  type Config,
  formatAddress,
  isWildcard,
  JOIN_FILE,
  type JoinRecord,
  type LoadedConfig,
  lockDataDirectory,
  parseAddress,
  type RunContext,
  RuntimeError,
  readDirectoryIdentity,
  readJoinRecord,
  startRpcServer,
} from '@robustmq/node-runtime';
import { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { loadClusterTls } from '@robustmq/node-runtime/tls';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { type Disk, nodeDisk } from '@robustmq/wal';
import { writeJsonFile } from '../data-directory/atomic-json-write.js';
import { preserveOwnership } from '../data-directory/file-ownership.js';
import { readKnownMembers } from '../data-directory/member-address-cache.js';
import { writeServerFile } from '../data-directory/server-address-file.js';
import { removePredecessor } from '../departure/remove-predecessor.js';
import { quorumOf } from '../fault-tolerance/outages.js';
import { isRetryable } from '../rpc-clients/retry-until-ready.js';
import { unlessInterrupted } from '../terminal/interruption.js';
import { type Attempt, findAssignment, type JoinEnvironment, type JoiningNode } from './find-assignment.js';
import type { Probe } from './founding-decision.js';
import { readRaftIdentity, STANDING_QUERY, sortedList, standingOf, standingSchema } from './standing.js';

export interface JoinDeps {
  readonly log: Logger;
  readonly context: Pick<RunContext, 'stopSignal'>;
  /** An application waits for its start, so that has a deadline. */
  readonly isEmbedded: boolean;
}

const RETRY_MS = { first: 100, longest: 1_000 } as const;
/** Nodes that are started together need no warning. */
const QUIET_MS = 2_000;
const REPEAT_WARNING_MS = 30_000;
const CONNECT_MS_MAX = 2_000;

/** Errors: those of findAssignment(), lockDataDirectory() and startRpcServer(); INTERRUPTED; START_DEADLINE. */
export async function joinCluster(loaded: LoadedConfig, deps: JoinDeps): Promise<void> {
  const { config } = loaded;
  const { data_path: path, grpc } = config;
  const tls = await loadClusterTls(config);
  const disk = nodeDisk();
  using _ownership = preserveOwnership(config);
  const lock = await lockDataDirectory(path, disk);
  await using _lock = { [Symbol.asyncDispose]: () => lock.release() };
  const stored = readJoinRecord(path);
  let node = await readJoiningNode(config, stored, disk);
  if (stored === undefined && node.nodeId === undefined) await writeJsonFile(disk, path, JOIN_FILE, node.record);
  const { processId, roles } = node;
  const starting = async (): Promise<never> => {
    throw new RuntimeError('USAGE', 'it is still starting');
  };
  const ask = async (query: string) =>
    query === STANDING_QUERY
      ? standingOf(node, { processId, list: node.record.list, hasMetaRole: roles.includes('meta') })
      : starting();
  await using _rpc = await startRpcServer(
    {
      bind: grpc.bind,
      secret: grpc.secret,
      additionalSecret: grpc.additional_secret,
      tls: tls?.server,
      services: [],
      closeDeadlineMs: 100,
    },
    { log: deps.log, answers: { ask, broker: starting, clients: starting, change: starting } },
  );
  const known = (await readKnownMembers(path))?.addresses ?? [];
  await using cluster = new ClusterConnection(loaded, {
    secret: grpc.secret,
    credentials: tls?.client,
    known,
    log: deps.log,
  });
  const attempt = async (): Promise<Attempt> => {
    const found = await findAssignment(node, cluster);
    if (found.record === undefined) return found;
    // An unchanged record is not written, so that a node with a full disk can start.
    if (JSON.stringify(found.record) !== JSON.stringify(readJoinRecord(path)))
      await writeJsonFile(disk, path, JOIN_FILE, found.record);
    node = { ...node, record: found.record };
    const waitingFor = await cluster.missingJournalNodes(found.record);
    return waitingFor === undefined ? found : { waitingFor };
  };
  await repeat(attempt, { ...deps, config, disk });
}

async function readJoiningNode(config: Config, stored: JoinRecord | undefined, disk: Disk): Promise<JoiningNode> {
  const path = config.data_path;
  // With an assignment, a damaged identity is left to the repair at startup.
  const identity = stored?.assignment ? undefined : await readDirectoryIdentity(path, disk);
  if (!stored?.assignment && !identity)
    for (const directory of config.journal.data_dirs)
      if (await disk.exists(join(directory, 'journal.json')))
        throw new RuntimeError(
          'DATA_PATH_MISMATCH',
          `${path} is empty, but ${directory} (journal.data_dirs) belongs to an earlier node. Mount the disk of data_path; or, if it is lost, move the journal directories aside`,
        );
  return {
    record: {
      id: identity?.id ?? stored?.id ?? randomUUID(),
      cluster_name: config.cluster_name,
      list: sortedList(config),
      from_secret: config.grpc.tls.from_secret === true,
      cluster_id: stored?.cluster_id,
      assignment: stored?.assignment,
    },
    nodeId: identity?.node_id,
    raft: await readRaftIdentity(path),
    knownRaftId: (await readKnownMembers(path))?.clusterId,
    processId: randomUUID(),
    roles: [...config.roles],
    bootstrap: config.meta.bootstrap,
    machine: hostname(),
  };
}

async function repeat(
  attempt: () => Promise<Attempt>,
  deps: JoinDeps & { readonly config: Config; readonly disk: Disk },
): Promise<void> {
  const { config, log, context, isEmbedded } = deps;
  const startMs = clock.now();
  let last = { text: '', atMs: startMs };
  for (let delayMs: number = RETRY_MS.first; ; delayMs = Math.min(2 * delayMs, RETRY_MS.longest)) {
    const { waitingFor } = await unlessInterrupted(
      context.stopSignal,
      'the node has not joined its cluster',
      attempt,
    ).catch((error: unknown) => {
      if (context.stopSignal.aborted || !isRetryable(error)) throw error;
      return { waitingFor: `waiting for the metadata: ${errorMessage(error)}` };
    });
    if (waitingFor === undefined) return;
    const nowMs = clock.now();
    if (isEmbedded && nowMs - startMs >= config.start.deadline_ms)
      throw new RuntimeError('START_DEADLINE', `this node has not joined its cluster: ${waitingFor}`);
    if (nowMs - startMs >= QUIET_MS && (waitingFor !== last.text || nowMs - last.atMs >= REPEAT_WARNING_MS)) {
      last = { text: waitingFor, atMs: nowMs };
      log.warn(waitingFor);
      await writeServerFile({ ...deps, waitingFor }, new Map());
    }
    await pause(clock, delayMs, context.stopSignal);
  }
}

interface ConnectionDeps extends Pick<MemberEndpoint, 'credentials'> {
  readonly secret: string | undefined;
  /** The metadata nodes that this node has reached before. */
  readonly known: readonly string[];
  readonly log: Logger;
}

class ClusterConnection implements JoinEnvironment, AsyncDisposable {
  readonly #loaded: LoadedConfig;
  readonly #deps: ConnectionDeps;
  readonly #calls: NodeCalls;
  #client: { readonly endpoints: string; readonly meta: DisposableMetaClient } | undefined;

  constructor(loaded: LoadedConfig, deps: ConnectionDeps) {
    this.#loaded = loaded;
    this.#deps = deps;
    this.#calls = new NodeCalls({ secret: deps.secret, credentials: deps.credentials });
  }

  readonly newClusterId = randomUUID;

  async probe(address: string): Promise<Probe> {
    try {
      const standing = standingSchema.parse(await this.#calls.ask(address, { question: STANDING_QUERY, input: {} }));
      return { address, standing };
    } catch (error) {
      // Only a version without `join` rejects the query, and such a node has an id.
      if (error instanceof RuntimeError && error.code === 'USAGE')
        return { address, standing: { processId: address, state: 'member', list: [], hasMetaRole: true } };
      return { address, error: errorMessage(error) };
    }
  }

  membership(): Promise<MembershipStatus | undefined> {
    const { config } = this.#loaded;
    const { secret, credentials, known } = this.#deps;
    const query = { endpoints: [...sortedList(config), ...known], groups: config.meta.groups, secret, credentials };
    return fetchMembership(query).catch(() => undefined);
  }

  meta({ members }: MembershipStatus): MetaClient {
    const { secret, credentials } = this.#deps;
    const endpoints = members.flatMap(({ progress }) => progress?.endpoint ?? []);
    if (this.#client?.endpoints !== endpoints.join()) {
      void this.#client?.meta.close();
      this.#client = {
        endpoints: endpoints.join(),
        meta: connectMeta({ endpoints, ...(secret && { secret }), ...(credentials && { credentials }) }),
      };
    }
    return this.#client.meta;
  }

  async ownAddress({ members, leader }: MembershipStatus, entry: string | undefined) {
    const { config, given } = this.#loaded;
    const { bind, advertise } = config.grpc;
    const at = (host: string) => formatAddress({ host, port: bind.port });
    if (advertise && given.has('grpc.advertise')) return { address: formatAddress(advertise), is_detected: false };
    if (given.has('advertise_host')) return { address: at(config.advertise_host), is_detected: false };
    if (entry !== undefined || !isWildcard(bind.host)) return { address: entry ?? at(bind.host), is_detected: false };
    // In a container, the host name often does not resolve elsewhere.
    const endpoint = members.find(({ id }) => id === leader)?.progress?.endpoint;
    const host = await localHostTowards(parseAddress(endpoint ?? ''), bind.host === '0.0.0.0' ? 4 : 0);
    return { address: at(host), is_detected: true };
  }

  async removePredecessor(id: number, membership: MembershipStatus): Promise<string | undefined> {
    const { secret, credentials, log } = this.#deps;
    const access = { clock, meta: this.meta(membership), calls: this.#calls, membership: async () => membership };
    const obstacle = await removePredecessor(id, access, { secret, credentials });
    if (obstacle === undefined)
      log.warn(
        { predecessor: id },
        `this node has an empty data directory, and replaces node ${id}, which had its address`,
      );
    return obstacle;
  }

  /** The first broker creates the shards, which needs a majority of their replicas. Its start has a deadline. */
  async missingJournalNodes({ assignment }: JoinRecord): Promise<string | undefined> {
    const { storage, journal } = this.#loaded.config;
    const meta = this.#client?.meta;
    if (meta === undefined || storage.type !== 'journal' || assignment?.roles.join() !== 'broker') return undefined;
    if ((await meta.range({ prefix: JOURNAL_KEYS.shards }, { limit: 1 })).count > 0) return undefined;
    const { count } = await meta.range({ prefix: JOURNAL_KEYS.live });
    const needed = quorumOf(journal.replication_factor);
    if (count >= needed) return undefined;
    return `waiting for nodes that store the messages: ${count} of at least ${needed} are running. Start them with --roles journal`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client?.meta.close();
  }
}

/** Returns the local address of a connection to `peer`. Errors: MetaError UNAVAILABLE. */
function localHostTowards(peer: Address | undefined, family: 0 | 4): Promise<string> {
  return new Promise((resolve, reject) => {
    const fail = (why: string) => reject(new MetaError('UNAVAILABLE', `The leader cannot be reached: ${why}.`));
    if (peer === undefined) return fail('it has no address');
    const socket = connect({ ...peer, family, timeout: CONNECT_MS_MAX }, () => {
      resolve(`${socket.localAddress}`);
      socket.destroy();
    });
    socket.on('timeout', () => socket.destroy(new Error('no response')));
    socket.on('error', (error) => fail(error.message));
  });
}
