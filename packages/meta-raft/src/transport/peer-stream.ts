import { type ChannelCredentials, type ClientDuplexStream, type ServiceError, status } from '@grpc/grpc-js';
import { Backoff } from '@robustmq/stdx/backoff';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { CHANNEL_OPTIONS } from '../client/endpoint-connections.js';
import { rpcErrorMessage } from '../client/rpc-status.js';
import type { NodeId } from '../core/types.js';
import type { GroupMessage } from '../driver/peer-transport.js';
import { type DeliverRequest, type DeliverResponse, RaftPeerServiceClient } from '../gen/robustmq/raft/v1/raft.js';
import { handshake, isRemovalError, type PeerIdentity } from './handshake.js';
import { OneWayFailureDetector } from './one-way-failure-detector.js';
import { messageBytes, messageToWire } from './peer-message-codec.js';

export interface PeerStreamInit {
  readonly self: PeerIdentity;
  readonly peer: NodeId;
  /** host:port. */
  readonly address: string;
  /** Returns a fallback address, which is tried if the peer is unreachable at `address`. */
  readonly otherAddress: () => string | undefined;
  readonly secret: string | undefined;
  readonly credentials: ChannelCredentials;
  /** The maximum size of the send queue. Further messages are dropped. */
  readonly queueBytesMax: number;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly unreachable: () => void;
  readonly removed: () => void;
  readonly disconnected: () => void;
}

type PeerCall = ClientDuplexStream<DeliverRequest, DeliverResponse>;

type StreamPhase =
  /** The peer has not responded yet. Messages to a known peer are already sent in this phase. */
  | {
      readonly phase: 'connecting';
      readonly call: PeerCall;
      readonly isPeerKnown: boolean;
      readonly timer: Timer;
    }
  | { readonly phase: 'connected'; readonly call: PeerCall }
  | { readonly phase: 'waiting'; readonly timer: Timer }
  | { readonly phase: 'closed' };

type StreamFailure = Pick<ServiceError, 'code' | 'details'> & { readonly metadata?: ServiceError['metadata'] };

const RECONNECT_BACKOFF = { firstMs: 50, longestMs: 1000 };
/**
 * The connect timeout, after which a new connection is opened. After packet loss, TCP can take up to a minute to retry
 * the old one.
 */
const CONNECT_MS_MAX = 3_000;

/**
 * The outgoing message stream to one peer. It never retransmits: messages on a broken stream are lost, and Raft resends
 * what it needs.
 */
export class PeerStream {
  readonly address: string;
  readonly #init: PeerStreamInit;
  #dialled: string;
  /** The address at which the peer last responded. */
  #lastGoodAddress: string | undefined;
  #client: RaftPeerServiceClient;
  readonly #backoff: Backoff;
  readonly #oneWay = new OneWayFailureDetector();
  #phase: StreamPhase;
  #queuedBytes = 0;
  #sent = 0;
  #dropped = 0;
  /** The last failure reason for each dialled address. */
  readonly #lastFailures = new Map<string, string>();

  constructor(init: PeerStreamInit) {
    this.#init = init;
    this.address = init.address;
    this.#dialled = init.address;
    this.#client = this.#openClient();
    this.#backoff = new Backoff(RECONNECT_BACKOFF, init.prng);
    this.#phase = this.#connect();
  }

  /** The address currently being dialled. */
  get dialled(): string {
    return this.#dialled;
  }

  /** The peer's address while it is connected; otherwise undefined. */
  get connectedAddress(): string | undefined {
    return this.#phase.phase === 'connected' ? this.#dialled : undefined;
  }

  get statistics(): {
    readonly sent: number;
    readonly dropped: number;
    readonly queuedBytes: number;
    readonly connected: boolean;
  } {
    const connected = this.#phase.phase === 'connected';
    return { sent: this.#sent, dropped: this.#dropped, queuedBytes: this.#queuedBytes, connected };
  }

  /** Sends messages. Drops and reports them if the queue is full or there is no stream. */
  send(messages: readonly GroupMessage[]): void {
    const phase = this.#phase;
    // Send nothing until the peer's incarnation is pinned. If it is already pinned, messages can be sent before the
    // peer responds. That is safe because the handshake names the incarnation, so any other node would reject the
    // stream.
    const isOpen = phase.phase === 'connected' || (phase.phase === 'connecting' && phase.isPeerKnown);
    if (!isOpen) {
      this.#drop(messages.length);
      return;
    }
    let bytes = 0;
    for (const { message } of messages) bytes += messageBytes(message);
    // An empty queue accepts any frame, so that an oversized frame is not dropped forever.
    if (this.#queuedBytes > 0 && this.#queuedBytes + bytes > this.#init.queueBytesMax) {
      this.#drop(messages.length);
      return;
    }
    this.#queuedBytes += bytes;
    this.#sent += messages.length;
    this.#oneWay.sent();
    phase.call.write({ messages: messages.map(messageToWire) }, () => {
      if (this.#callOf(this.#phase) === phase.call) this.#queuedBytes -= bytes;
    });
  }

  /**
   * Returns whether to accept the messages that just arrived from this peer. A peer that does not acknowledge this
   * stream is treated as down. Otherwise it could remain our leader without ever responding to our calls.
   */
  acceptsMessages(): boolean {
    if (this.#phase.phase === 'connected' && this.#oneWay.isOneWay(this.#init.clock.now()))
      this.#abandon(
        this.#phase.call,
        'its messages arrive, but it acknowledges nothing: data passes in one direction only',
      );
    return this.#oneWay.isResponsive;
  }

  /**
   * Reconnects immediately to the peer's last working address, because the peer has just connected to this node. Skips
   * any backoff or attempt at another address.
   */
  connectNow(): void {
    const lastGoodAddress = this.#lastGoodAddress ?? this.#dialled;
    if (this.#phase.phase === 'connecting' && this.#dialled !== lastGoodAddress)
      this.#abandon(this.#phase.call, 'no response before the peer connected to this node');
    if (this.#phase.phase !== 'waiting') return;
    this.#phase.timer.cancel();
    this.#backoff.reset();
    this.#dialled = lastGoodAddress;
    this.#renewClient();
    this.#phase = this.#connect();
  }

  close(): void {
    const before = this.#phase;
    this.#phase = { phase: 'closed' };
    if (before.phase === 'waiting' || before.phase === 'connecting') before.timer.cancel();
    if (before.phase === 'connected' || before.phase === 'connecting') before.call.cancel();
    this.#client.close();
  }

  /** Replaces the channel, because the old one would wait for its own backoff and any pending attempt. */
  #renewClient(): void {
    this.#client.close();
    this.#client = this.#openClient();
  }

  #openClient(): RaftPeerServiceClient {
    // Use a private connection, unaffected by the backoff of other channels.
    const options = { ...CHANNEL_OPTIONS, 'grpc.use_local_subchannel_pool': 1 };
    return new RaftPeerServiceClient(this.#dialled, this.#init.credentials, options);
  }

  #connect(): StreamPhase {
    const { self, peer, secret } = this.#init;
    const call = this.#client.deliver(handshake(self, peer, secret));
    this.#queuedBytes = 0;
    call.on('data', (welcome: DeliverResponse) => this.#onAck(call, welcome));
    call.on('error', (failure: ServiceError) => this.#lost(call, failure));
    call.on('end', () => this.#lost(call, undefined));
    const isKnown = self.incarnations.expected(peer) !== undefined;
    const timer = this.#init.clock.setTimer(CONNECT_MS_MAX, () =>
      this.#abandon(call, `no response within ${CONNECT_MS_MAX} ms`),
    );
    return { phase: 'connecting', call, isPeerKnown: isKnown, timer };
  }

  #abandon(call: PeerCall, details: string): void {
    this.#renewClient();
    call.cancel();
    this.#lost(call, { code: status.UNAVAILABLE, details });
  }

  /** Handles an acknowledgement. The first one completes the connection once the peer's incarnation is persisted. */
  #onAck(call: PeerCall, { incarnation }: DeliverResponse): void {
    const { self, peer } = this.#init;
    if (this.#phase.phase === 'connected') {
      if (this.#phase.call === call) this.#oneWay.acknowledged();
      return;
    }
    self.incarnations.learn(peer, incarnation).then(
      () => this.#onConnected(call),
      (error: unknown) => {
        call.cancel();
        this.#lost(call, { code: status.FAILED_PRECONDITION, details: errorMessage(error) });
      },
    );
  }

  #onConnected(call: PeerCall): void {
    if (this.#callOf(this.#phase) !== call) return;
    if (this.#phase.phase === 'connecting') this.#phase.timer.cancel();
    this.#phase = { phase: 'connected', call };
    this.#oneWay.connected();
    this.#lastGoodAddress = this.#dialled;
    this.#backoff.reset();
    this.#lastFailures.clear();
    this.#init.logger.debug({ peer: this.#init.peer, address: this.#dialled }, 'connected to a peer');
  }

  #lost(call: PeerCall, failure: StreamFailure | undefined): void {
    if (this.#callOf(this.#phase) !== call) return;
    const { clock, unreachable, removed, disconnected } = this.#init;
    const wasConnected = this.#phase.phase === 'connected';
    if (this.#phase.phase === 'connecting') this.#phase.timer.cancel();
    const timer = clock.setTimer(this.#backoff.nextDelayMs(), () => {
      this.#phase = this.#connect();
    });
    this.#phase = { phase: 'waiting', timer };
    this.#report(failure);
    if (wasConnected) disconnected();
    else {
      this.#oneWay.failed();
      this.#switchAddress();
      unreachable();
    }
    if (isRemovalError(failure?.metadata)) removed();
  }

  #switchAddress(): void {
    const { address, otherAddress } = this.#init;
    const next = this.#dialled === address ? (otherAddress() ?? address) : address;
    if (next === this.#dialled) return;
    this.#dialled = next;
    this.#renewClient();
  }

  /** Logs each reason once, because a peer that is down is retried every second. */
  #report(failure: StreamFailure | undefined): void {
    const reason = failure === undefined ? 'the peer ended the stream' : rpcErrorMessage(failure);
    if (reason === this.#lastFailures.get(this.#dialled)) return;
    this.#lastFailures.set(this.#dialled, reason);
    const { peer, logger } = this.#init;
    const refused = failure?.code === status.FAILED_PRECONDITION || failure?.code === status.UNAUTHENTICATED;
    const fields = { peer, address: this.#dialled, reason };
    if (refused) logger.error(fields, 'a peer refuses this node');
    else logger.info(fields, 'a peer cannot be reached');
  }

  #drop(messages: number): void {
    this.#dropped += messages;
    this.#init.unreachable();
  }

  #callOf(phase: StreamPhase): PeerCall | undefined {
    return phase.phase === 'connecting' || phase.phase === 'connected' ? phase.call : undefined;
  }
}
