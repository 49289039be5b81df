// The gRPC client and server for the introductions that founders exchange during bootstrap.

import { type ChannelCredentials, Metadata, type ServerUnaryCall, type ServiceError, status } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { CHANNEL_OPTIONS } from '../client/endpoint-connections.js';
import { fromRpcFailure, toRpcFailure } from '../client/rpc-status.js';
import type { NodeId } from '../core/types.js';
import type { Introduce, Introduction, IntroductionHandler } from '../driver/bootstrap-handshake.js';
import { MetaError } from '../errors.js';
import {
  type MeetRequest,
  type MeetResponse,
  RaftPeerServiceClient,
  type RaftPeerServiceServer,
  Standing,
  type Introduction as WireIntroduction,
} from '../gen/robustmq/raft/v1/raft.js';
import { PROTOCOL } from './handshake.js';

const STANDINGS = { meeting: Standing.MEETING, agreed: Standing.AGREED, member: Standing.MEMBER } as const;

export function introductionToWire(introduction: Introduction, to: NodeId): WireIntroduction {
  const { cluster, node, incarnation, founders, standing, met, clusterId } = introduction;
  return {
    protocol: PROTOCOL,
    cluster,
    from: node,
    to,
    incarnation,
    founders: [...founders],
    standing: STANDINGS[standing],
    met: [...met].map(([id, known]) => ({ node: id, incarnation: known })),
    clusterId: clusterId ?? '',
  };
}

/** Decodes an introduction. Throws MetaError WRONG_CLUSTER if it is for another node or protocol version. */
export function introductionFromWire(wire: WireIntroduction | undefined, self: NodeId): Introduction {
  if (wire === undefined) throw wrongCluster('A node sent an empty introduction');
  const { protocol, cluster, from, to, incarnation, founders, met, clusterId } = wire;
  if (protocol !== PROTOCOL)
    throw wrongCluster(
      `Node ${from} speaks protocol ${protocol}, node ${self} ${PROTOCOL}: run the same version on both`,
    );
  if (to !== self)
    throw wrongCluster(`Node ${from} expects node ${to} at the address of node ${self}: correct its list of peers`);
  if (from === self) throw wrongCluster(`Two nodes have the id ${self}: give each node a unique id`);
  const standing = Object.entries(STANDINGS).find(([, code]) => code === wire.standing)?.[0] as
    | Introduction['standing'] // a key of STANDINGS
    | undefined;
  if (from < 1 || incarnation === '' || standing === undefined)
    throw wrongCluster(`Node ${from} sent an incomplete identity`);
  return {
    cluster,
    node: from,
    incarnation,
    founders,
    standing,
    met: new Map(met.map(({ node, incarnation: known }) => [node, known])),
    clusterId: clusterId === '' ? undefined : clusterId,
  };
}

function wrongCluster(what: string): MetaError {
  return new MetaError('WRONG_CLUSTER', `${what}.`);
}

/** The response timeout. The peer syncs its meta.json before it responds. */
const MEET_TIMEOUT_MS = 2_000;

export interface IntroduceOptions {
  readonly self: NodeId;
  readonly addresses: ReadonlyMap<NodeId, string>;
  readonly credentials: ChannelCredentials;
  readonly secret: string | undefined;
  readonly clock: Clock;
}

/** Uses a new connection for each introduction, so that reconnect backoff causes no delay. */
export function introduceOverGrpc({ self, addresses, credentials, secret, clock }: IntroduceOptions): Introduce {
  return async (peer, introduction) => {
    const address = addresses.get(peer);
    if (address === undefined) throw new MetaError('INVALID', `The address of node ${peer} is unknown.`);
    const options = { ...CHANNEL_OPTIONS, 'grpc.use_local_subchannel_pool': 1 };
    const client = new RaftPeerServiceClient(address, credentials, options);
    const metadata = new Metadata();
    if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
    try {
      const answer = await new Promise<WireIntroduction | undefined>((resolve, reject) => {
        const deadline = clock.wallTime() + MEET_TIMEOUT_MS;
        const request = { introduction: introductionToWire(introduction, peer) };
        client.meet(request, metadata, { deadline }, (failure, response) => {
          if (failure) reject(failure);
          else resolve(response.introduction);
        });
      });
      return introductionFromWire(answer, self);
    } catch (error) {
      // grpc-js only rejects with ServiceError
      throw error instanceof MetaError ? error : fromRpcFailure(error as ServiceError, address);
    } finally {
      client.close();
    }
  };
}

type Streams = Pick<RaftPeerServiceServer, 'deliver' | 'installSnapshot'>;

/**
 * A node's peer service. It responds to introductions from startup, and accepts Raft streams once the node belongs to a
 * cluster.
 */
export class PeerService {
  readonly service: RaftPeerServiceServer;
  readonly #node: NodeId;
  readonly #answer: IntroductionHandler;
  #streams: Streams | undefined;

  /** `answer` handles a peer's introduction and returns this node's. */
  constructor(node: NodeId, answer: IntroductionHandler) {
    this.#node = node;
    this.#answer = answer;
    this.service = {
      meet: (call, respond) => {
        this.#meet(call).then(
          (introduction) => respond(null, { introduction }),
          (error: unknown) => respond(toRpcFailure(error)),
        );
      },
      deliver: (call) => {
        if (this.#streams) this.#streams.deliver(call);
        else call.emit('error', { code: status.UNAVAILABLE, details: NO_MEMBER });
      },
      installSnapshot: (call, respond) => {
        if (this.#streams) this.#streams.installSnapshot(call, respond);
        else respond({ code: status.UNAVAILABLE, details: NO_MEMBER });
      },
    };
  }

  open(streams: Streams): void {
    this.#streams = streams;
  }

  async #meet({ request }: ServerUnaryCall<MeetRequest, MeetResponse>): Promise<WireIntroduction> {
    const other = introductionFromWire(request.introduction, this.#node);
    return introductionToWire(await this.#answer(other), other.node);
  }
}

const NO_MEMBER = 'This node belongs to no cluster yet.';
