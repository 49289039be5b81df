// Joins an existing cluster by trying each known member in turn until one responds.
//
// The node requests to be added as a learner with its own id and address. The request is idempotent. Once it has caught
// up, the node requests promotion.

import { Metadata, type ServiceError } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { CHANNEL_OPTIONS } from '../client/endpoint-connections.js';
import { NODE_ID_KEY } from '../client/grpc-metadata-keys.js';
import { fromRpcFailure } from '../client/rpc-status.js';
import type { Incarnation, NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import { ClusterClient, type MemberAddResponse } from '../gen/etcdserverpb/rpc.js';
import type { RpcCredentials } from '../rpc-credentials.js';
import { CLUSTER_KEY, INCARNATION_KEY, STOPS_KEY } from './etcd-member-api.js';

export interface JoinOptions {
  readonly node: NodeId;
  /** The name of the cluster to join. */
  readonly cluster: string;
  /** The host:port at which peers reach this node. */
  readonly address: string;
  /** The host:port of each known member. */
  readonly members: readonly string[];
  readonly credentials: RpcCredentials;
  readonly secret: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** The timeout for one member, and the delay between rounds. */
const ATTEMPT_MS = 3_000;
const PAUSE_MS = 500;

export interface JoinedCluster {
  readonly clusterId: string;
  /** The addresses of all members by node id. The configuration may list only some of them. */
  readonly addresses: ReadonlyMap<NodeId, string>;
}

/** Resolves when this node has been added. Rejects with a member's error, or with UNAVAILABLE on timeout. */
export async function joinCluster(
  options: JoinOptions & { readonly incarnation: Incarnation },
): Promise<JoinedCluster> {
  const response = await requestAnyMember(options, (client, metadata, deadline) => {
    metadata.set(NODE_ID_KEY, String(options.node));
    metadata.set(INCARNATION_KEY, options.incarnation);
    metadata.set(CLUSTER_KEY, Buffer.from(options.cluster));
    return new Promise<MemberAddResponse>((resolve, reject) => {
      const request = { peerURLs: [`http://${options.address}`], isLearner: true };
      client.memberAdd(request, metadata, { deadline }, (failure, answer) => {
        if (failure) reject(failure);
        else resolve(answer);
      });
    });
  });
  if (response.header) {
    const addresses = response.members.map(({ ID, peerURLs }) => [Number(ID), addressOf(peerURLs[0])] as const);
    return {
      clusterId: response.header.clusterId,
      addresses: new Map(addresses.filter(([, address]) => address !== '')),
    };
  }
  throw new MetaError('WRONG_CLUSTER', 'A member responded without a cluster id. Is it a metadata node?');
}

/** Resolves when this node is a voter. */
export async function promoteSelf(options: JoinOptions): Promise<void> {
  const promoted = requestAnyMember(options, (client, metadata, deadline) => {
    return new Promise<unknown>((resolve, reject) => {
      client.memberPromote({ ID: String(options.node) }, metadata, { deadline }, (failure, answer) => {
        if (failure) reject(failure);
        else resolve(answer);
      });
    });
  });
  await promoted.catch((error: unknown) => {
    // The node may already have been promoted, by another caller or by an attempt whose response was lost.
    if (!(error instanceof MetaError) || error.code !== 'NOT_LEARNER') throw error;
  });
}

/** Asks the leader to demote this stopping node, if that helps the remaining nodes keep a quorum. */
export async function demoteSelf(options: JoinOptions): Promise<void> {
  await requestAnyMember(options, (client, metadata, deadline) => {
    metadata.set(NODE_ID_KEY, String(options.node));
    metadata.set(STOPS_KEY, '1');
    return new Promise<unknown>((resolve, reject) => {
      client.memberAdd({ peerURLs: [], isLearner: true }, metadata, { deadline }, (failure, answer) => {
        if (failure) reject(failure);
        else resolve(answer);
      });
    });
  });
}

function addressOf(url: string | undefined): string {
  return url?.replace(/^https?:\/\//, '') ?? '';
}

async function requestAnyMember<Answer>(
  options: JoinOptions,
  send: (client: ClusterClient, metadata: Metadata, deadline: number) => Promise<Answer>,
): Promise<Answer> {
  const { members, credentials, secret, clock, logger, timeoutMs, signal } = options;
  const untilMs = clock.now() + timeoutMs;
  let last: unknown;
  do {
    // A node that is stopping, or is not yet a metadata node, cannot answer for the cluster. Try the other members too.
    let unsupported = 0;
    for (const address of members) {
      signal?.throwIfAborted();
      const client = new ClusterClient(address, credentials, CHANNEL_OPTIONS);
      const metadata = new Metadata();
      if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
      try {
        return await send(client, metadata, clock.wallTime() + Math.min(ATTEMPT_MS, timeoutMs));
      } catch (failure) {
        const error = fromRpcFailure(failure as ServiceError, address); // grpc-js only rejects with ServiceError
        if (error.code === 'NOT_SUPPORTED') unsupported++;
        else if (error.next === 'never') throw error;
        logger.debug({ address, error: errorMessage(error) }, 'a member has not accepted the request yet');
        last = error;
      } finally {
        client.close();
      }
    }
    if (unsupported === members.length) throw last;
    await pause(clock, PAUSE_MS, signal);
  } while (clock.now() < untilMs);
  const message = `No member (${members.join(', ')}) let node ${options.node} join within ${timeoutMs / 1000} s. A majority of them must be running and reachable. Last error: ${errorMessage(last)}`;
  throw new MetaError('UNAVAILABLE', message, { cause: last });
}
