import { type ChannelCredentials, type ServiceError, status } from '@grpc/grpc-js';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { CHANNEL_OPTIONS } from '../client/endpoint-connections.js';
import { channelCredentials } from '../client/first-byte-timeout.js';
import { fromRpcFailure, toRpcFailure } from '../client/rpc-status.js';
import type { InstallSnapshot, NodeId } from '../core/types.js';
import type { GroupId } from '../driver/group-id.js';
import type { GroupMessage, PeerReceiver, PeerTransport } from '../driver/peer-transport.js';
import type { StateSnapshot } from '../driver/state-machine-interface.js';
import { MetaError } from '../errors.js';
import {
  type DeliverRequest,
  RaftPeerServiceClient,
  type RaftPeerServiceServer,
} from '../gen/robustmq/raft/v1/raft.js';
import { type Caller, checkHandshake, handshake, type PeerIdentity, PROTOCOL, refuseRemoved } from './handshake.js';
import { ACK_INTERVAL_MS } from './one-way-failure-detector.js';
import { messageFromWire, snapshotFromWire, snapshotToWire } from './peer-message-codec.js';
import { PeerStream } from './peer-stream.js';
import { readSnapshot, StallTimer, writeSnapshot } from './snapshot-stream.js';

type DeliverCall = Parameters<RaftPeerServiceServer['deliver']>[0];

export interface GrpcPeerTransportOptions extends PeerIdentity {
  /** Sent with every call. The server that mounts `service` verifies it. */
  readonly secret?: string | undefined;
  /** Default: plaintext. */
  readonly credentials?: ChannelCredentials | undefined;
  /**
   * Fallback addresses. One is used if a peer is unreachable at its setPeers() address, or does not send its own
   * address.
   */
  readonly configured?: ReadonlyMap<NodeId, string>;
  /** The maximum size of the send queue per peer. Default 8 MiB, twice the core's in-flight window. */
  readonly queueBytesMax?: number;
  /** The idle timeout for a snapshot transfer, in milliseconds. Default 30,000. */
  readonly snapshotStallMs?: number;
}

export interface GrpcPeerTransportDeps {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger?: Logger;
  /** Returns a fallback address that takes precedence over `configured`. */
  readonly locate?: (peer: NodeId) => string | undefined;
}

export interface PeerStatistics {
  readonly peer: NodeId;
  readonly sent: number;
  readonly dropped: number;
  readonly queuedBytes: number;
  readonly connected: boolean;
}

const QUEUE_BYTES_MAX = 8 * MiB;
const SNAPSHOT_STALL_MS = 30_000;
/** The rate-limit window for logging, because a rejected node retries several times a second. */
const REFUSALS_MS = 60_000;

/**
 * A PeerTransport over gRPC. It opens one stream to each peer, and provides `service` for the peers' incoming streams.
 */
export class GrpcPeerTransport implements PeerTransport {
  readonly service: Pick<RaftPeerServiceServer, 'deliver' | 'installSnapshot'>;
  readonly #options: GrpcPeerTransportOptions;
  readonly #deps: Required<GrpcPeerTransportDeps>;
  readonly #credentials: ChannelCredentials;
  /** For each snapshot that is being sent, the function that abandons it, and its receiver. */
  readonly #snapshots = new Map<() => void, NodeId>();
  readonly #streams = new Map<NodeId, PeerStream>();
  #receiver: PeerReceiver | undefined;
  #received = 0;
  #isClosed = false;
  /** The members from setPeers(). */
  #members: ReadonlyMap<NodeId, string> = new Map();
  #retired: readonly NodeId[] = [];
  /** The streams that peers have opened. */
  readonly #incoming = new Map<DeliverCall, Caller>();
  /** The last rejected incarnation of each node, so that it is logged only once. */
  readonly #rejectedIncarnations = new Map<NodeId, string>();
  readonly #refusals: RateLimitedLog;

  constructor(options: GrpcPeerTransportOptions, deps: GrpcPeerTransportDeps) {
    this.#options = options;
    this.#deps = { logger: nullLogger, locate: () => undefined, ...deps };
    const refusals = { level: 'warn', linesMax: 2, windowMs: REFUSALS_MS } as const;
    this.#refusals = new RateLimitedLog(deps.clock, this.#deps.logger, refusals);
    this.#credentials = channelCredentials(options.credentials);
    this.service = {
      deliver: (call) => this.#deliver(call),
      installSnapshot: (call, answer) => this.#install(call, answer),
    };
  }

  /** The number of messages received since startup. */
  get received(): number {
    return this.#received;
  }

  get statistics(): PeerStatistics[] {
    return [...this.#streams].map(([peer, stream]) => ({ peer, ...stream.statistics }));
  }

  start(receiver: PeerReceiver): void {
    this.#receiver = receiver;
  }

  setPeers(peers: ReadonlyMap<NodeId, string>, retired: readonly NodeId[] = []): void {
    this.#members = peers;
    this.#retired = retired;
    // Notify removed nodes immediately. A learner sends no requests, so it would never find out from a rejection.
    for (const [call, { from }] of this.#incoming) this.#rejectIfRemoved(call, from);
    this.#openStreams();
  }

  /**
   * Maintains a stream to each member, and to each node that has connected to this one. The second kind is needed if
   * this node's log ends before the leader joined. This node then does not know the leader as a member, but must
   * respond to it to receive the rest of the log.
   */
  #openStreams(): void {
    if (this.#isClosed) return;
    const { configured } = this.#options;
    const peers = new Map<NodeId, string>();
    for (const { from, address = configured?.get(from) } of this.#incoming.values())
      if (address !== undefined) peers.set(from, address);
    for (const [member, address] of this.#members) peers.set(member, address);
    for (const [peer, stream] of this.#streams) {
      if (peers.get(peer) === stream.address) continue;
      stream.close();
      this.#streams.delete(peer);
    }
    for (const [peer, address] of peers) {
      if (!this.#streams.has(peer)) this.#streams.set(peer, this.#open(peer, address));
    }
  }

  addressOf(peer: NodeId): string | undefined {
    return this.#streams.get(peer)?.connectedAddress;
  }

  send(to: NodeId, messages: readonly GroupMessage[]): void {
    const stream = this.#streams.get(to);
    if (stream) stream.send(messages);
    else this.#receiver?.unreachable(to);
  }

  async sendSnapshot(group: GroupId, message: InstallSnapshot, snapshot: StateSnapshot): Promise<void> {
    const { to } = message;
    const address = this.#streams.get(to)?.dialled;
    if (address === undefined) throw new MetaError('UNAVAILABLE', `Node ${to} is not a peer of this node.`);
    if (this.#options.incarnations.expected(to) === undefined)
      throw new MetaError('UNAVAILABLE', `Node ${to} has not connected yet.`);
    // Use a dedicated connection, so that a large snapshot does not block heartbeats. It has no keepalive, because on
    // a slow link a ping would wait behind the chunks. The peer's message stream detects a dead peer instead.
    const options = { ...CHANNEL_OPTIONS, 'grpc.use_local_subchannel_pool': 1, 'grpc.keepalive_time_ms': -1 };
    const client = new RaftPeerServiceClient(address, this.#credentials, options);
    try {
      await this.#stream(client, { header: snapshotToWire(group, message), chunks: snapshot.chunks() }, to);
    } catch (error) {
      // grpc-js only rejects with ServiceError
      throw error instanceof MetaError ? error : fromRpcFailure(error as ServiceError, address);
    } finally {
      client.close();
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const stream of this.#streams.values()) stream.close();
    this.#streams.clear();
    this.#receiver = undefined;
  }

  #open(peer: NodeId, address: string): PeerStream {
    const { secret, configured, queueBytesMax = QUEUE_BYTES_MAX } = this.#options;
    const { clock, prng, logger, locate } = this.#deps;
    return new PeerStream({
      self: this.#options,
      peer,
      address,
      otherAddress: () => locate(peer) ?? configured?.get(peer),
      secret,
      credentials: this.#credentials,
      queueBytesMax,
      clock,
      prng: prng.fork(`peer ${peer}`),
      logger,
      unreachable: () => this.#receiver?.unreachable(peer),
      removed: () => this.#receiver?.removed(peer),
      disconnected: () => {
        for (const [abandon, to] of this.#snapshots) if (to === peer) abandon();
        this.#receiver?.disconnected(peer);
      },
    });
  }

  #stream(client: RaftPeerServiceClient, snapshot: Parameters<typeof writeSnapshot>[1], to: NodeId): Promise<void> {
    const { secret, snapshotStallMs = SNAPSHOT_STALL_MS } = this.#options;
    return new Promise((resolve, reject) => {
      const call = client.installSnapshot(handshake(this.#options, to, secret), (failure) => {
        stall.cancel();
        this.#snapshots.delete(abandon);
        if (failure) reject(failure);
        else resolve();
      });
      const abandon = (): void => {
        reject(new MetaError('UNAVAILABLE', `The connection to node ${to} was lost during a snapshot transfer.`));
        call.cancel();
      };
      this.#snapshots.set(abandon, to);
      const stall = new StallTimer(this.#deps.clock, snapshotStallMs, () => {
        reject(new MetaError('DEADLINE', `The snapshot transfer to node ${to} stalled for ${snapshotStallMs} ms.`));
        call.cancel();
      });
      writeSnapshot(call, snapshot, () => stall.alive()).catch((error: unknown) => {
        // If the peer ended the call, let its status reject first, because it is more informative than the write error.
        call.cancel();
        stall.cancel();
        this.#deps.clock.setImmediate(() => reject(error));
      });
    });
  }

  #deliver(call: DeliverCall): void {
    const peer = checkHandshake(this.#options, call.metadata);
    if ('code' in peer) {
      this.#refusals.log({ caller: call.getPeer(), reason: peer.details }, 'rejected a peer connection');
      call.emit('error', peer);
      return;
    }
    if (this.#rejectIfRemoved(call, peer.from)) return;
    // Nothing is read until the peer is admitted; the call buffers incoming data.
    this.#admit(peer).then(
      () => this.#accept(call, peer),
      (error: unknown) => call.emit('error', { ...toRpcFailure(error), details: errorMessage(error) }),
    );
  }

  /** Verifies the peer's incarnation, and logs a mismatch once. */
  async #admit({ from, incarnation }: Caller): Promise<void> {
    try {
      await this.#options.incarnations.learn(from, incarnation);
    } catch (error) {
      if (this.#rejectedIncarnations.get(from) !== incarnation) {
        this.#rejectedIncarnations.set(from, incarnation);
        this.#deps.logger.error({ peer: from, error: errorMessage(error) }, 'rejected a node');
      }
      throw error;
    }
  }

  /** Rejects the call if the node was removed. Returns whether it was. */
  #rejectIfRemoved(call: DeliverCall, from: NodeId): boolean {
    const isRetired = this.#retired.includes(from);
    if (isRetired) call.emit('error', refuseRemoved(from));
    return isRetired;
  }

  #accept(call: DeliverCall, peer: Caller): void {
    if (this.#rejectIfRemoved(call, peer.from)) return; // removed during admission
    this.#incoming.set(call, peer);
    this.#openStreams();
    this.#streams.get(peer.from)?.connectNow();
    const { clock } = this.#deps;
    const answer = { protocol: PROTOCOL, incarnation: this.#options.incarnations.own };
    let ackedMs = clock.now();
    call.on('data', (request: DeliverRequest) => {
      if (!this.#incoming.has(call)) return; // already rejected as removed
      if (clock.now() - ackedMs >= ACK_INTERVAL_MS) {
        ackedMs = clock.now();
        call.write(answer);
      }
      try {
        this.#receive(peer.from, request);
      } catch (error) {
        call.emit('error', {
          code: status.INVALID_ARGUMENT,
          details: `A message cannot be read: ${errorMessage(error)}.`,
        });
      }
    });
    // The peer disconnected, and will reconnect by itself.
    const left = () => {
      if (this.#incoming.delete(call)) this.#openStreams();
    };
    for (const event of ['error', 'cancelled', 'end']) call.on(event, left);
    call.on('end', () => call.end());
    call.write(answer);
  }

  #receive(from: NodeId, request: DeliverRequest): void {
    const messages: GroupMessage[] = [];
    for (const wire of request.messages) {
      // A node may send only its own messages.
      if (wire.from !== from || wire.to !== this.#options.node) throw new RangeError(`from ${wire.from} to ${wire.to}`);
      messages.push(messageFromWire(wire));
    }
    this.#received += messages.length;
    if (this.#streams.get(from)?.acceptsMessages() !== false) this.#receiver?.receive(messages);
  }

  #install(...[call, answer]: Parameters<RaftPeerServiceServer['installSnapshot']>): void {
    const peer = checkHandshake(this.#options, call.metadata);
    if ('code' in peer) {
      answer(peer);
      return;
    }
    const receiver = this.#receiver;
    const taken = receiver
      ? this.#admit(peer).then(() => receiveSnapshot(receiver, call, { from: peer.from, to: this.#options.node }))
      : Promise.reject(new MetaError('UNAVAILABLE', 'This node has not started its groups yet.'));
    taken.then(
      () => answer(null, {}),
      (error: unknown) => answer(toRpcFailure(error)),
    );
  }
}

async function receiveSnapshot(
  receiver: PeerReceiver,
  call: Parameters<RaftPeerServiceServer['installSnapshot']>[0],
  between: { readonly from: NodeId; readonly to: NodeId },
): Promise<void> {
  const { header, chunks } = await readSnapshot(call);
  const { group, message } = snapshotFromWire(header, between);
  await receiver.receiveSnapshot(group, message, chunks);
}
