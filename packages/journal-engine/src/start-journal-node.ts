// Starts a member of a replicated journal whose nodes have fixed addresses.

import { systemClock } from '@robustmq/stdx/clock';
import { JournalError } from './model/errors.js';
import type { JournalOptions } from './model/options.js';
import { JOURNAL_SERVICES, type JournalRpcMount, mountJournalService } from './service/journal-grpc-server.js';
import { type RunningJournal, type StartJournalDeps, startJournal } from './start-journal.js';
import {
  GrpcReplicaTransport,
  type GrpcReplicaTransportOptions,
  REPLICA_SERVICES,
} from './transport/grpc-replica-transport.js';
import { REPLICA_SERVICE } from './transport/grpc-service-definitions.js';

const DEFAULT_REPLICAS = 3;

/** The services that startJournalNode() mounts, for a server that must declare them in advance. */
export const JOURNAL_NODE_SERVICES: typeof JOURNAL_SERVICES = [...JOURNAL_SERVICES, ...REPLICA_SERVICES];

export interface JournalNodeOptions
  extends JournalOptions,
    Pick<GrpcReplicaTransportOptions, 'secret' | 'credentials'> {
  readonly clusterName: string;
  readonly nodeId: number;
  /** The gRPC host:port of every journal node by its id, including this node. */
  readonly peers: Readonly<Record<number, string>>;
  /** The number of replicas of each new shard. Default: 3, or the number of peers if there are fewer. */
  readonly replicationFactor?: number;
}

export interface JournalNodeDeps extends Omit<StartJournalDeps, 'transport'> {
  /** The gRPC server that listens on this node's address in `peers`. */
  readonly rpc: JournalRpcMount;
}

/**
 * Starts a journal that replicates to its peers and serves RemoteShardStorage clients. Throws the errors of
 * startJournal().
 */
export async function startJournalNode(options: JournalNodeOptions, deps: JournalNodeDeps): Promise<RunningJournal> {
  const { peers, secret, credentials, ...journalOptions } = options;
  const { clusterName, nodeId } = options;
  const { rpc, clock = systemClock } = deps;
  if (peers?.[nodeId] === undefined)
    throw new JournalError('INVALID_OPTION', `peers has no address for node ${nodeId}: list every node, this one too`);
  const { replicationFactor = Math.min(DEFAULT_REPLICAS, Object.keys(peers).length) } = options;
  const transport = new GrpcReplicaTransport(
    { clusterName, nodeId, secret, credentials },
    { clock, addressOf: async (node) => peers[node] },
  );
  rpc.mount(REPLICA_SERVICE, transport.service);
  const journal = await startJournal({ ...journalOptions, replicationFactor }, { ...deps, transport }).catch(
    async (error: unknown) => {
      await transport.close();
      throw error;
    },
  );
  const { storage, claims, onShardReleased, close: closeJournal } = journal;
  const service = mountJournalService({ clusterName, nodeId }, { ...deps, storage, claims, onShardReleased, clock });
  const close = async (): Promise<void> => {
    await journal.handOver();
    service.close();
    await closeJournal().finally(() => transport.close());
  };
  return Object.assign(journal, { close, [Symbol.asyncDispose]: close });
}
